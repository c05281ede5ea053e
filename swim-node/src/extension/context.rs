//! The context of an extension: its view of the node, and its calls to send frames.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::MemberId;
use swim_wire::{Codec, ExtensionFrame};

use crate::env::Env;
use crate::event::Event;
use crate::extension::ExtensionId;
use crate::guard::rate_limit::{Bucket, Rate, SourceLimits};
use crate::outbox::Outbox;
use crate::outbox::streams::Purpose;
use crate::random::{Random, Secret};
use crate::view::members::Members;

/// Datagrams per second to each member. Their burst is short, because a longer one would overflow
/// the receiver's socket buffer, which its probes share.
const DATAGRAMS_PER_SECOND: u32 = 1_000;
const DATAGRAM_BURST: Duration = Duration::from_millis(100);
/// Streams per second to all members. Each closed TCP connection occupies a port for a minute.
const STREAMS_PER_SECOND: u32 = 100;
/// Frames per second that are accepted from each member. That leaves room for filled datagrams, and
/// for frames that have waited in the socket.
const RECEIVED_PER_SECOND: u32 = 2 * DATAGRAMS_PER_SECOND;
const RECEIVED_BURST: Duration = Duration::from_secs(2);
/// Frames per second that are accepted from each member for an extension with a window.
const WINDOWED_PER_SECOND: u32 = 100_000;
/// Its streams per second, which use most of the 28,000 ports that Linux has by default.
const WINDOWED_STREAMS: u32 = 400;
/// Shortest time until an extension's next timeout.
const MIN_DELAY: Duration = Duration::from_millis(1);

/// The state that a node keeps for one extension.
pub(super) struct Slot {
    pub(super) id: ExtensionId,
    /// The other live members that run the extension, sorted by name.
    pub(super) peers: Vec<MemberId>,
    pub(super) timeout: Option<Instant>,
    pub(super) received: SourceLimits,
    datagrams: SourceLimits,
    streams: Bucket,
    random: Random,
}

impl Slot {
    pub(super) fn new(id: ExtensionId, env: &mut Env, secret: Secret) -> Self {
        let (sent, received) = match id.has_window {
            true => (0, WINDOWED_PER_SECOND),
            false => (DATAGRAMS_PER_SECOND, RECEIVED_PER_SECOND),
        };
        Self {
            id,
            peers: Vec::new(),
            timeout: Some(env.now),
            received: SourceLimits::new(Rate::new(received, RECEIVED_BURST), secret),
            datagrams: SourceLimits::new(Rate::new(sent, DATAGRAM_BURST), secret),
            streams: Bucket::default(),
            random: env.random.fork(),
        }
    }

    fn stream_rate(&self) -> Rate {
        let per_second = if self.id.has_window { WINDOWED_STREAMS } else { STREAMS_PER_SECOND };
        Rate::new(per_second, Duration::from_secs(1))
    }

    /// Returns the position of a member in `peers`, or where it belongs.
    pub(super) fn find_peer(&self, name: &str) -> Result<usize, usize> {
        self.peers.binary_search_by(|peer| peer.as_str().cmp(name))
    }
}

/// Reason why a frame was not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The receiver is not among the [`peers`](Context::peers).
    #[error("the receiver is no live member with this extension")]
    NoPeer,
    /// The frame is too long.
    #[error("a frame of {len} bytes is above the limit of {limit}")]
    TooLarge {
        /// Bytes of the frame.
        len: usize,
        /// The limit.
        limit: usize,
    },
    /// The extension has reached its rate limit, or too many streams are open. Try again later.
    #[error("the extension sends too many frames")]
    Busy,
}

/// An extension's access to its node.
pub struct Context<'a> {
    pub(super) env: &'a mut Env,
    pub(super) outbox: &'a mut Outbox,
    pub(super) members: &'a Members,
    pub(super) slot: &'a mut Slot,
}

