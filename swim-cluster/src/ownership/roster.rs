//! Decides from the announced calls which members work, and which count for the quorum.
//!
//! The result is a snapshot in which only the former are out of standby. So its ring, its leader
//! and its quorum are those of the group.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swim_core::MemberState;
use swim_node::internal::Part;
use swim_node::{MemberView, Members};
use tokio::sync::watch;

use super::filtered::FilteredMembers;
use super::group::Group;
use super::log::Outsiders;
use crate::context::NodeContext;
use crate::context::group_calls::{Call, Kind};
use crate::node::Node;
use crate::util::lock;

/// Time for which a suspect counts for the quorum. The other side of a partition needs the
/// tolerated pause for its verdicts, so a minority stops before its work is taken over.
const SUSPECT_GRACE: Duration = Duration::from_secs(1);

/// Follows the members of a group. It does not keep the node running.
#[derive(Clone)]
pub(super) struct Roster {
    pub(super) group: Group,
    call: Call,
    source: FilteredMembers,
    ready: watch::Receiver<bool>,
    node: Arc<NodeContext>,
    /// Whether the next refresh must count, even if the members are the same.
    is_outdated: bool,
    /// Whether this node counts only for the quorum, whatever its record says.
    is_withheld: bool,
    members: Members,
    pub(super) size: usize,
    pub(super) has_joined: bool,
    pub(super) tally: Tally,
}

/// The results of one walk over the members.
#[derive(Clone, Default)]
pub(super) struct Tally {
    /// The live members that may not receive from this node.
    doubted: Vec<MemberView>,
    /// The serving members that claim the lead, by name.
    claimants: Vec<MemberView>,
    /// The number of serving members for each count of shards.
    votes: BTreeMap<u32, usize>,
    /// The number of callers that are live and out of standby.
    pub(super) serving: usize,
    /// Whether a live member lets others start their shards.
    pub(super) has_started: bool,
    /// Whether the other members can see that this node makes the call.
    pub(super) has_own_call: bool,
    /// Whether a member with this node's present record would give it work.
    pub(super) has_own_offer: bool,
}

impl Roster {
    /// Call [`refresh`](Self::refresh) before the first use.
    pub(super) fn new(node: &Node, group: Group, call: Call) -> Self {
        let source = FilteredMembers::new(node.outputs.members.clone(), group.filter.clone());
        Self {
            group,
            call,
            members: source.all().clone(),
            source,
            ready: node.outputs.ready.clone(),
            node: Arc::clone(&node.context),
            is_outdated: true,
            is_withheld: false,
            size: 0,
            has_joined: false,
            tally: Tally::default(),
        }
    }

    /// Returns the members of the group at the last refresh.
    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// Returns the members of the whole cluster at the last refresh.
    pub(super) fn cluster(&self) -> &Members {
        self.source.all()
    }

    /// Replaces the filter of the group.
    pub(super) fn set_source(&mut self, source: FilteredMembers) {
        self.source = source;
        self.outdate();
    }

    pub(super) fn outdate(&mut self) {
        self.is_outdated = true;
    }

    /// Sets whether this node gets no work, also in the present snapshot. Returns true if that is new.
    pub(super) fn set_withheld(&mut self, is_withheld: bool) -> bool {
        let has_changed = std::mem::replace(&mut self.is_withheld, is_withheld) != is_withheld;
        if has_changed {
            self.select();
        }
        has_changed
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.node.stop_cause.get().is_some() || self.ready.has_changed().is_err()
    }

    /// Reads the latest snapshot. Returns true if the members may have changed.
    pub(super) fn refresh(&mut self) -> bool {
        // Read before the members, which the node publishes first.
        self.has_joined = self.has_joined || *self.ready.borrow();
        self.size = *self.group.size.borrow();
        let has_changed = self.source.refresh() | std::mem::take(&mut self.is_outdated);
        if has_changed {
            self.select();
        }
        has_changed
    }

    fn select(&mut self) {
        // The record of this node shows its calls only a moment later.
        let own = lock(&self.node.group_calls).announced();
        let (all, call) = (self.source.kept(), self.call);
        let (mut tally, mut calls) = (Tally::default(), Vec::new());
        self.members = all.select(|member| {
            let is_local = member.name() == self.node.name;
            calls.clear();
            match Call::all_of(member) {
                Some(_) if is_local => calls.extend(&own),
                Some(announced) => calls.extend(announced),
                // A member that can announce nothing may make any call of 0.12.0.
                None => calls.push(Call { name: None, ..call }),
            }
            let part = part_of(member, &calls, call);
            if part != Part::None && member.state().is_live() {
                tally.doubted.extend(all.doubted_for(member).map(|_| member.clone()));
                calls.retain(|it| it.has_group_of(call));
                // An isolated node may keep the others as suspects for good.
                tally.add(member, &calls, call, is_local || !all.is_isolated());
            }
            if !is_local || part != Part::Work {
                return part;
            }
            let is_in_record =
                Call::all_of(member).is_none_or(|mut calls| calls.any(|it| it.has_entry_of(call)));
            tally.has_own_offer = is_in_record && !member.is_standby();
            if self.is_withheld { Part::Quorum } else { Part::Work }
        });
        for other in own.iter().filter(|it| are_two_sets(**it, call)) {
            tally.votes.remove(&other.count);
        }
        tally.votes.entry(call.count).or_default();
        tally.has_own_call = match all.views().local().calls() {
            Some(_) => own.iter().any(|it| it.has_entry_of(call)),
            None => call.name.is_none(),
        };
        self.tally = tally;
    }

