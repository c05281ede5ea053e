//! Goes on asking the seeds after the join, because one may be in another part of the cluster.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::schedule::LOOKUP_ALONE;
use super::{Progress, SeedJoin};

/// Maximum remembered addresses that answered although no member has them.
pub(super) const MAX_ANSWERED: usize = 256;
/// About the number of members that ask such an address again at a lookup. Another cluster may be
/// behind a load balancer. Each answer has all members, so a large cluster must not ask more often.
const ASKING_MEMBERS: u64 = 8;
/// Number of seeds that are asked although they seem to be members, which may have successors.
pub(super) const SEEDS_AFTER_SUCCESSOR: usize = 3;

/// The last lookup that an unknown agent at a member's address, a *successor*, has caused.
#[derive(Debug)]
pub(super) struct SuccessorLookup {
    since: Instant,
    /// The first addresses that were found since then. A name whose lookup is slow or has failed
    /// still has its former address, which may be in another cluster.
    seeds: Vec<SocketAddr>,
}

impl SuccessorLookup {
    pub(super) fn add(&mut self, found: &[SocketAddr]) {
        for address in found {
            if self.seeds.len() < SEEDS_AFTER_SUCCESSOR && !self.seeds.contains(address) {
                self.seeds.push(*address);
            }
        }
    }
}

impl SeedJoin {
    /// Returns the addresses of the last lookup behind which another cluster may be. Also repeats
    /// the warning about a single-node cluster while this node `is_alone`, and ends it afterwards.
    pub(super) fn choose_unknown_seeds(
        &mut self,
        is_alone: bool,
        is_member: impl Fn(&SocketAddr) -> bool,
        now: Instant,
    ) -> Vec<SocketAddr> {
        let mut addresses = self.addresses.all();
        if is_alone {
            // This node has lost its members, and others may have their addresses by now. So it
            // asks all addresses.
            self.warn_about_single_node(now);
        } else if let Some(successor) = self.recent_successor(now) {
            // A new agent has taken a member's address, so ask a few seeds even if they seem to be
            // members.
            addresses.clone_from(&successor.seeds);
        } else {
            self.next_warning = None;
            self.remove_known(&mut addresses, is_member);
        }
        addresses
    }

    /// Removes the addresses of members. Also removes those that have answered before, such as a
    /// load balancer's, except on about [`ASKING_MEMBERS`] random nodes of the cluster.
    fn remove_known(&mut self, all: &mut Vec<SocketAddr>, is_member: impl Fn(&SocketAddr) -> bool) {
        let asks_again = !self.answered.is_empty()
            && self.random.word() % (self.live_members.max(1) as u64) < ASKING_MEMBERS;
        all.retain(|at| !is_member(at) && (asks_again || !self.answered.contains(at)));
    }

    /// Starts to ask these seeds, which may belong to another cluster, or stops if there are none.
    /// Returns true if the protocol must get the addresses now, because they have changed or
    /// `asks_again` is set. Otherwise the protocol repeats its requests by itself.
    pub(super) fn ask_unknown_seeds(
        &mut self,
        addresses: Vec<SocketAddr>,
        asks_again: bool,
        now: Instant,
    ) -> bool {
        let was_merging = self.progress == Progress::Merging;
        if addresses.is_empty() {
            self.progress = Progress::Joined;
            return was_merging;
        }
        if was_merging && self.addresses.has_targets(&addresses) && !asks_again {
            return false;
        }
        log!(DEBUG, ?addresses, "asking seeds that are not members");
        self.progress = Progress::Merging;
        self.set_targets(addresses, now);
        true
    }

    /// Looks up the seeds soon after this node has lost all members, because the seeds may have
    /// other addresses by now. Returns to the usual `pause` when members are back. An outage can
    /// concern all nodes at the same time, so both times are random.
    pub(super) fn reschedule_lookup(&mut self, is_alone: bool, pause: Duration, now: Instant) {
        if is_alone && !self.was_alone {
            self.has_lost_all = true;
            self.lookups.handle_loss(&mut self.random, now);
        } else if !is_alone && self.has_lost_all {
            self.has_lost_all = false;
            self.lookups.handle_recovery(pause, &mut self.random, now);
        }
    }

    /// Makes a lookup due, because an unknown agent has acked at a member's address. The addresses
    /// of the members may belong to another cluster by now, so this node joins through its seeds.
    /// The ack may be forged, so that happens at most once in [`LOOKUP_ALONE`].
    pub(in crate::join) fn handle_successor(&mut self, now: Instant) {
        if self.recent_successor(now).is_none() {
            self.successor = Some(SuccessorLookup { since: now, seeds: Vec::new() });
            self.lookups.hasten(now);
        }
    }

    fn recent_successor(&self, now: Instant) -> Option<&SuccessorLookup> {
        self.successor.as_ref().filter(|it| now < it.since + LOOKUP_ALONE)
    }

    /// Looks up the seeds soon if the member that left or died was one of them. It may return under
    /// another name, which no attempt to reconnect accepts.
    pub(crate) fn handle_gone_member(&mut self, address: SocketAddr, now: Instant) {
        if self.has_address(&address) {
            self.lookups.handle_loss(&mut self.random, now);
        }
    }

    /// Remembers the address of a seed that answered although no member has it, and drops the
    /// oldest one if there are too many. A repeated answer only brings the next lookup forward.
    pub(in crate::join) fn remember_answer(&mut self, from: SocketAddr, now: Instant) {
        if !self.addresses.is_target(&from) {
            return;
        }
        if self.answered.contains(&from) {
            // The address may be a load balancer with round robin. Members that ask it in a fixed
            // order would always get the same backends, so the next lookup gets a random time.
            return self.lookups.advance_at_random(&mut self.random, now);
        }
        if self.answered.len() == MAX_ANSWERED {
            self.answered.pop_front();
        }
        self.answered.push_back(from);
    }
}
