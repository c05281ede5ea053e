//! Address validation (the term of RFC 9000, section 8): an update that places a member at a new
//! address counts once that member has answered a ping there.
//!
//! The sequence number of the ping is random: the cookie. An ack with the cookie shows that the
//! member received the ping, whichever address the ack comes from. Hosts with several addresses
//! answer from any of them. Relays cannot help: they would ping the address that they already have.
//!
//! Updates from unvalidated addresses have a rate limit and a table of their own, so they displace
//! no updates from members. The host of the new address is an exception: its updates have the same
//! priority as those of members, so that it can correct reports about itself.

#[path = "new_addresses.rs"]
pub(crate) mod pending_updates;
#[path = "unreached_members.rs"]
pub(crate) mod unreached;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use swim_core::{MemberId, MemberUpdate, MessageRef};

use crate::driver::ingress::amplification::MAX_AMPLIFICATION;
use crate::driver::ingress::rate_limit::{Rate, SourceLimits};

/// Maximum updates held back for one address. Honest updates name one member, or two in turn.
const MAX_UPDATES: usize = 4;
/// Maximum pings of one address by datagram.
const MAX_PINGS: usize = 3;
/// Maximum datagrams accepted as the answer to one ping. Other datagrams from there may already
/// have been under way.
const DATAGRAMS_PER_PING: usize = 3;
/// Pings per second that one source of unvalidated datagrams can cause, with a burst of two
/// seconds.
const PINGS_PER_SECOND: u32 = 128;
const PING_BURST: Duration = Duration::from_secs(2);
/// Timeout of the first ping. Each further one has twice the timeout.
const PING_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout of a stream to an unvalidated address.
pub(crate) const STREAM_TIMEOUT: Duration = Duration::from_secs(6);
/// Pause before the next try to ping an address that needs a connection, if the transport allows
/// none.
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Time after which an address that did not answer can be pinged again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The kind of sender that an update came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reporter {
    /// An address without a live member.
    Unvalidated,
    /// A datagram from a live member's address.
    Member,
}

impl Reporter {
    /// Maximum addresses under validation that this kind of sender reported. When the table is
    /// full, the oldest address is removed.
    const fn max_addresses(self) -> usize {
        match self {
            Self::Unvalidated => 512,
            Self::Member => 1024,
        }
    }
}

/// An update that is held back until its address is validated.
#[derive(Debug)]
pub(crate) struct PendingUpdate {
    /// Where the update came from.
    pub(crate) from: SocketAddr,
    /// Whether this update or an earlier one of that name came by stream, so that it is not forged.
    pub(crate) by_stream: bool,
    pub(crate) reporter: Reporter,
    pub(crate) update: MemberUpdate,
}

impl PendingUpdate {
    /// Returns true if the log may name this update. Updates that anybody can forge without limit
    /// would fill the log.
    pub(crate) fn can_be_logged(&self) -> bool {
        self.by_stream || self.reporter == Reporter::Member
    }
}

/// The next action for an address.
#[derive(Debug)]
pub(crate) enum ValidationStep {
    /// Ping it with this cookie. `padding` lengthens the name of the sender.
    Ping { to: SocketAddr, cookie: u64, padding: usize },
    /// It answered no ping: try a stream, if a member is among the `reporters` of the address.
    Stream { to: SocketAddr, cookie: u64, reporters: Vec<SocketAddr> },
    /// No member of that name answered, so these updates are rejected.
    Rejected { updates: Vec<PendingUpdate> },
}

/// Progress of the validation of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValidationStage {
    /// `sent` pings by datagram were sent, of `paid` pings that the budgets of packets cover.
    Pinged { sent: usize, paid: usize },
    /// Pinged by stream.
    ByStream,
    /// No member answered.
    Rejected,
    /// Validated, but some updates were dropped. The next one about the same member is accepted.
    Answered,
}

/// An address under validation.
#[derive(Debug)]
struct PendingAddress {
    address: SocketAddr,
    cookie: u64,
    stage: ValidationStage,
    /// When the next step is due.
    due: Instant,
    updates: Vec<PendingUpdate>,
    /// Whether updates were dropped because there were too many.
    has_dropped_updates: bool,
    /// The member that answered, for [`ValidationStage::Answered`].
    answered_by: Option<MemberId>,
    /// Bytes of each ping.
    ping_len: usize,
    /// Datagrams from there that are still accepted as answers.
    datagrams_left: usize,
}

/// Key of the table: the kind of sender, then the order of arrival.
type AddressKey = (Reporter, u64);

