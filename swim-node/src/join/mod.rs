//! Joins through the seeds, through the addresses that callers of `join` give, and through the
//! members that the node remembers from before its restart.
//!
//! The protocol has one join under way at a time, so each request goes to the addresses of all
//! three kinds.

#[path = "../../../swim-cluster/src/driver/join/event_queue.rs"]
pub(crate) mod event_queue;
#[path = "expected_members.rs"]
pub(crate) mod expected_members;
#[path = "../guard/former_members.rs"]
pub(crate) mod former_members;
#[path = "pending_calls.rs"]
pub(crate) mod pending_calls;
#[path = "reachability.rs"]
pub(crate) mod reachability;
#[path = "rejoin.rs"]
pub(crate) mod rejoin;
#[path = "seed_addresses.rs"]
mod seed_addresses;
#[path = "seeds.rs"]
pub(crate) mod seeds;
#[path = "view_check.rs"]
mod view_check;

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{GossipProtocol, MessageRef, UpdateRef};
use swim_wire::Messages;
use tracing::Instrument as _;

use crate::discovery::own_address::OwnAddress;
use crate::discovery::scoped_address::without_scope;
use crate::discovery::{Announcement, Lookup};
use crate::driver::Driver;
use crate::driver::ingress::message_rules::all_updates;
use crate::driver::join::event_queue::EventQueue;
use crate::driver::join::expected_members::ExpectedMembers;
use crate::driver::join::former_members::FormerMembers;
use crate::driver::join::pending_calls::PendingCalls;
use crate::driver::join::reachability::ReachabilityQuestion;
use crate::driver::join::rejoin::Rejoin;
use crate::driver::join::seeds::SeedJoin;
use crate::driver::send::Origin;
use crate::driver::streams::exchange::{FailureKind, Input};
use crate::error::NoAnswer;
use crate::state::State;

/// All joins of a node.
pub(crate) struct JoinState {
    /// Whether a node has ever answered with all members.
    has_answer: bool,
    /// Addresses of the requests that have neither been answered nor failed.
    pub(crate) open_requests: BTreeSet<SocketAddr>,
    /// Whether a peer has accepted a request without answering it.
    has_unanswered: bool,
    /// User events that are sent after the join.
    pub(crate) events: EventQueue,
    pub(crate) seeds: SeedJoin,
    pub(crate) calls: PendingCalls,
    pub(crate) rejoin: Rejoin,
    pub(crate) expected: ExpectedMembers,
    pub(crate) former_members: FormerMembers,
    /// Whether other members reach this node.
    pub(crate) reachability: ReachabilityQuestion,
    /// Announces this node by multicast DNS until it is dropped.
    announcement: Option<Announcement>,
}

impl JoinState {
    /// `state` has the members from before the restart. Those at addresses that `is_allowed`
    /// rejects are not asked.
    pub(crate) fn new(
        own_address: OwnAddress,
        seeds: Vec<String>,
        announcement: Option<Announcement>,
        state: &State,
        is_allowed: impl Fn(&SocketAddr) -> bool,
    ) -> Self {
        let now = tokio::time::Instant::now().into_std();
        let mut remembered = state.rejoin_addresses();
        remembered.retain(|(_, address)| *address != own_address.advertised && is_allowed(address));
        let mut expected = ExpectedMembers::new(state);
        expected.retain(is_allowed);
        Self {
            has_answer: false,
            open_requests: BTreeSet::new(),
            has_unanswered: false,
            events: EventQueue::default(),
            rejoin: Rejoin::new(remembered, !seeds.is_empty(), now),
            calls: PendingCalls::new(own_address.clone()),
            seeds: SeedJoin::new(own_address, seeds, now),
            expected,
            former_members: FormerMembers::default(),
            reachability: ReachabilityQuestion::new(),
            announcement,
        }
    }

