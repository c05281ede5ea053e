//! Interface of a measured implementation, from received bytes to sent bytes.

/// Member, and the version in which it is reported alive. Version 0 is the one it joined with;
/// higher ones are new.
pub type MemberVersion = (usize, u32);

/// Node of one implementation: datagrams in, datagrams out, codec included.
///
/// The measured node is node 0, which knows the members 1 to `n`. [`Harness`](crate::Harness)
/// decides which calls belong to an operation, and which only prepare the next one.
pub trait Node: Sized {
    /// Name of the implementation in results.
    const NAME: &'static str;
    /// Number of versions of one member that the implementation can represent.
    const VERSIONS: u32;
    /// Decoded datagram.
    type Decoded;

    /// Returns the view of members 1 to `n` as another member sends it by stream.
    fn view(n: usize) -> Vec<u8>;
    /// Creates a node without members, configured for a cluster of `n`. If it `joins`, it has
    /// requested a view and does not gossip its contents; otherwise it does.
    fn newcomer(n: usize, joins: bool) -> Self;
    /// Learns a full view.
    fn learn(&mut self, view: &[u8]);

    /// Returns a ping by a member, with updates about others.
    fn ping(&self, from: usize, updates: &[MemberVersion]) -> Vec<u8>;
    /// Handles a datagram from a member, and sends the resulting datagrams.
    fn receive(&mut self, from: usize, datagram: &[u8]);

    /// Starts the next protocol period, which ends the last one: pings a member.
    fn start_probe(&mut self);
    /// Returns the member that was pinged last.
    fn pinged(&self) -> usize;
    /// Returns the ack of that member, a moment later.
    fn ack(&mut self) -> Vec<u8>;
    /// Lets the ping time out: the node asks relays.
    fn ask_relays(&mut self);
    /// Returns the nacks of the relays, with their senders, if the implementation has nacks.
    fn nacks(&mut self) -> Vec<(usize, Vec<u8>)>;
    /// Fires the timers of one idle period, except that of the probe.
    fn idle(&mut self);
    /// Fires the gossip timer, which sends queued updates. An implementation that owns its timers
    /// fires the next one, and returns false if that was no gossip round.
    fn gossip(&mut self) -> bool;
    /// Answers the probes and streams that such other timers have caused.
    fn answer_requests(&mut self) {}

    /// Returns the number of queued updates.
    fn waiting(&self) -> usize;
    /// Returns the number of wake-ups by timers so far.
    fn wake_ups(&self) -> u64;
    /// Returns the sent datagrams.
    fn wire(&self) -> &Wire;

    /// Decodes a whole datagram, to measure the codec alone.
    fn decode(&mut self, datagram: &[u8]) -> Self::Decoded;
    /// Encodes the same datagram into a reused buffer, to measure the codec alone. Returns its
    /// length.
    fn encode(&mut self, decoded: &Self::Decoded) -> usize;
}

/// Replacement for a socket: counts datagrams, and copies them as a kernel would.
#[derive(Debug, Default)]
pub struct Wire {
    /// Number of datagrams sent.
    pub datagrams: u64,
    /// Number of bytes in them.
    pub bytes: u64,
    /// Datagram sent last.
    pub last: Vec<u8>,
}

impl Wire {
    /// Sends a datagram.
    pub fn send(&mut self, datagram: &[u8]) {
        self.datagrams += 1;
        self.bytes += datagram.len() as u64;
        self.last.clear();
        self.last.extend_from_slice(datagram);
    }
}