/// Result of holding back an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldResult {
    /// It waits for its address to answer. `displaced` other updates were dropped for it.
    Held { displaced: usize },
    /// The budget does not cover a ping, or there are better updates about the address.
    Dropped,
    /// Its address did not answer a moment ago.
    Rejected,
}

/// Bytes of a validating ping and of its ack, with names of one letter.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PingSizes {
    pub(crate) ping: usize,
    pub(crate) ack: usize,
}

impl PingSizes {
    /// Returns the bytes of a ping to this member. The member may not know this node, and its ack
    /// must then stay within the amplification limit.
    fn ping_to(self, name: &MemberId) -> usize {
        // A long name and its message have length fields that are one byte longer each.
        let ack = self.ack + name.as_str().len() + 2;
        self.ping.max(ack.div_ceil(MAX_AMPLIFICATION))
    }
}

/// Addresses under validation: at most [`Reporter::max_addresses`] with [`MAX_UPDATES`] updates
/// each. They take some hundred kilobytes, or 7 MB if all updates have the maximum length. Each
/// step is O(log n).
#[derive(Debug)]
pub(crate) struct Validation {
    secret: RandomState,
    addresses: BTreeMap<AddressKey, PendingAddress>,
    /// Number of addresses per [`Reporter`].
    counts: [usize; 2],
    by_address: HashMap<SocketAddr, AddressKey>,
    by_cookie: HashMap<u64, AddressKey>,
    schedule: BTreeSet<(Instant, AddressKey)>,
    next_number: u64,
    sizes: PingSizes,
    /// Limits the pings that unknown peers can cause.
    ping_limits: SourceLimits,
    /// Addresses that the current packet reported.
    reported: Vec<AddressKey>,
}

impl Validation {
    /// Bit that is set in every cookie. The protocol counts its own pings upwards from below 2^20
    /// and never reaches this bit.
    pub(crate) const COOKIE: u64 = 1 << 63;

    pub(crate) fn new(sizes: PingSizes) -> Self {
        Self {
            secret: RandomState::new(),
            addresses: BTreeMap::new(),
            counts: [0; 2],
            by_address: HashMap::new(),
            by_cookie: HashMap::new(),
            schedule: BTreeSet::new(),
            next_number: 0,
            sizes,
            ping_limits: SourceLimits::new(Rate::new(PINGS_PER_SECOND, PING_BURST)),
            reported: Vec::new(),
        }
    }

    /// Returns the bytes of the shortest validating ping.
    pub(crate) fn min_ping_len(&self) -> usize {
        self.sizes.ping
    }

    /// Returns the cookie and the sender of an ack that answers a validating ping, or `None` for
    /// other messages.
    pub(crate) fn parse_ack(message: MessageRef<'_>) -> Option<(u64, &str)> {
        use MessageRef::{Ack, LocatedAck};
        let (Ack { seq, from } | LocatedAck { seq, from, .. }) = message else { return None };
        (seq & Self::COOKIE != 0).then_some((seq, from))
    }

    /// Returns true for a ping with a cookie, which does not name its sender.
    pub(crate) fn is_ping(message: MessageRef<'_>) -> bool {
        matches!(message, MessageRef::Ping { seq, .. } if seq & Self::COOKIE != 0)
    }

