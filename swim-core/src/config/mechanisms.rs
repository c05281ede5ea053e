//! Switches of the mechanisms beyond plain SWIM, for comparisons.

/// Switches for the mechanisms beyond plain SWIM. `false` turns a mechanism off.
///
/// ```
/// use swim_core::Mechanisms;
/// let without_nacks = Mechanisms { nack: false, ..Mechanisms::all() };
/// assert_ne!(without_nacks, Mechanisms::lifeguard());
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mechanisms {
    /// Learns the ping timeout of each member from measured round trips.
    pub learned_timeout: bool,
    /// Repeats the ping within a probe, before relays are asked. More follow while they try, if
    /// datagrams get lost or the probe can end in a verdict.
    pub repeated_pings: bool,
    /// Relays report that they got no answer (Lifeguard, section 4.1).
    pub nack: bool,
    /// A node that misses answers probes more slowly (Lifeguard, section 4.1).
    pub local_health: bool,
    /// Local health also extends the ping timeout, not only the period.
    pub scaled_timeout: bool,
    /// After a failed probe, only relays that sent nothing worsen the local health. The failure
    /// itself does not.
    pub absolve: bool,
    /// Suspects a member as soon as the timeout of the relays has passed, not at the end of the
    /// protocol period.
    pub early_suspicion: bool,
    /// Distinct accusers shorten a suspicion (Lifeguard, section 4.2).
    pub confirmations: bool,
    /// Sends a suspicion to the suspect first (Lifeguard, section 4.3), both with pings and in
    /// separate messages.
    pub buddy: bool,
    /// Pings by stream while relays try by datagram. The driver must support streams.
    pub stream_ping: bool,
    /// Sends all messages by stream where no datagram arrives. Needs `stream_ping`.
    pub by_stream: bool,
    /// Gossips in rounds too, not only along with pings.
    pub gossip_rounds: bool,
    /// Sends an update less often if other members already gossip it.
    pub feedback: bool,
    /// After updates were gossiped, compares views with the members that are pinged next.
    pub checks: bool,
    /// Compares views periodically by digests.
    pub anti_entropy: bool,
    /// Tries to reconnect to failed members and seeds at a low rate.
    pub healing: bool,
    /// A node that receives nothing marks no member dead. Silent relays do not count against a node
    /// that reaches others.
    pub deaf_guard: bool,
    /// Probes members that others suspect. With its own timers, a node then reports a silent member
    /// dead only on its own evidence, and tolerates pauses by default.
    pub verify: bool,
    /// Gossips a suspicion only after a second failed probe. Needs `deaf_guard`, owned timers and
    /// three other members.
    pub quiet: bool,
    /// A node whose own network paths are bad marks itself degraded.
    pub degraded: bool,
    /// An answer from the suspect itself ends the suspicion on this node.
    pub first_hand: bool,
}

impl Mechanisms {
    /// All mechanisms; the default.
    pub const fn all() -> Self {
        Self::each(true)
    }

    /// SWIM as in the paper of 2002: ping, relays, suspicion, piggyback.
    pub const fn plain() -> Self {
        Self::each(false)
    }

    /// The additions of the Lifeguard paper of 2018, on memberlist's base of gossip rounds, stream
    /// pings and anti-entropy.
    pub const fn lifeguard() -> Self {
        Self {
            nack: true,
            local_health: true,
            scaled_timeout: true,
            confirmations: true,
            buddy: true,
            stream_ping: true,
            gossip_rounds: true,
            anti_entropy: true,
            ..Self::plain()
        }
    }

    const fn each(is_on: bool) -> Self {
        Self {
            learned_timeout: is_on,
            repeated_pings: is_on,
            nack: is_on,
            local_health: is_on,
            scaled_timeout: is_on,
            absolve: is_on,
            early_suspicion: is_on,
            confirmations: is_on,
            buddy: is_on,
            stream_ping: is_on,
            by_stream: is_on,
            gossip_rounds: is_on,
            feedback: is_on,
            checks: is_on,
            anti_entropy: is_on,
            healing: is_on,
            deaf_guard: is_on,
            verify: is_on,
            quiet: is_on,
            degraded: is_on,
            first_hand: is_on,
        }
    }
}

impl Default for Mechanisms {
    fn default() -> Self {
        Self::all()
    }
}
