//! The handle that changes and counts the faults of one [`Faulty`](super::Faulty) transport.

use std::collections::HashSet;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::dice::{Dice, Plan};
use crate::error::Protocol;
use crate::shortage::Shortage;

/// Maximum delay. It is longer than any timeout, and adding it to a clock cannot overflow.
const MAX_DELAY: Duration = Duration::from_secs(3600);

/// The faults of one [`Faulty`](super::Faulty) transport: change them at any time, from any thread.
/// Clones are handles to the same faults.
///
/// A change affects datagrams that are sent later. Delayed datagrams keep their time, but are
/// dropped if their receiver is blocked when they are due.
#[derive(Debug, Clone)]
pub struct Faults {
    state: Arc<Mutex<FaultState>>,
}

/// Counters of the faults. They never decrease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct FaultStats {
    /// Datagrams sent by the wrapped transport, including second copies and delayed copies.
    pub passed: u64,
    /// Datagrams lost by chance.
    pub lost: u64,
    /// Datagrams sent twice.
    pub duplicated: u64,
    /// Datagrams held back so that later ones overtake them.
    pub reordered: u64,
    /// Copies that were delayed, including those of reordered datagrams.
    pub delayed: u64,
    /// Delayed copies lost because too many were waiting.
    pub overflowed: u64,
    /// Outbound datagrams dropped because their peer or protocol is blocked.
    pub blocked_out: u64,
    /// Inbound datagrams dropped because their peer or protocol is blocked.
    pub blocked_in: u64,
    /// Streams that failed or were closed because their peer or protocol is blocked.
    pub blocked_streams: u64,
    /// Outbound streams that were [refused](Faults::refuse).
    pub refused_streams: u64,
    /// Streams that were not opened or accepted during a [shortage](Faults::set_shortage).
    pub shortages: u64,
}

/// The traffic that [`Faults::block_protocol`] blocks. A stream has the direction in which it is
/// opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Direction {
    /// From peers to this transport.
    Inbound,
    /// From this transport to peers.
    Outbound,
    /// Inbound and outbound.
    Both,
}

#[derive(Debug)]
struct FaultState {
    dice: Dice,
    plan: Plan,
    blocked: Blocked,
    shortage: Option<Shortage>,
    stats: FaultStats,
}

/// The rules of the firewall. The order of the sets does not matter, because they are only looked
/// up.
#[derive(Debug, Default)]
struct Blocked {
    everybody: bool,
    ips: HashSet<IpAddr>,
    to: HashSet<SocketAddr>,
    from: HashSet<SocketAddr>,
    udp: Option<Direction>,
    tcp: Option<Direction>,
    refusing: HashSet<SocketAddr>,
    are_all_refusing: bool,
}

impl Blocked {
    fn has_peer(&self, peer: SocketAddr, direction: Direction) -> bool {
        self.everybody
            || self.ips.contains(&peer.ip())
            || direction != Direction::Inbound && self.to.contains(&peer)
            || direction != Direction::Outbound && self.from.contains(&peer)
    }

    fn has_datagram(&self, peer: SocketAddr, direction: Direction) -> bool {
        has_direction(self.udp, direction) || self.has_peer(peer, direction)
    }

    fn has_stream(&self, peer: SocketAddr, direction: Direction) -> bool {
        has_direction(self.tcp, direction) || self.has_peer(peer, Direction::Both)
    }

    fn rule_of(&mut self, protocol: Protocol) -> &mut Option<Direction> {
        match protocol {
            Protocol::Udp => &mut self.udp,
            Protocol::Tcp => &mut self.tcp,
        }
    }
}

fn has_direction(rule: Option<Direction>, direction: Direction) -> bool {
    rule == Some(direction) || rule == Some(Direction::Both)
}