    /// Returns when to call [`next_step`](Self::next_step) next.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.schedule.first().map(|(due, _)| *due)
    }

    /// Returns true if this member recently answered at `address`, and updates about the address
    /// had been dropped. An update about the member may have been among them, so the next one is
    /// accepted at once.
    pub(crate) fn has_answered(&self, address: &SocketAddr, name: &str) -> bool {
        let pending = self.by_address.get(address).and_then(|key| self.addresses.get(key));
        pending.is_some_and(|pending| {
            pending.answered_by.as_ref().is_some_and(|member| member.as_str() == name)
        })
    }

    /// Holds back an update that places a member at `address`. The first ping of a new address is
    /// taken off `budget` at once. Call [`pay_for_repeats`](Self::pay_for_repeats) after the last
    /// update of the packet, to pay for further pings.
    pub(crate) fn hold_back(
        &mut self,
        address: SocketAddr,
        update: PendingUpdate,
        budget: &mut usize,
        now: Instant,
    ) -> HoldResult {
        let reporter = update.reporter;
        let ping_len = self.sizes.ping_to(&update.update.id);
        let known = self.by_address.get(&address).copied();
        let stage = known.and_then(|key| self.addresses.get(&key)).map(|pending| pending.stage);
        if let (Some(key), Some(stage)) = (known, stage) {
            match stage {
                ValidationStage::Pinged { .. } | ValidationStage::ByStream => {
                    return self.add_update(key, update, ping_len, budget);
                }
                // A failed validation for an unknown peer does not reject a report from a member.
                ValidationStage::Rejected if key.0 >= reporter => return HoldResult::Rejected,
                ValidationStage::Rejected | ValidationStage::Answered => {}
            }
        }
        if !self.pay_for_ping(ping_len, (reporter, update.from.ip()), budget, now) {
            return HoldResult::Dropped;
        }
        // The new validation replaces the last one, but the member that answered stays accepted.
        let last = known.and_then(|key| self.remove(key));
        let pending = PendingAddress {
            address,
            cookie: self.secret.hash_one(self.next_number) | Self::COOKIE,
            stage: ValidationStage::Pinged { sent: 0, paid: 1 },
            due: now,
            updates: vec![update],
            has_dropped_updates: false,
            answered_by: last.and_then(|last| last.answered_by),
            ping_len,
            datagrams_left: 0,
        };
        let (key, displaced) = self.insert(reporter, pending);
        self.reported.push(key);
        HoldResult::Held { displaced }
    }

    /// Adds an update about an address that is already being validated.
    fn add_update(
        &mut self,
        mut key: AddressKey,
        update: PendingUpdate,
        ping_len: usize,
        budget: &mut usize,
    ) -> HoldResult {
        let mut displaced = 0;
        // An address that an unknown peer reported first moves to the quota of members.
        if update.reporter > key.0
            && let Some(pending) = self.remove(key)
        {
            (key, displaced) = self.insert(update.reporter, pending);
        }
        let Some(pending) = self.addresses.get_mut(&key) else { return HoldResult::Dropped };
        pending.lengthen_pings(ping_len, budget);
        self.reported.push(key);
        match pending.add(update) {
            HoldResult::Held { displaced: one } => HoldResult::Held { displaced: displaced + one },
            other => other,
        }
    }

    /// Spends the rest of a packet's budget on further pings of the addresses that it reported:
    /// first on a second ping of each, then on a third.
    pub(crate) fn pay_for_repeats(
        &mut self,
        from: (Reporter, IpAddr),
        budget: &mut usize,
        now: Instant,
    ) {
        let mut reported = std::mem::take(&mut self.reported);
        for already_paid in 1..MAX_PINGS {
            for key in &reported {
                let Some(pending) = self.addresses.get(key) else { continue };
                let ping_len = pending.ping_len;
                if pending.paid_pings() == Some(already_paid)
                    && self.pay_for_ping(ping_len, from, budget, now)
                    && let Some(pending) = self.addresses.get_mut(key)
                    && let ValidationStage::Pinged { paid, .. } = &mut pending.stage
                {
                    *paid += 1;
                }
            }
        }
        // Kept to reuse its memory.
        reported.clear();
        self.reported = reported;
    }

    /// Takes a ping off the budget, and off the rate limit if an unknown peer caused it. Returns
    /// false if one of them does not allow it.
    fn pay_for_ping(
        &mut self,
        ping_len: usize,
        (reporter, from): (Reporter, IpAddr),
        budget: &mut usize,
        now: Instant,
    ) -> bool {
        if *budget < ping_len {
            return false;
        }
        if reporter == Reporter::Unvalidated && !self.ping_limits.take(from, now.into()) {
            return false;
        }
        *budget -= ping_len;
        true
    }

    /// Returns true if a datagram from this address can be the answer to a ping, and counts it.
    /// After each ping, [`DATAGRAMS_PER_PING`] datagrams from the address are accepted. Returns
    /// false if they are used up, and if the address is not being validated.
    pub(crate) fn take_expected_answer(&mut self, from: &SocketAddr) -> bool {
        let Some(key) = self.by_address.get(from) else { return false };
        let Some(pending) = self.addresses.get_mut(key) else { return false };
        if pending.datagrams_left == 0 {
            return false;
        }
        pending.datagrams_left -= 1;
        true
    }

    /// Handles the answer of a member. Returns the updates about this member, which are now
    /// validated, and those about other members at its address, which are rejected.
    pub(crate) fn handle_answer(
        &mut self,
        cookie: u64,
        name: &str,
        now: Instant,
    ) -> (Vec<PendingUpdate>, Vec<PendingUpdate>) {
        let Some(&key) = self.by_cookie.get(&cookie) else { return Default::default() };
        let Some(mut pending) = self.remove(key) else { return Default::default() };
        let updates = std::mem::take(&mut pending.updates);
        if pending.has_dropped_updates {
            pending.stage = ValidationStage::Answered;
            pending.answered_by = Some(name.into());
            pending.due = now + RETRY_PAUSE;
            self.insert(key.0, pending);
        }
        updates.into_iter().partition(|pending| pending.update.id.as_str() == name)
    }

    /// Returns the next step that is due. Call it until it returns `None`.
    pub(crate) fn next_step(
        &mut self,
        now: Instant,
        may_ping: impl Fn(SocketAddr) -> bool,
    ) -> Option<ValidationStep> {
        while let Some(&(due, key)) = self.schedule.first().filter(|(due, _)| *due <= now) {
            let pending = self.addresses.get_mut(&key)?;
            let (step, wait) = match pending.is_first_ping_due() && !may_ping(pending.address) {
                // Updates from members go first.
                true if key.0 == Reporter::Unvalidated => (None, Some(5 * BUSY_PAUSE)),
                true => (None, Some(BUSY_PAUSE)),
                false => pending.advance(self.sizes.ping),
            };
            self.schedule.remove(&(due, key));
            match wait {
                Some(wait) => {
                    pending.due = now + wait;
                    self.schedule.insert((pending.due, key));
                }
                None => drop(self.remove(key)),
            }
            if step.is_some() {
                return step;
            }
        }
        None
    }

    /// Stops waiting for an answer with this cookie. The next step of its address is due now.
    pub(crate) fn give_up(&mut self, cookie: u64, now: Instant) {
        let Some(key) = self.by_cookie.get(&cookie) else { return };
        if let Some(pending) = self.addresses.get_mut(key) {
            self.schedule.remove(&(pending.due, *key));
            pending.due = now;
            self.schedule.insert((now, *key));
        }
    }

    /// Adds an address. If the quota of the reporter is full, its oldest address is removed.
    /// Returns the key of the new address, and how many updates were removed with the oldest one.
    fn insert(&mut self, reporter: Reporter, pending: PendingAddress) -> (AddressKey, usize) {
        let mut displaced = 0;
        if self.counts[reporter as usize] >= reporter.max_addresses() {
            let oldest = self.addresses.range((reporter, 0)..).next().map(|(key, _)| *key);
            let removed = oldest.and_then(|oldest| self.remove(oldest));
            displaced = removed.map_or(0, |removed| removed.updates.len());
        }
        let key = (reporter, self.next_number);
        self.next_number += 1;
        self.counts[reporter as usize] += 1;
        self.by_address.insert(pending.address, key);
        self.by_cookie.insert(pending.cookie, key);
        self.schedule.insert((pending.due, key));
        self.addresses.insert(key, pending);
        (key, displaced)
    }

    fn remove(&mut self, key: AddressKey) -> Option<PendingAddress> {
        let pending = self.addresses.remove(&key)?;
        self.counts[key.0 as usize] -= 1;
        self.by_address.remove(&pending.address);
        self.by_cookie.remove(&pending.cookie);
        self.schedule.remove(&(pending.due, key));
        Some(pending)
    }
}