    /// Returns when the next lookup, request or deadline is due.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let all = [
            self.calls.next_deadline(),
            self.seeds.next_timeout(),
            self.rejoin.next_timeout(),
            self.reachability.next_question(),
        ];
        all.into_iter().flatten().min()
    }

    /// Returns the addresses that the next request goes to.
    fn start_attempt(&mut self) -> Vec<SocketAddr> {
        let mut addresses = self.seeds.start_attempt();
        addresses.extend(self.calls.open_addresses());
        addresses.extend_from_slice(self.rejoin.asking());
        addresses
    }

    /// Returns true if this address was given: by the configuration, DNS, multicast DNS or a caller
    /// of `join`. Whoever answers there is joined.
    fn is_given(&self, address: &SocketAddr) -> bool {
        self.seeds.has_address(address) || self.calls.has_target(address)
    }

    /// Returns true if this member had this address before the restart, or when it was reaped.
    pub(crate) fn has_remembered(&self, name: &str, address: &SocketAddr) -> bool {
        self.expected.has(name, address) || self.rejoin.has(name, address)
    }

    /// Returns true if a member had this address before the restart, or when it was reaped.
    fn is_remembered(&self, address: &SocketAddr) -> bool {
        self.expected.has_address(address) || self.rejoin.asking().contains(address)
    }

    /// Returns whether an answer with all members has ever come.
    pub(crate) fn has_answer(&self) -> bool {
        self.has_answer
    }

    /// Returns whether a join may still bring a single-node cluster its first members.
    pub(crate) fn is_under_way(&self, now: Instant) -> bool {
        !self.seeds.has_joined() || !self.calls.is_empty() || self.is_rejoining(now)
    }

    /// Returns whether this node has just restarted, and waits for the members that it knew.
    fn is_rejoining(&self, now: Instant) -> bool {
        !self.has_answer && self.rejoin.delays_readiness(now) && self.expected.has_missing()
    }

    /// Returns whether another node may list this one, although none has answered.
    pub(crate) fn may_be_listed(&self) -> bool {
        self.has_unanswered || !self.open_requests.is_empty()
    }

    /// Notes that an answer with all members has come from `member`, before the protocol handles
    /// it.
    pub(crate) fn note_answer(&mut self, member: SocketAddr, now: Instant) {
        tracing::debug!("{member} has answered the join");
        self.open_requests.remove(&member);
        self.reachability.handle_join(member, self.is_ready(now), now);
        self.has_answer = true;
    }

    /// Returns whether this node has joined its cluster, or is the only seed, and other members
    /// reach it. Stays true.
    pub(crate) fn is_ready(&self, now: Instant) -> bool {
        let has_joined = self.seeds.has_joined() && !self.is_rejoining(now);
        (self.has_answer || has_joined) && !self.reachability.is_pending()
    }

    /// Ends the joins that waited for an answer of `from`. Returns whether others still wait.
    pub(crate) fn handle_answer(&mut self, from: SocketAddr, is_member: bool) -> bool {
        if !is_member {
            self.seeds.remember_answer(from);
        }
        self.calls.handle_answer(from)
    }

    /// Handles a request that brought no answer. Returns whether the callers of `join` now need
    /// answers from other addresses.
    pub(crate) fn handle_failure(
        &mut self,
        to: SocketAddr,
        why: &NoAnswer,
        kind: FailureKind,
        now: Instant,
    ) -> bool {
        let why = &explain_failure(to, why);
        self.open_requests.remove(&to);
        self.has_unanswered |= kind.was_connected();
        self.seeds.handle_failure(to, why, kind, now);
        self.calls.note_failure(to, why);
        self.calls.handle_failure(to, kind, now)
    }

    /// Remembers why a request could not be sent. The protocol repeats it.
    pub(crate) fn note_failure(&mut self, to: SocketAddr, why: &NoAnswer) {
        self.open_requests.remove(&to);
        self.seeds.note_failure(to, why);
        self.calls.note_failure(to, why);
    }

    /// Stops all joins, because this node leaves.
    pub(crate) fn leave(&mut self) {
        self.announcement = None;
        self.reachability.leave();
        self.seeds.leave();
        self.rejoin.leave();
        self.calls.leave();
    }
}

