//! Decides whether this node may act on its view of a group.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use swim_core::MemberState;
use swim_node::{MemberView, Members};
use tokio::sync::watch;
use tokio::time::Instant;

use super::announcement::Announcement;
use super::group::Group;
use super::guard::CHECK_INTERVAL;
use super::log::{GroupLog, Lack, Outsiders};
use super::offer::Offer;
use super::owner::Lost;
use super::roster::Roster;
use crate::context::NodeContext;
use crate::context::group_calls::{Call, Kind};
use crate::context::tasks::wait_for_change;
use crate::diagnostics::groups::CallStatus;
use crate::error::Stopped;
use crate::node::Node;
use crate::util::lock;

/// Time beyond `stable_for` after which no wait for the lead can end any more.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// Time between two checks that can have no other result.
const IDLE_INTERVAL: Duration = Duration::from_secs(3_600);

/// One call of this node, and its group. It does not keep the node running.
pub(super) struct GroupView {
    roster: Roster,
    call: Call,
    /// `None` once the call has ended.
    announcement: Option<Announcement>,
    offer: Offer,
    pub(super) status: Arc<CallStatus>,
    log: GroupLog,
    /// Whether the shards have started. Before that, the first member would get all of them.
    has_started: bool,
    /// This node's own record at the last check.
    local: MemberView,
    /// When the members have last changed, or this node was absent.
    unsettled: Instant,
}

impl GroupView {
    pub(super) fn new(node: &Node, group: Group, shards: Option<u32>) -> Self {
        let (call, label) = match shards {
            Some(count) => (group.call(Kind::Shards, count), "shards"),
            None => (group.call(Kind::Lead, 0), "lead"),
        };
        let status = Arc::new(CallStatus::new(group.name.clone(), shards));
        let announced = if group.is_observer { Call::OBSERVE } else { call };
        let announcement = Some(Announcement::new(node, announced, Some(Arc::clone(&status))));
        let log = GroupLog::new(Arc::clone(&node.context), label, group.name.clone());
        let roster = Roster::new(node, group, call);
        let local = roster.cluster().views().local().clone();
        if local.calls().is_none() && call.name.is_none() {
            log.warn_of_unannounced_calls();
        }
        // Unnamed calls cannot be told apart, and may be meant for different work.
        if announced.name.is_some() && lock(&node.context.group_calls).count_equal(announced) > 1 {
            log.warn_of_equal_call();
        }
        let (has_started, unsettled, offer) = (shards.is_none(), Instant::now(), Offer::None);
        Self { roster, call, announcement, offer, status, log, has_started, local, unsettled }
    }

    /// Returns the members of the group at the last check.
    pub(super) fn members(&self) -> &Members {
        self.roster.members()
    }

    /// Returns the members of the whole cluster at the last check.
    pub(super) fn cluster(&self) -> &Members {
        self.roster.cluster()
    }

    /// Returns false if the call must own nothing, although another one of this node may.
    pub(super) fn takes_work(&self) -> bool {
        self.announcement.is_some() && !self.roster.group.is_observer
    }

    /// Passes the work on. The view goes on to follow the group.
    pub(super) fn end_call(&mut self) {
        self.announcement = None;
        self.roster.set_withheld(false);
        self.roster.outdate();
    }

    /// Reads the latest snapshot. Returns whether it may differ from the last one, or else why this
    /// node must own nothing now. O(1) while nothing changes and most members are alive.
    pub(super) fn check(&mut self) -> Result<bool, Lost> {
        let has_changed = self.refresh();
        // Read before the cause of a stop, because a stop also ends the validity.
        let is_outdated = self.members().valid_for().is_none();
        if self.roster.has_stopped() {
            return Err(Lost::Stopped);
        }
        if has_changed || is_outdated {
            self.unsettled = Instant::now();
        }
        // Members outside the group may have taken this node for dead. If the group has too, a
        // claim ends with the quorum, or gives way to that of the successor.
        let has_claims = self.call.kind == Kind::Lead && self.call.name.is_some();
        if (has_changed && self.note_step_back() && !has_claims) || is_outdated {
            self.status.has_quorum.store(false, Relaxed);
            return Err(Lost::Absent);
        }
        let has_quorum = self.roster.has_quorum();
        self.status.has_quorum.store(has_quorum, Relaxed);
        if has_quorum && self.call.kind == Kind::Shards {
            self.start_shards();
        }
        // A node that has left counts neither itself nor the work that it has passed on.
        if self.local.state().is_live() && self.announcement.is_some() {
            self.log.note_lack(self.lack(has_quorum));
        }
        if !has_quorum || !self.has_started {
            return Err(Lost::NoQuorum);
        }
        self.roster.other_count().map_or(Ok(has_changed), |count| Err(Lost::OtherCount(count)))
    }

    /// Refreshes the roster, in which this node works only once a quorum has received its offer.
    /// Returns true if the members may have changed.
    fn refresh(&mut self) -> bool {
        let has_changed = self.roster.refresh();
        // An observer follows any other call of this node.
        let Some(announcement) = self.announcement.as_ref().filter(|_| self.takes_work()) else {
            return has_changed;
        };
        self.offer.update(&self.roster, announcement);
        self.roster.set_withheld(self.offer != Offer::Received) || has_changed
    }

    /// Returns true while the offer waits for acks, and its probes are repeated.
    fn is_probing(&self) -> bool {
        matches!(self.offer, Offer::Pending { .. }) && self.takes_work() && self.roster.has_quorum()
    }