impl PendingAddress {
    /// Returns the number of pings that are paid for, if the address is being pinged.
    fn paid_pings(&self) -> Option<usize> {
        match self.stage {
            ValidationStage::Pinged { paid, .. } => Some(paid),
            _ => None,
        }
    }

    /// Returns true if the address was not pinged yet.
    fn is_first_ping_due(&self) -> bool {
        matches!(self.stage, ValidationStage::Pinged { sent: 0, .. })
    }

    /// Lengthens the remaining pings for a member with a longer name, if the budget covers it.
    fn lengthen_pings(&mut self, ping_len: usize, budget: &mut usize) {
        let ValidationStage::Pinged { sent, paid } = self.stage else { return };
        let padding = ping_len.saturating_sub(self.ping_len);
        let cost = padding * (paid - sent);
        if cost <= *budget {
            self.ping_len += padding;
            *budget -= cost;
        }
    }

    /// Adds an update, and keeps the newest one of each member. If there are too many, an update
    /// from an unknown peer is dropped first, unless its sender has this address itself.
    fn add(&mut self, new: PendingUpdate) -> HoldResult {
        let own_ip = self.address.ip();
        let has_priority = |update: &PendingUpdate| {
            update.reporter == Reporter::Member || update.from.ip() == own_ip
        };
        let is_same = |held: &&mut PendingUpdate| {
            held.update.id == new.update.id && has_priority(held) == has_priority(&new)
        };
        if let Some(held) = self.updates.iter_mut().find(is_same) {
            if new.update.incarnation >= held.update.incarnation {
                *held = PendingUpdate { by_stream: new.by_stream || held.by_stream, ..new };
            }
            return HoldResult::Held { displaced: 0 };
        }
        let is_full = self.updates.len() >= MAX_UPDATES;
        if is_full {
            self.has_dropped_updates = true;
            let without_priority = self.updates.iter().position(|held| !has_priority(held));
            let oldest = if has_priority(&new) { Some(0) } else { None };
            let Some(displaced) = without_priority.or(oldest) else { return HoldResult::Dropped };
            self.updates.remove(displaced);
        }
        self.updates.push(new);
        HoldResult::Held { displaced: usize::from(is_full) }
    }