/// Returns a random time between `shortest` and its double, so that not all nodes ask the seeds at
/// the same time.
fn random_delay(shortest: Duration) -> Duration {
    let random = RandomState::new().hash_one(shortest);
    shortest.mul_f64(1.0 + random as f64 / u64::MAX as f64)
}

/// Explains the failure at a link-local address without its interface, an invalid argument. A node
/// that is bound to a link-local address needs no interface.
fn explain_failure(to: SocketAddr, why: &NoAnswer) -> NoAnswer {
    match to {
        SocketAddr::V6(to)
            if to.ip().is_unicast_link_local() && why.kind == Some(ErrorKind::InvalidInput) =>
        {
            format!("its interface is missing: [{}%INTERFACE]:{}", to.ip(), to.port()).into()
        }
        _ => why.clone(),
    }
}

/// Describes why addresses have not answered. Each reason is written once.
fn describe_failures(addresses: &[SocketAddr], why: impl Fn(SocketAddr) -> NoAnswer) -> NoAnswer {
    let mut reasons: Vec<(String, Vec<SocketAddr>)> = Vec::new();
    let mut kinds = Vec::new();
    for &address in addresses {
        let NoAnswer { why, kind } = why(address);
        kinds.push(kind);
        match reasons.iter_mut().find(|(known, _)| *known == why) {
            Some((_, failed)) => failed.push(address),
            None => reasons.push((why, vec![address])),
        }
    }
    let describe = |(why, failed): (String, Vec<SocketAddr>)| match failed.as_slice() {
        [] => why,
        [only] => format!("{only}: {why}"),
        [one, other] => format!("{one} and {other}: {why}"),
        [first, others @ ..] => format!("{first} and {} others: {why}", others.len()),
    };
    let why = reasons.into_iter().map(describe).collect::<Vec<_>>().join(", ");
    let first = kinds.first().copied().flatten();
    let has_one_kind = kinds.iter().all(|kind| *kind == first);
    NoAnswer { why, kind: if has_one_kind { first } else { None } }
}

/// Returns whether a live member is known at `address`, on any interface.
pub(crate) fn has_live_member(protocol: &GossipProtocol, address: &SocketAddr) -> bool {
    protocol.member_at(&without_scope(*address)).is_some_and(|member| member.state.is_live())
}

impl Driver {
    /// Handles the timers of all joins.
    pub(crate) fn handle_join_timeouts(&mut self, now: Instant) {
        if self.joins.calls.expire(now) {
            self.send_join_requests();
        }
        self.rejoin(now);
        self.follow_join_attempts(now);
        self.ask_for_reachability(now);
        let ignored = self.protocol.stats().incarnations_refused;
        self.ingress.admission.log_ignored_incarnations(ignored);
        if let Some(seeds) = self.joins.seeds.handle_timeout(now) {
            self.look_up(seeds);
        }
    }

    /// Sends a request to the addresses of all joins. Without an address, the protocol stops
    /// asking.
    pub(crate) fn send_join_requests(&mut self) {
        let addresses = self.joins.start_attempt();
        let actions = self.protocol.bootstrap(addresses);
        self.act(actions, &mut Origin::Validated);
    }

    /// Sends a request to the addresses from which callers of `join` still expect an answer. A node
    /// that has just answered must not be asked again, or both would repeat this without a pause.
    pub(crate) fn send_requests_of_callers(&mut self) {
        let addresses = self.joins.calls.open_addresses().collect();
        let actions = self.protocol.bootstrap(addresses);
        self.act(actions, &mut Origin::Validated);
    }

    /// Sends a request to the addresses of all joins and to `address`.
    pub(crate) fn join_through(&mut self, address: SocketAddr) {
        let mut addresses = self.joins.start_attempt();
        addresses.push(address);
        let actions = self.protocol.bootstrap(addresses);
        self.act(actions, &mut Origin::Validated);
    }

