//! Finds out for joining nodes whether this node reaches them at their advertised addresses.
//!
//! A joining node asks by stream. This node pings the advertised address with a cookie, and the ack
//! names the member that answered. Each question causes at most three datagrams, which are shorter
//! than the question, so the amplification limit holds.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{GossipMessage, Incarnation, MemberId, Reachability, UnreachedReason};

use crate::driver::Driver;
use crate::driver::ingress::address_validation::Validation;
use crate::driver::ingress::address_validation::pending_updates::{
    is_host_address, validating_ping,
};
use crate::driver::send::Origin;

/// Maximum stored checks. Further nodes ask again until there is room.
const MAX_CHECKS: usize = 4_096;
/// Times of the pings since the question.
const PINGS: [Duration; 3] =
    [Duration::ZERO, Duration::from_millis(300), Duration::from_millis(900)];
/// Time after which a check without an answer has failed. A later ack still counts.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time after which a question starts another check. Longer than the pause between two questions.
const VALIDITY: Duration = Duration::from_secs(8);

/// A joining node that is being pinged, or has been.
#[derive(Debug)]
struct Check {
    node: MemberId,
    address: SocketAddr,
    started: Instant,
    /// Number of pings that were sent.
    pings: usize,
    /// Whether the node itself answered, or another member; `None` without an answer.
    is_answered: Option<bool>,
}

/// A ping that is due.
#[derive(Debug)]
struct DuePing {
    node: MemberId,
    address: SocketAddr,
    cookie: u64,
    /// Whether the last ping was not answered, so that a stream is tried too.
    is_repeated: bool,
}

/// Result of the pings to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PingResult {
    Pending,
    Answered {
        /// Whether the node had enough time to become a member.
        is_late: bool,
    },
    Unanswered,
}

/// The joining nodes that asked recently.
#[derive(Debug)]
pub(crate) struct ReachabilityChecks {
    secret: RandomState,
    /// By cookie, which follows from the name and the address.
    checks: HashMap<u64, Check>,
    /// Start and cookie of each check, the oldest first.
    started: VecDeque<(Instant, u64)>,
    /// Time and cookie of the next ping of each check. Those of answered checks are skipped.
    pings: BTreeSet<(Instant, u64)>,
}

impl ReachabilityChecks {
    pub(crate) fn new() -> Self {
        Self {
            secret: RandomState::new(),
            checks: HashMap::new(),
            started: VecDeque::new(),
            pings: BTreeSet::new(),
        }
    }

    /// Returns when the next ping is due.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.pings.first().map(|(at, _)| *at)
    }

    /// Returns the result of the current check, and starts one if there is none.
    fn result(&mut self, node: &MemberId, address: SocketAddr, now: Instant) -> PingResult {
        while let Some((started, cookie)) = self.started.front()
            && now.duration_since(*started) >= VALIDITY
        {
            self.checks.remove(cookie);
            self.started.pop_front();
        }
        let cookie = self.secret.hash_one((node, address)) | Validation::COOKIE;
        if let Some(check) = self.checks.get(&cookie) {
            return check.result(now);
        }
        if self.checks.len() < MAX_CHECKS {
            let node = node.clone();
            let check = Check { node, address, started: now, pings: 0, is_answered: None };
            self.checks.insert(cookie, check);
            self.started.push_back((now, cookie));
            self.pings.insert((now, cookie));
        }
        PingResult::Pending
    }

    /// Returns the next ping that is due. Call it until it returns `None`.
    fn take_ping(&mut self, now: Instant) -> Option<DuePing> {
        while let Some(&(at, cookie)) = self.pings.first()
            && at <= now
        {
            self.pings.pop_first();
            if let Some(check) = self.checks.get_mut(&cookie)
                && check.next_ping() == Some(at)
            {
                check.pings += 1;
                self.pings.extend(check.next_ping().map(|next| (next, cookie)));
                let (node, is_repeated) = (check.node.clone(), check.pings == 2);
                return Some(DuePing { node, address: check.address, cookie, is_repeated });
            }
        }
        None
    }

    /// Handles the ack of a member. Returns false if it does not answer one of these pings.
    pub(crate) fn handle_ack(&mut self, cookie: u64, name: &str) -> bool {
        let Some(check) = self.checks.get_mut(&cookie) else { return false };
        let is_node = check.node.as_str() == name;
        check.is_answered = Some(is_node || check.is_answered == Some(true));
        true
    }
}

impl Check {
    fn next_ping(&self) -> Option<Instant> {
        if self.is_answered.is_some() {
            return None;
        }
        PINGS.get(self.pings).map(|after| self.started + *after)
    }