    /// Checks the group, and returns true if this node leads it. In a named group, it then claims
    /// the lead.
    pub(super) fn check_lead(&mut self) -> bool {
        let has_led = self.status.held.load(Relaxed) > 0;
        let leader = self.check().ok().and_then(|_| self.roster.leader(has_led));
        if !self.roster.has_stopped() {
            self.log.note_leader(leader);
        }
        let is_leader = leader == Some(self.local.name()) && self.takes_work();
        self.status.held.store(is_leader.into(), Relaxed);
        self.set_active(is_leader && self.call.name.is_some());
        is_leader
    }

    /// The members give up shards for a newcomer, so it must start if they have. They announce
    /// that only once it cannot see a majority out of standby, which spares most groups an update.
    fn start_shards(&mut self) {
        let has_serving_majority = self.roster.tally.serving > self.roster.size / 2;
        self.has_started |= has_serving_majority || self.roster.tally.has_started;
        if self.has_started && !has_serving_majority && self.takes_work() {
            self.set_active(true);
        }
    }

    fn set_active(&mut self, is_active: bool) {
        if self.announcement.as_mut().is_some_and(|it| it.set_active(is_active)) {
            self.roster.outdate();
        }
    }

    fn lack(&self, has_quorum: bool) -> Option<Lack> {
        let Roster { size, has_joined, ref tally, .. } = self.roster;
        let live = self.members().side().live;
        if self.takes_work() && !tally.has_own_call {
            Some(Lack::Room)
        } else if !has_joined {
            Some(Lack::Join)
        } else if !has_quorum {
            // Other members are the likely cause only if no failure explains the lack.
            let known = self.members().live_count() + self.members().count(MemberState::Dead);
            let outsiders =
                if known <= size / 2 { self.roster.outsiders() } else { Outsiders::default() };
            Some(Lack::Quorum { live: self.roster.answering(), size, outsiders })
        } else if !self.has_started {
            Some(Lack::ServingMajority { serving: tally.serving, size })
        } else if tally.serving == 0 {
            Some(Lack::ServingMember)
        } else if let Some(other) = self.roster.other_count() {
            Some(Lack::EqualCount { own: self.call.count, other })
        } else if size > 1 && live / 2 > size / 2 && self.takes_work() {
            // Two quorums fit. A quorum of the larger number would prevent that. But it would also
            // stop the group for good if its surplus members are killed, which looks the same.
            Some(Lack::LargerSize { live, size })
        } else {
            let has_none_to_spare = size >= 3 && live - 1 <= size / 2 && self.takes_work();
            has_none_to_spare.then_some(Lack::SpareMember { live, size })
        }
    }

    /// Returns the time for which the result of a check holds, unless the members change.
    pub(super) fn time_to_next_check(&self) -> Duration {
        if self.roster.needs_doubted() || self.is_probing() {
            return CHECK_INTERVAL;
        }
        self.members().valid_for().unwrap_or_default().max(CHECK_INTERVAL)
    }

    /// Like [`check_lead`](Self::check_lead), and also returns when the next check is due. The lead
    /// changes with time alone for `stable_for` after a change, and for a last survivor.
    pub(super) fn check_lead_until(&mut self) -> (bool, Duration) {
        // Read first, so that the last of the frequent checks comes after the end of each wait.
        let (now, needed_doubted) = (Instant::now(), self.roster.needs_doubted());
        let is_leader = self.check_lead();
        let group = &self.roster.group;
        let is_settled =
            now.duration_since(self.unsettled) > group.stable_for.saturating_add(SETTLING_TIME);
        let may_survive = self.members().is_isolated() && self.roster.has_quorum() && !is_leader;
        let wait = if !is_settled || needed_doubted || may_survive || self.is_probing() {
            CHECK_INTERVAL
        } else if is_leader || group.filter.is_some() || self.log.is_pending() {
            self.time_to_next_check()
        } else {
            IDLE_INTERVAL
        };
        (is_leader, wait)
    }

    /// Returns true if this node has learned since the last call that it was taken for dead. Its
    /// time of being live then starts again, while that of its earlier record goes on.
    fn note_step_back(&mut self) -> bool {
        let without_break = self.local.live_for();
        self.local = self.cluster().views().local().clone();
        self.local.state().is_live() && self.local.live_for() < without_break
    }
}

/// The inputs of a check, for a task that waits for their changes.
pub(super) struct Inputs {
    node: Arc<NodeContext>,
    members: watch::Receiver<Members>,
    ready: watch::Receiver<bool>,
    size: watch::Receiver<usize>,
}

impl Inputs {
    pub(super) fn new(node: &Node, group: &Group) -> Self {
        let (members, ready) = (node.outputs.members.clone(), node.outputs.ready.clone());
        Self { node: Arc::clone(&node.context), members, ready, size: group.size.subscribe() }
    }

    /// Waits until an input changes, at most for this time. It also fails once the group is
    /// dropped.
    pub(super) async fn changed(&mut self, at_most: Duration) -> Result<(), Stopped> {
        tokio::select! {
            biased;
            changed = self.ready.changed() => changed.map_err(|_| Stopped),
            changed = self.size.changed() => changed.map_err(|_| Stopped),
            changed = wait_for_change(&self.node, &mut self.members, at_most) => changed,
        }
    }
}
