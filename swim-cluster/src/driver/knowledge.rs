//! Decides whether a member or a key that this node lacks is gone, or only not known yet.
//!
//! Services, DNS and handlers have no rule of their own for that. They translate [`Knowledge`].

use std::time::{Duration, Instant};

use swim_core::MemberState;
use swim_kv::{Copies, Replicator};
use swim_node::{MemberView, Members, NodeCore};

/// Time after which a node goes on with the keys that it has. The members that had the others may
/// be gone for good.
const MAX_FETCH_TIME: Duration = Duration::from_secs(300);
/// Time after which a restarted node goes on without a join. All of its seeds may be late or gone.
const JOIN_TIME: Duration = Duration::from_secs(10);
/// Time in which a member that has just started publishes its keys. One without keys publishes nothing.
const PUBLISH_TIME: Duration = Duration::from_secs(2);
/// Members that have started at most so many seconds before this node have restarted with it.
const JOINT_START: u64 = 10;
/// Pause between two searches for members without keys, which are O(n).
const SEARCH_PAUSE: Duration = Duration::from_millis(250);

/// The completeness of a node's members and keys. After a start, a node passes the first two states
/// at most once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Knowledge {
    /// The node has not joined, or still fetches the keys of the others.
    Fetching,
    /// It has restarted, and [awaits](Members::awaits_members) former members or their keys.
    /// Anything that it lacks may exist.
    Awaiting,
    /// It has known its cluster, and now receives nothing.
    Isolated,
    /// Anything that it lacks is gone.
    Complete,
}

/// The way of a node from its start to [`Knowledge::Complete`].
#[derive(Debug)]
pub(super) struct Startup {
    phase: Knowledge,
    /// Whether [`Kv::synced`](crate::kv::Kv::synced) has held, or the node has given up on it.
    pub(super) is_synced: bool,
    /// The start of the node, if it had other members before.
    restarted: Option<Instant>,
    /// Since when the node awaits no member.
    informed: Option<Instant>,
    next_search: Option<Instant>,
}

impl Startup {
    pub(super) fn new(core: &NodeCore, now: Instant) -> Self {
        let restarted = (core.status(now).members_awaited.count > 0).then_some(now);
        let phase = Knowledge::Fetching;
        Self { phase, is_synced: false, restarted, informed: None, next_search: None }
    }

    /// Follows the node after an input. It has no timer, because each protocol period is an input.
    #[inline]
    pub(super) fn follow(&mut self, core: &mut NodeCore, now: fn() -> Instant) {
        let is_overdue = |start| now() >= start + JOIN_TIME;
        if self.phase != Knowledge::Complete
            && (core.is_ready() || self.restarted.is_some_and(is_overdue))
        {
            self.advance(core, now());
        }
    }

    fn advance(&mut self, core: &mut NodeCore, now: Instant) {
        let progress = core.with_extension(now, |kv: &mut Replicator, _| {
            (kv.is_synced(), kv.has_fetched_from_peer(), kv.copies().clone())
        });
        // A node without keys and values never learns those of the others.
        let Some((is_synced, has_fetched, copies)) = progress else { return };
        if core.members().awaits_members() {
            self.is_synced |= is_synced && core.is_ready();
            if is_synced || has_fetched {
                self.phase = Knowledge::Awaiting;
            }
            return;
        }
        let informed_for = now - *self.informed.get_or_insert(now);
        if !is_synced && informed_for < MAX_FETCH_TIME {
            return;
        }
        self.is_synced = true;
        if self.next_search.is_some_and(|due| now < due) {
            return;
        }
        // In a large cluster, some member is always new or suspected.
        let may_wait = informed_for < core.protocol().tolerated_pause() + PUBLISH_TIME;
        if self.restarted.is_some() && may_wait && self.expects_keys(core.members(), &copies) {
            (self.phase, self.next_search) = (Knowledge::Awaiting, Some(now + SEARCH_PAUSE));
        } else {
            self.phase = Knowledge::Complete;
        }
    }

    /// Returns true if a live member may have keys, although no peer has sent any. That happens
    /// when several members restart: peers lose their copies, and owners their keys.
    fn expects_keys(&self, members: &Members, copies: &Copies) -> bool {
        let own = members.views().local();
        let others = || members.views().live().filter(|it| it.name() != own.name());
        let start = |member: &MemberView| member.incarnation() >> u32::BITS;
        let is_restarting = |it: &MemberView| {
            it.state() == MemberState::Suspect || start(it) + JOINT_START >= start(own)
        };
        let is_unsettled =
            |it: &MemberView| it.state() == MemberState::Suspect || it.age() < PUBLISH_TIME;
        (self.phase == Knowledge::Awaiting || others().any(is_restarting))
            && others().any(|it| copies.of(it.name()).is_none() && is_unsettled(it))
    }

    pub(super) fn knowledge(&self, core: &NodeCore) -> Knowledge {
        match self.phase {
            Knowledge::Complete if core.members().is_isolated() => Knowledge::Isolated,
            phase => phase,
        }
    }
}