    fn result(&self, now: Instant) -> PingResult {
        let is_late = now.duration_since(self.started) >= TIMEOUT;
        match self.is_answered {
            Some(true) => PingResult::Answered { is_late },
            None if !is_late => PingResult::Pending,
            Some(false) | None => PingResult::Unanswered,
        }
    }
}

impl Driver {
    /// Returns the answer to a joining node that asks whether this node lists and reaches it.
    pub(crate) fn answer_reachability(
        &mut self,
        node: &MemberId,
        address: SocketAddr,
        incarnation: Incarnation,
    ) -> GossipMessage {
        let listed = self.protocol.member(node).filter(|member| member.state.is_live());
        let listed = listed.map(|member| member.address);
        let answer = match self.rejection_of(node, address, incarnation) {
            Some(reason) => Reachability::Unreached(reason),
            None => self.check_reachability(node, address, listed),
        };
        let address = listed.unwrap_or(address);
        let node = node.clone();
        GossipMessage::Reachability { node, address, incarnation, answer: Some(answer) }
    }

    /// Returns why this node does not accept a joining node, if it does not.
    fn rejection_of(
        &self,
        node: &MemberId,
        address: SocketAddr,
        incarnation: Incarnation,
    ) -> Option<UnreachedReason> {
        let admission = &self.ingress.admission;
        if *node == self.protocol.local_member().id {
            Some(UnreachedReason::NameConflict)
        } else if !admission.allowed().has(&address) {
            Some(UnreachedReason::AddressNotAllowed)
        } else if !self.protocol.accepts_incarnation(incarnation) {
            Some(UnreachedReason::ClockAhead)
        } else if admission.is_forbidden(&self.protocol, node.as_str(), &address) {
            Some(UnreachedReason::TableFull)
        } else if admission.has_rejected(node) {
            Some(UnreachedReason::Rejected)
        } else {
            None
        }
    }

    /// Pings a joining node, or returns what the last pings have shown. `listed` is the address at
    /// which this node lists it.
    fn check_reachability(
        &mut self,
        node: &MemberId,
        address: SocketAddr,
        listed: Option<SocketAddr>,
    ) -> Reachability {
        let now = tokio::time::Instant::now().into_std();
        // This host reaches its own loopback addresses, but other members do not.
        let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
        let is_local = is_loopback(address) && !is_loopback(self.protocol.local_member().address);
        let result = if is_host_address(&address) && !is_local {
            self.ingress.reachability.result(node, address, now)
        } else {
            PingResult::Unanswered
        };
        match result {
            PingResult::Unanswered => {
                self.ingress.admission.log_unreached(node.as_str(), address);
                Reachability::Unreached(UnreachedReason::NoAnswer)
            }
            PingResult::Answered { .. } if listed == Some(address) => Reachability::Reached,
            PingResult::Pending | PingResult::Answered { is_late: false } => Reachability::Pending,
            PingResult::Answered { is_late: true } => Reachability::Unreached(match listed {
                Some(_) => UnreachedReason::NameConflict,
                None => UnreachedReason::Rejected,
            }),
        }
    }

    /// Sends the pings to joining nodes that are due.
    pub(crate) fn ping_joining_nodes(&mut self) {
        let now = tokio::time::Instant::now().into_std();
        while let Some(ping) = self.ingress.reachability.take_ping(now) {
            let DuePing { node, address, cookie, is_repeated } = ping;
            // A long name makes a long ack, and an unvalidated address gets a short answer.
            let message = validating_ping(cookie, node.as_str().len() / 3);
            self.sender.send(address, message, &mut Origin::Validated);
            let member = self.protocol.member(&node);
            let is_listed =
                member.is_some_and(|member| member.state.is_live() && member.address == address);
            if is_repeated && is_listed {
                self.sender.ping_by_stream(address, message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mass_start_keeps_all_checks() {
        let mut checks = ReachabilityChecks::new();
        let address = SocketAddr::from(([10, 0, 0, 1], 7946));
        let now = Instant::now();
        let nodes: Vec<MemberId> =
            (0..2_000).map(|number| format!("n{number}").as_str().into()).collect();
        for node in &nodes {
            assert_eq!(checks.result(node, address, now), PingResult::Pending);
        }
        while let Some(ping) = checks.take_ping(now) {
            assert!(checks.handle_ack(ping.cookie, ping.node.as_str()));
        }
        for node in &nodes {
            let answered = PingResult::Answered { is_late: false };
            assert_eq!(checks.result(node, address, now), answered);
        }
        assert!(checks.take_ping(now + TIMEOUT).is_none(), "answered nodes get no more pings");
        assert_eq!(checks.next_timeout(), None);
        assert_eq!(checks.result(&nodes[0], address, now + VALIDITY), PingResult::Pending);
        assert_eq!((checks.checks.len(), checks.started.len()), (1, 1));
    }
}