    /// Returns whether a packet is this node's own join request, which a load balancer or NAT has
    /// sent back. An answer would complete the join although no other node is there.
    pub(crate) fn is_own_join_request(&mut self, messages: &Messages<'_>) -> bool {
        let own = self.protocol.local_member();
        let own_name = own.id.as_str();
        let is_request = |message: MessageRef<'_>| matches!(message, MessageRef::SyncRequest { from } if from == own_name);
        let is_own =
            |update: UpdateRef<'_>| update.id == own_name && update.address == Some(own.address);
        let is_returned = messages.iter().any(is_request) && all_updates(messages).any(is_own);
        if is_returned {
            self.joins.seeds.handle_own_request();
        }
        is_returned
    }

    /// Joins through the first member that came to this single-node cluster. The member may belong
    /// to an old cluster, whose past events would look new to this node without a join.
    pub(crate) fn join_through_first_member(&mut self) {
        let own_address = self.context.advertise_addr;
        let members = self.protocol.all_members();
        let first = members
            .into_iter()
            .find(|member| member.state.is_live() && member.address != own_address);
        if let Some(address) = first.map(|member| member.address) {
            self.join_through(address);
        }
    }

    /// Compares the protocol's count of join attempts with the last one. Asks further SRV targets
    /// if that is due.
    pub(crate) fn follow_join_attempts(&mut self, now: Instant) {
        let attempts = self.protocol.join_attempts();
        let is_alone = self.is_alone();
        self.joins.seeds.follow_attempts(attempts, is_alone, now);
        let is_member = |address: &SocketAddr| has_live_member(&self.protocol, address);
        if self.joins.seeds.add_fallbacks(is_alone, is_member, now) {
            self.send_join_requests();
        }
    }

    /// Returns whether this node has lost all other members, or never had any. While a node is
    /// isolated, it marks no member dead.
    fn is_alone(&self) -> bool {
        let now = tokio::time::Instant::now().into_std();
        self.view.is_single_node() || self.isolation.isolation(now).is_some()
    }

    /// Looks up the seeds in a task, because a resolver may take its time.
    fn look_up(&self, seeds: Vec<String>) {
        let inputs = self.exchange.inputs().clone();
        let resolver = self.context.resolver.clone();
        let lookup = async move {
            let mut lookups = resolver.look_up(&seeds);
            let mut over = false;
            while !over {
                let found = lookups.next().await;
                over = lookups.are_over();
                // An error means that the driver has ended.
                let _ = inputs.send(Input::Resolved { found, over }).await;
            }
        };
        self.context.runtime.spawn(lookup.in_current_span());
    }

    /// Handles the addresses of some seeds. `is_last` ends the lookup.
    pub(crate) fn handle_lookup(&mut self, mut found: Vec<Lookup>, is_last: bool) {
        for lookup in &mut found {
            self.remove_forbidden(lookup);
        }
        let now = tokio::time::Instant::now().into_std();
        let is_alone = self.is_alone();
        let is_member = |address: &SocketAddr| has_live_member(&self.protocol, address);
        if self.joins.seeds.handle_lookup(found, is_last, is_alone, is_member, now) {
            self.send_join_requests();
        }
    }

    /// Removes addresses outside of the allowed networks. It is an error if none is left.
    pub(crate) fn remove_forbidden(&self, lookup: &mut Lookup) {
        let allowed = self.ingress.admission.allowed();
        let addresses = std::mem::replace(&mut lookup.addresses, Ok(Vec::new()));
        lookup.addresses = addresses.and_then(|addresses| allowed.of(addresses));
        lookup.retain(|address| allowed.has(address));
        if lookup.addresses.is_err() {
            lookup.add_fallback();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_local_member_is_found_with_interface() {
        let address = "[fe80::1]:7946".parse().unwrap();
        let protocol = GossipProtocol::builder("a".into(), address).build().unwrap();
        for (given, is_member) in [("[fe80::1%7]:7946", true), ("[fe80::1%7]:7947", false)] {
            let address = given.parse().unwrap();
            assert_eq!(has_live_member(&protocol, &address), is_member, "{given}");
        }
    }
}