impl Faults {
    pub(super) fn new(seed: u64) -> Self {
        let (plan, blocked, stats) = Default::default();
        let state = FaultState { dice: Dice::new(seed), plan, blocked, shortage: None, stats };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Sets the probability with which each datagram is lost, from 0 (none) to 1 (all). Values
    /// outside this range are clamped.
    pub fn set_loss(&self, probability: f64) {
        self.lock().plan.loss = within_unit(probability);
    }

    /// Sets the probability with which a datagram that is not lost is sent twice. Each copy has its
    /// own delay.
    pub fn set_duplication(&self, probability: f64) {
        self.lock().plan.duplication = within_unit(probability);
    }

    /// Sets the probability with which a datagram is held back, so that later ones overtake it.
    /// `hold`, at most one hour, is added to the delay of the datagram.
    pub fn set_reordering(&self, probability: f64, hold: Duration) {
        let mut state = self.lock();
        state.plan.reordering = within_unit(probability);
        state.plan.hold = hold.min(MAX_DELAY);
    }

    /// Delays each datagram by a random time, which is uniformly distributed over `range` and at
    /// most one hour. A range that is wider than the gap between two sends reorders datagrams. If
    /// the range ends before it starts, every delay equals its start.
    ///
    /// At most 4,096 copies wait at a time. Further copies are lost and counted.
    pub fn set_delay(&self, range: RangeInclusive<Duration>) {
        let shortest = (*range.start()).min(MAX_DELAY);
        let longest = (*range.end()).clamp(shortest, MAX_DELAY);
        let mut state = self.lock();
        (state.plan.shortest, state.plan.longest) = (shortest, longest);
    }

    /// Turns every fault off and unblocks all peers. Delayed datagrams stay delayed.
    pub fn clear(&self) {
        let mut state = self.lock();
        state.plan = Plan::default();
        state.blocked = Blocked::default();
        state.shortage = None;
    }

    /// Blocks `addr` in both directions.
    ///
    /// Streams that `addr` opens over TCP have an ephemeral port, so they are not recognised by
    /// their address. Block at both ends, or use [`block_ip`](Self::block_ip).
    pub fn block(&self, addr: SocketAddr) {
        let mut state = self.lock();
        state.blocked.to.insert(addr);
        state.blocked.from.insert(addr);
    }

    /// Drops datagrams to `addr`, but receives those from it. Streams need both directions and are
    /// blocked.
    pub fn block_to(&self, addr: SocketAddr) {
        self.lock().blocked.to.insert(addr);
    }

    /// Drops datagrams from `addr`, but sends those to it. Streams need both directions and are
    /// blocked.
    pub fn block_from(&self, addr: SocketAddr) {
        self.lock().blocked.from.insert(addr);
    }

    /// Reverts [`block`](Self::block), [`block_to`](Self::block_to),
    /// [`block_from`](Self::block_from) and [`refuse`](Self::refuse) for this address.
    pub fn unblock(&self, addr: SocketAddr) {
        let mut state = self.lock();
        state.blocked.to.remove(&addr);
        state.blocked.from.remove(&addr);
        state.blocked.refusing.remove(&addr);
    }

    /// Blocks all ports of `ip` in both directions, including the streams that it opens.
    pub fn block_ip(&self, ip: IpAddr) {
        self.lock().blocked.ips.insert(ip);
    }

    /// Reverts [`block_ip`](Self::block_ip).
    pub fn unblock_ip(&self, ip: IpAddr) {
        self.lock().blocked.ips.remove(&ip);
    }

    /// Blocks all peers, until [`unblock_all`](Self::unblock_all).
    pub fn block_all(&self) {
        self.lock().blocked.everybody = true;
    }

    /// Unblocks all peers and protocols, and ends all refusals.
    pub fn unblock_all(&self) {
        self.lock().blocked = Blocked::default();
    }

    /// Blocks the datagrams ([`Protocol::Udp`]) or the new streams ([`Protocol::Tcp`]) of all
    /// peers. `direction` replaces that of an earlier call for this protocol.
    pub fn block_protocol(&self, protocol: Protocol, direction: Direction) {
        *self.lock().blocked.rule_of(protocol) = Some(direction);
    }

    /// Reverts [`block_protocol`](Self::block_protocol).
    pub fn unblock_protocol(&self, protocol: Protocol) {
        *self.lock().blocked.rule_of(protocol) = None;
    }

    /// Fails new streams to `addr` with [`ErrorKind::ConnectionRefused`], like a firewall that
    /// rejects them. Datagrams and inbound streams pass. [`unblock`](Self::unblock) reverts it.
    pub fn refuse(&self, addr: SocketAddr) {
        self.lock().blocked.refusing.insert(addr);
    }

    /// [Refuses](Self::refuse) new streams to all peers, until [`unblock_all`](Self::unblock_all).
    pub fn refuse_all(&self) {
        self.lock().blocked.are_all_refusing = true;
    }

    /// Imitates a process that lacks a resource, until a call with `None`. `connect` fails with the
    /// shortage, and new inbound streams are closed. Datagrams pass.
    pub fn set_shortage(&self, shortage: Option<Shortage>) {
        self.lock().shortage = shortage;
    }

    /// Returns the counters.
    pub fn stats(&self) -> FaultStats {
        self.lock().stats
    }

    /// Returns the delay of each copy of a datagram. Random numbers are drawn for blocked peers
    /// too, so that a partition does not change the faults of later datagrams.
    pub(super) fn draw_delays(&self, to: SocketAddr) -> [Option<Duration>; 2] {
        let mut state = self.lock();
        let state = &mut *state;
        let verdict = state.plan.judge(state.dice.roll());
        if state.blocked.has_datagram(to, Direction::Outbound) {
            state.stats.blocked_out += 1;
            return [None, None];
        }
        if verdict.lost {
            state.stats.lost += 1;
            return [None, None];
        }
        state.stats.reordered += u64::from(verdict.reordered);
        state.stats.duplicated += u64::from(verdict.copy.is_some());
        let copies = [Some(verdict.delay), verdict.copy];
        state.stats.delayed +=
            copies.iter().flatten().filter(|delay| !delay.is_zero()).count() as u64;
        copies
    }

    /// Returns whether a delayed copy may be sent now, and counts it.
    pub(super) fn admit_delayed(&self, to: SocketAddr) -> bool {
        let mut state = self.lock();
        let blocked = state.blocked.has_datagram(to, Direction::Outbound);
        if blocked {
            state.stats.blocked_out += 1;
        } else {
            state.stats.passed += 1;
        }
        !blocked
    }

    /// Returns whether a datagram may be received, and counts it if not.
    pub(super) fn admit_datagram(&self, from: SocketAddr) -> bool {
        let mut state = self.lock();
        let blocked = state.blocked.has_datagram(from, Direction::Inbound);
        state.stats.blocked_in += u64::from(blocked);
        !blocked
    }

    /// Returns the error for a stream that may not be opened, and counts it.
    pub(super) fn admit_outbound_stream(&self, to: SocketAddr) -> io::Result<()> {
        let mut state = self.lock();
        let error =
            |kind, why| io::Error::new(kind, format!("cannot open a stream to {to}: {why}"));
        if let Some(shortage) = state.shortage {
            state.stats.shortages += 1;
            return Err(shortage.into());
        }
        if state.blocked.are_all_refusing || state.blocked.refusing.contains(&to) {
            state.stats.refused_streams += 1;
            return Err(error(ErrorKind::ConnectionRefused, "the connection is refused"));
        }
        if state.blocked.has_stream(to, Direction::Outbound) {
            state.stats.blocked_streams += 1;
            return Err(error(ErrorKind::HostUnreachable, "the peer is blocked"));
        }
        Ok(())
    }

    /// Returns whether a stream may be accepted, and counts it if not.
    pub(super) fn admit_inbound_stream(&self, from: SocketAddr) -> bool {
        let mut state = self.lock();
        if state.shortage.is_some() {
            state.stats.shortages += 1;
            return false;
        }
        let blocked = state.blocked.has_stream(from, Direction::Inbound);
        state.stats.blocked_streams += u64::from(blocked);
        !blocked
    }

    pub(super) fn count_passed(&self) {
        self.lock().stats.passed += 1;
    }

    pub(super) fn count_overflowed(&self) {
        self.lock().stats.overflowed += 1;
    }

    /// Ignores lock poisoning, because no method can panic while the state is half changed.
    fn lock(&self) -> MutexGuard<'_, FaultState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Clamps `probability` to 0..=1. NaN becomes 0.
fn within_unit(probability: f64) -> f64 {
    if probability.is_nan() { 0.0 } else { probability.clamp(0.0, 1.0) }
}