    /// Returns the next action, and how long to wait for its result. Without a time, the validation
    /// is over. `min_ping_len` is the length of a ping without padding.
    fn advance(&mut self, min_ping_len: usize) -> (Option<ValidationStep>, Option<Duration>) {
        let (to, cookie) = (self.address, self.cookie);
        match self.stage {
            ValidationStage::Pinged { sent, paid } if sent < paid => {
                self.stage = ValidationStage::Pinged { sent: sent + 1, paid };
                self.datagrams_left += DATAGRAMS_PER_PING;
                let padding = self.ping_len - min_ping_len;
                let timeout = PING_TIMEOUT * (1 << sent);
                (Some(ValidationStep::Ping { to, cookie, padding }), Some(timeout))
            }
            ValidationStage::Pinged { .. } => {
                self.stage = ValidationStage::ByStream;
                let reporters = self.updates.iter().map(|pending| pending.from).collect();
                (Some(ValidationStep::Stream { to, cookie, reporters }), Some(STREAM_TIMEOUT))
            }
            ValidationStage::ByStream => {
                self.stage = ValidationStage::Rejected;
                self.answered_by = None;
                self.datagrams_left = 0;
                let updates = std::mem::take(&mut self.updates);
                (Some(ValidationStep::Rejected { updates }), Some(RETRY_PAUSE))
            }
            ValidationStage::Rejected | ValidationStage::Answered => (None, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;
    use swim_core::MemberState;

    use super::*;

    const PING_LEN: usize = 30;
    const SIZES: PingSizes = PingSizes { ping: PING_LEN, ack: 26 };

    fn addr(number: u16) -> SocketAddr {
        let [high, low] = number.to_be_bytes();
        ([127, 41, high, low], 7946).into()
    }

    /// Creates an update from a member's address.
    fn from_member(name: &str, incarnation: u64) -> PendingUpdate {
        let update = MemberUpdate {
            id: name.into(),
            state: MemberState::Alive,
            incarnation,
            address: None,
            metadata: Some(HashMap::new()),
        };
        PendingUpdate { from: addr(0), by_stream: false, reporter: Reporter::Member, update }
    }

    /// Creates the same update, reported by the unknown peer of this number.
    fn from_unknown_peer(name: &str, peer: u16) -> PendingUpdate {
        let [high, low] = peer.to_be_bytes();
        let from = ([10, 0, high, low], 7946).into();
        PendingUpdate { from, reporter: Reporter::Unvalidated, ..from_member(name, 1) }
    }

    /// Reports updates in one packet with this budget. Returns the results.
    fn report(
        validation: &mut Validation,
        updates: impl IntoIterator<Item = (u16, PendingUpdate)>,
        mut budget: usize,
        now: Instant,
    ) -> Vec<HoldResult> {
        let mut from = (Reporter::Member, addr(0).ip());
        let mut results = Vec::new();
        for (number, update) in updates {
            from = (update.reporter, update.from.ip());
            results.push(validation.hold_back(addr(number), update, &mut budget, now));
        }
        validation.pay_for_repeats(from, &mut budget, now);
        results
    }

    const HELD: HoldResult = HoldResult::Held { displaced: 0 };

    /// Returns the steps that are due, without the cookies, and the last cookie.
    fn steps(validation: &mut Validation, now: Instant) -> (Vec<&'static str>, u64) {
        let mut cookie = 0;
        let due =
            std::iter::from_fn(|| validation.next_step(now, |_| true)).map(|step| match step {
                ValidationStep::Ping { cookie: latest, .. } => {
                    cookie = latest;
                    "ping"
                }
                ValidationStep::Stream { cookie: latest, .. } => {
                    cookie = latest;
                    "stream"
                }
                ValidationStep::Rejected { .. } => "rejected",
            });
        (due.collect(), cookie)
    }

    fn assert_consistent(validation: &Validation) {
        let Validation { addresses, by_address, by_cookie, schedule, counts, .. } = validation;
        let lens = [by_address.len(), by_cookie.len(), schedule.len(), counts.iter().sum()];
        assert_eq!(lens, [addresses.len(); 4]);
        for reporter in [Reporter::Unvalidated, Reporter::Member] {
            let held = addresses.keys().filter(|key| key.0 == reporter).count();
            assert!(held == counts[reporter as usize] && held <= reporter.max_addresses());
        }
        for (key, pending) in addresses {
            assert!(by_address[&pending.address] == *key && by_cookie[&pending.cookie] == *key);
            assert!(schedule.contains(&(pending.due, *key)));
            assert!(pending.updates.len() <= MAX_UPDATES);
        }
    }

    #[test]
    fn silent_address_gets_three_pings_then_a_stream() {
        let mut validation = Validation::new(SIZES);
        let start = Instant::now();
        assert_eq!(report(&mut validation, [(1, from_member("a", 1))], 100, start), [HELD]);
        let mut seen = Vec::new();
        while let Some(at) = validation.next_timeout() {
            // Further updates are held back without another ping.
            let results = report(&mut validation, [(1, from_member("a", 1))], 1_000, at);
            let steps = steps(&mut validation, at).0;
            seen.push(((at - start).as_millis(), steps, results[0]));
        }
        let expected = [
            (0, vec!["ping"], HELD),
            (300, vec!["ping"], HELD),
            (900, vec!["ping"], HELD),
            (2_100, vec!["stream"], HELD),
            (8_100, vec!["rejected"], HELD),
            (10_100, vec![], HoldResult::Rejected),
        ];
        assert_eq!(seen, expected);
        assert_consistent(&validation);
    }

    #[test]
    fn pings_stay_within_packet_budget() {
        let now = Instant::now();
        for (budget, pings) in [(29, 0), (30, 1), (89, 2), (1_000, 3)] {
            let mut validation = Validation::new(SIZES);
            let results = report(&mut validation, [(1, from_member("a", 1))], budget, now);
            assert_eq!(results == [HoldResult::Dropped], pings == 0);
            let mut sent = 0;
            while let Some(at) = validation.next_timeout() {
                sent += steps(&mut validation, at).0.iter().filter(|&&step| step == "ping").count();
            }
            assert_eq!(sent, pings);
        }
    }

    #[test]
    fn every_address_is_pinged_before_any_repeat() {
        let now = Instant::now();
        let updates = || (1..=4).map(|at| (at, from_member("a", 1)));
        let mut validation = Validation::new(SIZES);
        let results = report(&mut validation, updates(), 5 * PING_LEN, now);
        assert_eq!(results, [HELD; 4]);
        assert_eq!(steps(&mut validation, now).0, ["ping"; 4]);
        let second = now + PING_TIMEOUT;
        assert_eq!(steps(&mut validation, second).0, ["ping", "stream", "stream", "stream"]);
        // The next packet pays for the missing pings, except for addresses that are no longer
        // pinged.
        let mut validation = Validation::new(SIZES);
        for _ in 0..9 {
            report(&mut validation, updates(), 5 * PING_LEN, now);
        }
        let mut sent = 0;
        while let Some(at) = validation.next_timeout() {
            sent += steps(&mut validation, at).0.iter().filter(|&&step| step == "ping").count();
        }
        assert_eq!(sent, 4 * MAX_PINGS);
    }

    #[test]
    fn long_member_name_lengthens_the_ping() {
        let now = Instant::now();
        let padding = |name: &str, budget| {
            let mut validation = Validation::new(SIZES);
            let updates = [(1, from_member("a", 1)), (1, from_member(name, 1))];
            report(&mut validation, updates, budget, now);
            match validation.next_step(now, |_| true) {
                Some(ValidationStep::Ping { padding, .. }) => padding,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(padding(&"x".repeat(62), 1_000), 0, "3 * 30 >= 26 + 62 + 2");
        assert_eq!(padding(&"x".repeat(63), 1_000), 1);
        assert_eq!(padding(&"x".repeat(255), 1_000), 65);
        assert_eq!(padding(&"x".repeat(255), PING_LEN + 64), 0, "the budget is too small");
        assert_eq!(padding(&"x".repeat(255), PING_LEN + 65), 65);
    }

    #[test]
    fn address_without_stream_is_rejected_at_once() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        report(&mut validation, [(1, from_member("a", 1))], PING_LEN, now);
        let (_, cookie) = steps(&mut validation, now);
        let ack = |seq| MessageRef::Ack { seq, from: "a" };
        assert_eq!(Validation::parse_ack(ack(cookie)), Some((cookie, "a")));
        assert_eq!(Validation::parse_ack(ack(cookie ^ Validation::COOKIE)), None);
        let later = now + PING_TIMEOUT;
        assert_eq!(steps(&mut validation, later).0, ["stream"]);
        validation.give_up(cookie, later);
        validation.give_up(cookie ^ 1, later);
        assert_eq!(steps(&mut validation, later).0, ["rejected"]);
        assert_consistent(&validation);
    }

    #[test]
    fn answer_validates_latest_update_of_its_sender() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        for (name, incarnation) in [("a", 2), ("b", 1), ("a", 3), ("a", 1)] {
            validation.hold_back(addr(1), from_member(name, incarnation), &mut 1_000, now);
        }
        let (_, cookie) = steps(&mut validation, now);
        let mut answered = |cookie, name: &str| {
            let (validated, rejected) = validation.handle_answer(cookie, name, now);
            let version = |it: PendingUpdate| (it.update.id.0, it.update.incarnation);
            let validated = validated.into_iter().map(version).collect();
            (validated, rejected.into_iter().map(version).collect())
        };
        let nothing: (Vec<_>, Vec<_>) = (Vec::new(), Vec::new());
        assert_eq!(answered(cookie ^ 1, "a"), nothing);
        let [a, b] = [("a".to_owned(), 3), ("b".to_owned(), 1)];
        assert_eq!(answered(cookie, "a"), (vec![a], vec![b]));
        assert_eq!(answered(cookie, "b"), nothing, "the cookie is used up");
        assert_eq!(validation.next_timeout(), None);
    }

    #[test]
    fn full_table_drops_oldest_address() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        let mut hold_back = |number, name: &str| {
            validation.hold_back(addr(number), from_member(name, 1), &mut 1_000, now)
        };
        for number in 0..Reporter::Member.max_addresses() as u16 {
            assert_eq!(hold_back(number, "a"), HELD);
        }
        assert_eq!(hold_back(5_000, "a"), HoldResult::Held { displaced: 1 });
        for name in ["b", "c", "d"] {
            assert_eq!(hold_back(5_000, name), HELD);
        }
        assert_eq!(hold_back(5_000, "e"), HoldResult::Held { displaced: 1 });
        assert_consistent(&validation);
        assert!(!validation.by_address.contains_key(&addr(0)));
        assert!(validation.by_address.contains_key(&addr(1)));
    }

    #[test]
    fn unknown_peers_displace_no_updates_from_members() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        report(&mut validation, [(1, from_member("a", 1))], 1_000, now);
        // An unknown peer reports the address first, and a member reports it afterwards.
        report(&mut validation, [(2, from_unknown_peer("b", 1))], 1_000, now);
        report(&mut validation, [(2, from_member("b", 1))], 1_000, now);
        let flood = (3..60_000).map(|at| (at, from_unknown_peer("x", at)));
        let results = flood.flat_map(|one| report(&mut validation, [one], 1_000, now));
        assert!(results.filter(|it| *it == HoldResult::Held { displaced: 1 }).count() > 100);
        assert_consistent(&validation);
        assert_eq!(validation.counts, [Reporter::Unvalidated.max_addresses(), 2]);
        assert!([1, 2].iter().all(|&at| validation.by_address.contains_key(&addr(at))));
    }

    #[test]
    fn member_report_restarts_failed_validation() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        // Reports an address that does not answer.
        let mut report_silent = |update: PendingUpdate, now| {
            let results = report(&mut validation, [(1, update)], PING_LEN, now);
            let cookie = steps(&mut validation, now).1;
            let later = now + PING_TIMEOUT;
            if results == [HELD] {
                assert_eq!(steps(&mut validation, later).0, ["stream"]);
                validation.give_up(cookie, later);
                assert_eq!(steps(&mut validation, later).0, ["rejected"]);
            }
            assert_consistent(&validation);
            (results[0], later)
        };
        let (_, later) = report_silent(from_unknown_peer("x", 1), now);
        let (result, _) = report_silent(from_unknown_peer("a", 2), later);
        assert_eq!(result, HoldResult::Rejected);
        // The member has this address by now.
        let (result, later) = report_silent(from_member("a", 1), later);
        assert_eq!(result, HELD);
        let (result, _) = report_silent(from_member("a", 1), later);
        assert_eq!(result, HoldResult::Rejected, "the address was pinged for a member");
    }