impl Context<'_> {
    /// Size limit of a frame by stream, in bytes.
    pub const MAX_STREAM_FRAME: usize = 4 * 1024 * 1024;

    /// Returns the current time.
    pub fn now(&self) -> Instant {
        self.env.now
    }

    /// Returns the name of this node.
    pub fn name(&self) -> &MemberId {
        &self.env.protocol.local_member().id
    }

    /// Returns all members, with or without the extension.
    pub fn members(&self) -> &Members {
        self.members
    }

    /// Returns true if this node has just restarted, and has not yet found all members that were
    /// live before. Its peers may then be only those that have restarted with it.
    pub fn awaits_members(&self) -> bool {
        self.env.awaits_members_until.is_some_and(|end| self.env.now < end)
    }

    /// Returns the other live members that run this extension, sorted by name.
    pub fn peers(&self) -> &[MemberId] {
        &self.slot.peers
    }

    pub(crate) fn is_peer(&self, member: &MemberId) -> bool {
        self.slot.find_peer(member.as_str()).is_ok()
    }

    /// Returns true if this node leaves, and no longer waits for its handlers of requests and
    /// queries. Refuse new work from then on, or the leave may not finish it.
    pub fn is_closing(&self) -> bool {
        self.env.is_closing
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.env.is_leaving
    }

    /// Returns true if a frame is on its way to this member by stream.
    pub(crate) fn is_sending_to(&self, member: &MemberId) -> bool {
        let address = self.env.live_address(member.as_str());
        address.is_some_and(|to| self.outbox.streams.is_open_to(to, Purpose::Frame))
    }

    /// Returns one of the [`peers`](Self::peers), if there is any.
    pub fn random_peer(&mut self) -> Option<MemberId> {
        self.slot.random.choose(&self.slot.peers).cloned()
    }

    /// Returns 64 random bits, which equal seeds repeat. They are no secret.
    pub fn random(&mut self) -> u64 {
        self.slot.random.word()
    }

    /// Asks for a call of [`on_timeout`](crate::Extension::on_timeout) at this time, unless an
    /// earlier one is due.
    pub fn wake_at(&mut self, at: Instant) {
        let at = at.max(self.env.now + MIN_DELAY);
        self.slot.timeout = Some(self.slot.timeout.map_or(at, |due| due.min(at)));
    }

    /// Returns the size limit of a frame by datagram, in bytes.
    pub fn max_datagram_frame(&self) -> usize {
        payload_room(&**self.outbox.codec(), self.slot.id, self.outbox.datagram_room())
    }

    /// Sends a frame in a datagram of its own. An extension may send 1,000 a second to each member
    /// with bursts of 100, and twenty times that in all.
    ///
    /// # Errors
    /// The receiver is no peer, or a limit is reached. Nothing was sent.
    pub fn send(&mut self, to: &MemberId, frame: &[u8]) -> Result<(), SendError> {
        let address = self.check(to, frame.len(), self.max_datagram_frame())?;
        if !self.slot.datagrams.take_for(to, self.env.now) {
            return Err(SendError::Busy);
        }
        self.outbox.send_frame(address, ExtensionFrame::new(self.slot.id.number, "", frame));
        self.env.counters.frames_sent += 1;
        Ok(())
    }

    /// Sends a frame on a stream of its own. It arrives whole or not at all. An extension may open
    /// 100 streams a second, and all extensions together may have eight open, two of them to one
    /// member.
    ///
    /// # Errors
    /// The receiver is no peer, or a limit is reached. Nothing was sent.
    pub fn send_by_stream(&mut self, to: &MemberId, frame: &[u8]) -> Result<(), SendError> {
        let address = self.check(to, frame.len(), Self::MAX_STREAM_FRAME)?;
        let rate = self.slot.stream_rate();
        if !self.outbox.streams.has_frame_slot(address)
            || !self.slot.streams.take(rate, self.env.now)
        {
            return Err(SendError::Busy);
        }
        let frame = ExtensionFrame::new(self.slot.id.number, self.env.own_name(), frame);
        self.outbox.send_frame(address, frame);
        self.env.counters.frames_sent += 1;
        Ok(())
    }

    /// Returns false if a stream to this member would be refused, so that its frame need not be
    /// built.
    pub fn has_free_stream(&self, to: &MemberId) -> bool {
        let (mut streams, now) = (self.slot.streams, self.env.now);
        self.env.live_address(to.as_str()).is_none_or(|it| self.outbox.streams.has_frame_slot(it))
            && streams.take(self.slot.stream_rate(), now)
    }

    /// Returns true if this node or the member has reported that it loses most datagrams.
    pub fn is_degraded(&self, member: &MemberId) -> bool {
        let protocol = &self.env.protocol;
        protocol.local_member().is_degraded()
            || protocol.member(member).is_some_and(|it| it.is_degraded())
    }

    /// Returns true if a datagram to this member would probably be lost, and a stream would not:
    /// one of the two [is degraded](Self::is_degraded), or they have no connection yet.
    pub fn prefers_stream(&self, to: &MemberId) -> bool {
        let transport = &self.env.transport;
        let is_connected =
            || self.env.live_address(to.as_str()).is_some_and(|it| transport.has_validated(it));
        self.is_degraded(to) || transport.needs_handshakes() && !is_connected()
    }

    /// Passes an event to the caller of the node.
    pub(crate) fn publish(&mut self, event: Event) {
        self.env.events.push_back(event);
    }

    /// Returns the address of a peer that can receive a frame of `len` bytes.
    fn check(&self, to: &MemberId, len: usize, limit: usize) -> Result<SocketAddr, SendError> {
        if len > limit {
            return Err(SendError::TooLarge { len, limit });
        }
        self.slot.find_peer(to.as_str()).map_err(|_| SendError::NoPeer)?;
        self.env.live_address(to.as_str()).ok_or(SendError::NoPeer)
    }

    /// Returns true if this node has a certificate to [`sign`](Self::sign) with.
    pub fn can_sign(&self) -> bool {
        self.outbox.proves_names()
    }

    /// Returns true if the transport proves this member's name. Data that it passes on then needs
    /// the signature of its author.
    pub fn needs_signatures(&self, from: &MemberId) -> bool {
        let member = self.env.protocol.member(from);
        member.is_none_or(|it| self.env.transport.authenticated_names(it.address).is_some())
    }

    /// Signs a text that other members pass on. `None` if the transport proves no names. The
    /// signature is valid only for this extension in this cluster.
    pub fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.outbox.signatures.sign_for_extension(self.slot.id.number, text)
    }

    /// Returns true if `member` has [signed](Self::sign) this text. A check takes about 100
    /// microseconds, so limit how many a frame can cause.
    pub fn verify(&self, member: &MemberId, text: &[u8], signature: &[u8]) -> bool {
        let statement = (self.slot.id.number, member.as_str(), text);
        self.outbox.signatures.verify_for_extension(statement, signature)
    }
}

impl std::fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").field("extension", &self.slot.id).finish_non_exhaustive()
    }
}

/// Returns the bytes of payload that fit into `room` bytes of a datagram.
pub(super) fn payload_room(codec: &dyn Codec, id: ExtensionId, room: usize) -> usize {
    let empty = codec.frame_len(ExtensionFrame::new(id.number, "", &[])).unwrap_or(room);
    room.saturating_sub(empty.saturating_add(ExtensionFrame::MAX_GROWTH))
}