    /// Returns the number of members that count for the quorum now.
    pub(super) fn answering(&self) -> usize {
        let is_silent = |it: &&MemberView| self.members.doubted_for(it) >= Some(SUSPECT_GRACE);
        let silent = self.tally.doubted.iter().filter(is_silent).count();
        self.members.side().live.min(self.members.live_count() - silent)
    }

    /// Returns the live members of the cluster that are not in the group.
    pub(super) fn outsiders(&self) -> Outsiders {
        let (all, kept, group) = (self.source.all(), self.source.kept(), &self.members);
        let has_local = |it: &Members| it.views().get(&self.node.name).is_some();
        let others = |it: &Members| it.live_count().saturating_sub(has_local(it).into());
        Outsiders {
            is_observer: self.group.is_observer && !has_local(group),
            is_rejected: !has_local(kept),
            rejected: others(all).saturating_sub(others(kept)),
            without_call: others(kept).saturating_sub(others(group)),
        }
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.has_joined
            && self.members.has_quorum(self.size)
            && (!self.needs_doubted() || self.answering() > self.size / 2)
    }

    /// Returns true if the live members are a majority only with the doubted ones. The quorum can
    /// then change with time alone.
    pub(super) fn needs_doubted(&self) -> bool {
        let (most, doubted) = (self.members.live_count(), &self.tally.doubted);
        let still_doubted =
            || doubted.iter().filter(|it| self.members.doubted_for(it).is_some()).count();
        self.members.has_quorum(self.size)
            && most - doubted.len() <= self.size / 2
            && most - still_doubted() <= self.size / 2
    }

    /// Returns another count of shards if more members serve that one, or as many and it is lower.
    pub(super) fn other_count(&self) -> Option<u32> {
        let votes = self.tally.votes.iter();
        let (&count, _) = votes.max_by_key(|&(count, votes)| (votes, Reverse(count)))?;
        (count != self.call.count).then_some(count)
    }

    /// Returns the member that runs the job. It is this node only if that may act on it.
    /// `has_led` says whether it has led without a break until now.
    pub(super) fn leader(&self, has_led: bool) -> Option<&str> {
        if !self.has_quorum() {
            return None;
        }
        let (members, stable_for) = (&self.members, self.group.stable_for);
        let first = || members.leader(stable_for).map(|it| &*it.name);
        match self.claimant().or_else(|| has_led.then(first).flatten()) {
            // A lead ends with the quorum, so it needs neither a successor's waits nor the history.
            // That lacks each member that has restarted, and has not made its call again.
            Some(name) if name == self.node.name => members.valid_for().map(|_| name),
            Some(name) => Some(name),
            // Another member of a named group leads only once it claims that.
            None => leader_by_name(members, stable_for, self.size)
                .filter(|name| self.call.name.is_none() || *name == self.node.name),
        }
    }

    /// A member that returns from the dead may still have its claim. So a stable claimant comes
    /// first, and this node is the last among the others.
    fn claimant(&self) -> Option<&str> {
        let claimants = || self.tally.claimants.iter();
        let stable = claimants().find(|it| it.live_for() >= self.group.stable_for);
        let other = || claimants().find(|it| it.name() != self.node.name);
        stable.or_else(other).or_else(|| claimants().next()).map(MemberView::name)
    }
}

impl Tally {
    /// Adds a live member of the group, with its calls for that group.
    fn add(&mut self, member: &MemberView, calls: &[Call], own: Call, is_reached: bool) {
        let is_active = calls.iter().any(|it| it.is_active);
        self.has_started |= is_active;
        if calls.is_empty() || member.is_standby() {
            return;
        }
        self.serving += 1;
        if is_reached && is_active && own.kind == Kind::Lead {
            self.claimants.push(member.clone());
        }
        let has_own_count = calls.iter().any(|it| it.count == own.count);
        for call in calls {
            if is_reached && !(has_own_count && are_two_sets(*call, own)) {
                *self.votes.entry(call.count).or_default() += 1;
            }
        }
    }
}

/// Returns true if a member with both calls has two independent sets of shards. Without names, only
/// their counts distinguish them.
fn are_two_sets(one: Call, other: Call) -> bool {
    one.name.is_none() && one.has_group_of(other) && one.count != other.count
}

/// Returns what a member with these calls counts for in the group of `own`.
fn part_of(member: &MemberView, calls: &[Call], own: Call) -> Part {
    let mut in_group = calls.iter().filter(|it| it.has_group_of(own)).peekable();
    if in_group.peek().is_some() {
        return if in_group.any(|it| it.count == own.count) { Part::Work } else { Part::Quorum };
    }
    // While a group gets a name, its former members must not keep up the old quorum.
    let abstains = calls.iter().any(|it| it.kind == Kind::Observe || it.kind == own.kind);
    let is_witness = own.name.is_none() && member.is_standby() && !abstains;
    // A member may drop its call before it leaves, and the quorum of a leader has a history.
    if is_witness || member.state() == MemberState::Left { Part::Quorum } else { Part::None }
}

/// Returns the [leader](Members::leader), unless this node can see that it does not lead.
pub(super) fn leader_by_name(members: &Members, stable_for: Duration, size: usize) -> Option<&str> {
    let leader = &*members.leader(stable_for)?.name;
    let leads = if leader == members.views().local().name() {
        members.is_leader(stable_for, size)
    } else {
        members.has_quorum(size)
    };
    leads.then_some(leader)
}