    #[test]
    fn pings_for_unknown_peers_are_rate_limited() {
        let mut validation = Validation::new(SIZES);
        let mut now = Instant::now();
        let mut sent = 0;
        for at in 0..20_000 {
            report(&mut validation, [(at, from_unknown_peer("x", 7))], 1_000, now);
            now += Duration::from_millis(1);
            sent += steps(&mut validation, now).0.iter().filter(|&&step| step == "ping").count();
        }
        let most = (20 + PING_BURST.as_secs() as usize) * PINGS_PER_SECOND as usize + 1;
        assert!((most - 10..=most).contains(&sent), "{sent}");
        let other_source = [(60_000, from_unknown_peer("y", 8))];
        let results = report(&mut validation, other_source, PING_LEN, now);
        assert_ne!(results, [HoldResult::Dropped], "other sources have limits of their own");
    }

    #[test]
    fn forged_names_do_not_displace_real_member() {
        let now = Instant::now();
        let made_up = || ["p", "q", "r", "s", "t"].map(|name| (1, from_unknown_peer(name, 9)));
        let own = || PendingUpdate { from: addr(1), ..from_unknown_peer("a", 0) };
        for update in [own(), from_member("a", 1)] {
            let mut validation = Validation::new(SIZES);
            report(&mut validation, [(1, update)], 1_000, now);
            report(&mut validation, made_up(), 1_000, now);
            let (_, cookie) = steps(&mut validation, now);
            let (validated, rejected) = validation.handle_answer(cookie, "a", now);
            assert_eq!((validated.len(), rejected.len()), (1, 3));
        }
        // An attacker can also forge the source address. Then the next update about the member
        // counts.
        let mut validation = Validation::new(SIZES);
        let forged = |name| (1, PendingUpdate { from: addr(1), ..from_unknown_peer(name, 0) });
        report(&mut validation, [(1, own())], 1_000, now);
        report(&mut validation, ["p", "q", "r", "s"].map(forged), 1_000, now);
        let (_, cookie) = steps(&mut validation, now);
        assert!(!validation.has_answered(&addr(1), "a"));
        let (validated, rejected) = validation.handle_answer(cookie, "a", now);
        assert_eq!((validated.len(), rejected.len()), (0, 4));
        assert!(validation.has_answered(&addr(1), "a"));
        // Other members are still validated as usual, and this one stays validated meanwhile.
        assert_eq!(report(&mut validation, [forged("u")], 1_000, now), [HELD]);
        assert!(validation.has_answered(&addr(1), "a"));
        assert!(!validation.has_answered(&addr(1), "u"));
        assert_consistent(&validation);
        while let Some(at) = validation.next_timeout() {
            steps(&mut validation, at);
        }
        assert!(!validation.has_answered(&addr(1), "a"));
    }

    #[test]
    fn three_datagrams_are_accepted_per_ping() {
        let mut validation = Validation::new(SIZES);
        let now = Instant::now();
        let [pinged, other] = [addr(1), addr(2)];
        report(&mut validation, [(1, from_member("a", 1))], 1_000, now);
        assert!(!validation.take_expected_answer(&pinged), "before the first ping");

        assert_eq!(steps(&mut validation, now).0, ["ping"]);
        let accepted = (0..100).filter(|_| validation.take_expected_answer(&pinged)).count();
        assert_eq!(accepted, 3);
        assert!(!validation.take_expected_answer(&other), "an address that was not pinged");

        let second_ping = now + PING_TIMEOUT;
        assert_eq!(steps(&mut validation, second_ping).0, ["ping"]);
        assert!(validation.take_expected_answer(&pinged));

        // The datagrams that are left do not outlive the validation.
        let mut is_rejected = false;
        while !is_rejected {
            let due = validation.next_timeout().expect("another step");
            is_rejected = steps(&mut validation, due).0.contains(&"rejected");
        }
        assert!(!validation.take_expected_answer(&pinged));
    }

    proptest! {
        /// The tables agree and stay within their limits after any sequence of calls.
        #[test]
        fn tables_stay_consistent(ops in prop::collection::vec((0..4u8, any::<u16>()), 1..500)) {
            let mut validation = Validation::new(SIZES);
            let mut now = Instant::now();
            let mut cookies = Vec::new();
            for (op, number) in ops {
                let name = format!("n{}", number % 7);
                match op {
                    0 | 1 => {
                        let update = match op {
                            0 => from_member(&name, 1),
                            _ => from_unknown_peer(&name, number % 5),
                        };
                        let budget = usize::from(number % 200);
                        report(&mut validation, [(number % 90, update)], budget, now);
                    }
                    2 => {
                        let cookie = cookies.get(usize::from(number) % cookies.len().max(1));
                        let cookie = cookie.copied().unwrap_or(7);
                        validation.handle_answer(cookie, name.as_str(), now);
                    }
                    _ => {
                        now += Duration::from_millis(u64::from(number % 300));
                        while let Some(step) = validation.next_step(now, |_| true) {
                            if let ValidationStep::Ping { cookie, .. } = step {
                                cookies.push(cookie);
                            }
                        }
                    }
                }
                validation.take_expected_answer(&addr(number % 90));
            }
            assert_consistent(&validation);
        }
    }
}
