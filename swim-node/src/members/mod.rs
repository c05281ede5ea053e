//! An immutable snapshot of the members.

mod coordination;
mod doubts;
pub(crate) mod failed;
pub(crate) mod hosts;
mod leader;
pub(crate) mod lease;
pub(crate) mod member_info;
pub(crate) mod member_view;
pub(crate) mod presence;
mod records;
pub(crate) mod selection;
#[cfg(feature = "serde")]
mod serialization;
mod shared_array;
pub(crate) mod views;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use crate::api::diagnostics::impairment::Impairment;
use crate::members::lease::Lease;
use crate::members::member_info::MemberInfo;
use crate::members::member_view::MemberView;
use failed::FailedList;
pub(super) use leader::OwnIsolation;
use records::Records;
use selection::Part;
use views::MemberViews;

/// The index of the local member.
pub(super) const LOCAL: MemberIdx = MemberIdx(0);

/// An immutable snapshot of all members. [`live`](Self::live) returns those that are in the cluster
/// now. Dead members and those that left stay in the snapshot until they are reaped.
/// [`failed`](Self::failed) lists dead members for longer.
///
/// Snapshots share unchanged data. Taking or cloning a snapshot is O(1). Each changed member adds
/// O(log n) to the next snapshot. Holding a snapshot never blocks the node.
///
/// A [`MemberInfo`] is made when a caller first gets it, and stays until the member changes. With
/// metadata, it takes more memory than all else that a node has of that member. In a large cluster,
/// read [`views`](Self::views) instead. [`filter`](Self::filter), `Debug` and serialization make
/// the `MemberInfo` of every member.
///
/// # Divide work
///
/// A service can place keys on members, run some work on one member only, and stop when it is cut
/// off. The results are hints, no consensus: [`coordination`](swim_core::coordination) says when
/// members disagree.
///
/// ```
/// # fn example(members: swim_node::Members) {
/// use std::time::Duration;
///
/// /// Size of the complete cluster.
/// const EXPECTED: usize = 3;
/// /// Time for which a member must be live before it leads.
/// const STABLE_FOR: Duration = Duration::from_secs(10);
///
/// if members.has_quorum(EXPECTED) {
///     println!("user-42 is on {:?}", members.ring().owner("user-42"));
/// }
/// if members.is_leader(STABLE_FOR, EXPECTED) {
///     println!("this member runs the backup");
/// }
/// # }
/// ```
#[derive(Clone)]
pub struct Members {
    records: Records,
    failed: FailedList,
    awaits_members: bool,
    local: Arc<str>,
    counts: [usize; STATES.len()],
    /// When a member has last begun or ceased to be live.
    last_turnover: Option<Instant>,
    /// Whether this node receives nothing from other members.
    is_isolated: bool,
    own_isolation: Option<OwnIsolation>,
    /// When this node has last refuted a suspicion or its death.
    refuted: Option<Instant>,
    /// Rises when a member's standby begins or ends, which causes no event.
    standby_changes: u64,
    /// `None` instead of an empty map.
    impairments: Option<Arc<BTreeMap<String, Impairment>>>,
    /// Whether this node has stopped.
    has_stopped: bool,
    /// This node's own record, if a filter has removed it.
    filtered_local: Option<Arc<MemberView>>,
    /// `None` if the snapshot belongs to no running node.
    lease: Option<Lease>,
}

const STATES: [MemberState; 4] =
    [MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left];

/// Returns the index of a state in [`STATES`].
fn index(state: MemberState) -> usize {
    STATES.iter().position(|&listed| listed == state).unwrap_or_default()
}

impl Members {
    /// Creates a single-node cluster.
    pub(crate) fn single_node(local: MemberView) -> Self {
        let mut members = Self {
            records: Records::new(),
            failed: FailedList::default(),
            awaits_members: false,
            local: Arc::clone(&local.name),
            counts: [0; STATES.len()],
            last_turnover: None,
            is_isolated: false,
            own_isolation: None,
            refuted: None,
            standby_changes: 0,
            impairments: None,
            has_stopped: false,
            filtered_local: None,
            lease: None,
        };
        members.put(local);
        members
    }

    /// Creates a snapshot for the unit tests of your code. The first member is the local one.
    ///
    /// ```
    /// use std::time::Duration;
    /// use swim_node::{MemberInfo, Members};
    ///
    /// let returned = MemberInfo::for_tests("a").with_live_for(Duration::from_secs(2));
    /// let [b, c] = ["b", "c"].map(MemberInfo::for_tests);
    /// let members = Members::for_tests([b, returned, c]);
    /// assert!(members.is_leader(Duration::from_secs(10), 3));
    /// ```
    ///
    /// # Panics
    /// There is no member.
    pub fn for_tests(members: impl IntoIterator<Item = MemberInfo>) -> Self {
        let mut members = members.into_iter().map(MemberView::from);
        let mut snapshot = Self::single_node(members.next().expect("the local member"));
        members.for_each(|member| snapshot.put(member));
        snapshot
    }

    /// Returns the members that `keep` accepts, for example those of one role. The ring, the leader
    /// and the quorum of the result are those of these members. O(n log n).
    ///
    /// ```
    /// # fn example(members: swim_node::Members) {
    /// let databases = members.filter(|member| member.has_metadata("role", "db"));
    /// println!("user-42 is on {:?}", databases.ring().owner("user-42"));
    /// # }
    /// ```
    #[must_use]
    pub fn filter(&self, mut keep: impl FnMut(&MemberInfo) -> bool) -> Self {
        let mut kept = self.select(|it| if keep(it.info()) { Part::Work } else { Part::None });
        for member in self.failed.iter().filter(|member| !keep(member.info())) {
            kept.failed.remove(&member.name);
        }
        kept
    }

    /// Returns true if this node has received nothing for a while, although it had other members.
    /// It cannot know then whether they have failed, or its own network. A node is also isolated
    /// while it can send, but nobody reaches its port.
    pub fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Returns true while a node with stored state does not know what has become of its former
    /// members. A member that the snapshot lacks may then only be late.
    ///
    /// This ends when the node has joined, and each of them is back or known to have left. Otherwise
    /// it ends when the node has been in touch with any member for the tolerated pause, but not in
    /// its first ten seconds. A seed that reaches nobody waits for five minutes, or a longer pause.
    /// The wait of a node that has not joined has no end.
    pub fn awaits_members(&self) -> bool {
        self.awaits_members
    }

    /// Returns why a member's host is a poor target for requests from this node. No member has an
    /// impairment while most of them look bad, because this node is then the likely cause.
    pub fn impairment(&self, name: &str) -> Option<Impairment> {
        self.impairments.as_ref()?.get(name).copied()
    }

    /// Returns the members that have an [`impairment`](Self::impairment).
    pub fn impaired(&self) -> impl Iterator<Item = &str> {
        self.impairments.iter().flat_map(|all| all.keys()).map(String::as_str)
    }

    /// Returns true if any member has an [`impairment`](Self::impairment). O(1).
    pub fn has_impairments(&self) -> bool {
        self.impairments.is_some()
    }

    /// Returns the members as they are stored. Unlike the methods that return a [`MemberInfo`],
    /// this copies nothing.
    ///
    /// ```
    /// # fn example(members: swim_node::Members) {
    /// for member in members.views().live().filter(|it| it.has_metadata("role", "db")) {
    ///     println!("{} is in the zone {:?}", member.name(), member.metadata_value("zone"));
    /// }
    /// # }
    /// ```
    pub fn views(&self) -> MemberViews<'_> {
        MemberViews(self)
    }

    /// Returns the members that are in the cluster now, this node included: alive and suspected
    /// ones, sorted by name. O(n log n) altogether.
    pub fn live(&self) -> impl Iterator<Item = &MemberInfo> {
        self.views().live().map(MemberView::info)
    }

    /// Returns the first member from a random index on, or else this node. That is not uniform.
    pub(crate) fn sample(&self, random: u64) -> &MemberView {
        let end = self.records.next_index().0;
        let first = (random % u64::from(end.max(1))) as u32;
        (first..end).find_map(|at| self.at(MemberIdx(at))).unwrap_or_else(|| self.views().local())
    }

    /// Returns the number of members in [`live`](Self::live). O(1).
    pub fn live_count(&self) -> usize {
        self.count(MemberState::Alive) + self.count(MemberState::Suspect)
    }

    /// Returns all members, dead ones and those that left included, sorted by name. O(n log n)
    /// altogether.
    pub fn iter(&self) -> impl Iterator<Item = &MemberInfo> {
        self.views().iter().map(MemberView::info)
    }

    /// Returns the member of that name. O(log n).
    pub fn get(&self, name: &str) -> Option<&MemberInfo> {
        self.views().get(name).map(MemberView::info)
    }

    /// Returns the members that died and were reaped, sorted by name. They are no longer in the
    /// member table, so [`iter`](Self::iter), [`get`](Self::get) and [`len`](Self::len) omit them.
    /// A member stays in this list until it returns, leaves or is removed, at most for
    /// the [retention](crate::Config::failed_retention). The list holds the
    /// latest 1,024.
    pub fn failed(&self) -> impl Iterator<Item = &MemberInfo> {
        self.views().failed().map(MemberView::info)
    }

    /// Returns the member of that name from [`failed`](Self::failed). O(log n).
    pub fn get_failed(&self, name: &str) -> Option<&MemberInfo> {
        self.views().get_failed(name).map(MemberView::info)
    }

    /// Returns the number of members in [`failed`](Self::failed). O(1).
    pub fn failed_count(&self) -> usize {
        self.failed.len()
    }

    /// Returns the number of all members, dead ones and those that left included. O(1).
    /// [`live_count`](Self::live_count) is the size of the cluster.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns true if a [`filter`](Self::filter) has left no member.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of members in `state`. Dead members in [`failed`](Self::failed) do not
    /// count. O(1).
    pub fn count(&self, state: MemberState) -> usize {
        self.counts[index(state)]
    }

    /// Returns this node's own record, also after a [`filter`](Self::filter). O(log n).
    pub fn local(&self) -> &MemberInfo {
        self.views().local().info()
    }

    /// Returns a number that differs between two snapshots if a standby has begun or ended.
    #[doc(hidden)]
    pub fn standby_changes(&self) -> u64 {
        self.standby_changes
    }

    pub(super) fn set_own_isolation(&mut self, own_isolation: Option<OwnIsolation>) {
        self.own_isolation = own_isolation;
    }

    pub(super) fn set_isolated(&mut self, is_isolated: bool) {
        self.is_isolated = is_isolated;
    }

    pub(super) fn set_unlisted(&mut self, failed: FailedList, awaits_members: bool) {
        self.failed = failed;
        self.awaits_members = awaits_members;
    }

    /// Replaces the impairments. Returns whether they have changed.
    pub(super) fn set_impairments(&mut self, impairments: BTreeMap<String, Impairment>) -> bool {
        let impairments = (!impairments.is_empty()).then(|| Arc::new(impairments));
        let has_changed = impairments != self.impairments;
        self.impairments = impairments;
        has_changed
    }

    /// Notes that this node has stopped.
    pub(crate) fn stop(&mut self) {
        self.has_stopped = true;
    }

    pub(super) fn set_lease(&mut self, lease: Lease) {
        self.lease = Some(lease);
    }

    /// Lets earlier clones of this snapshot lose their claim to the lead. Call it after a change.
    pub(super) fn renew(&mut self, now: Instant) {
        if let Some(lease) = &mut self.lease {
            lease.renew(now);
        }
    }

    pub(super) fn index_of(&self, name: &str) -> Option<MemberIdx> {
        self.records.index_of(name)
    }

    /// Returns the member with this index in the protocol.
    pub(super) fn at(&self, at: MemberIdx) -> Option<&MemberView> {
        self.records.get(at)
    }

    /// Adds or replaces a member of a snapshot that follows no protocol.
    fn put(&mut self, member: MemberView) {
        let at = self.index_of(&member.name).unwrap_or(self.records.next_index());
        self.remove(at);
        self.insert(at, member);
    }

    /// Adds a member. No other one may have its index or its name.
    pub(super) fn insert(&mut self, at: MemberIdx, member: MemberView) {
        self.counts[index(member.state)] += 1;
        self.last_turnover = self.last_turnover.max(member.presence.live_since());
        self.records.insert(at, member);
        debug_assert_eq!(self.counts.iter().sum::<usize>(), self.len());
    }

    /// Changes anything of a member but its name, and updates the counts. Returns `None` if the
    /// index has no member of this name.
    pub(super) fn change<R>(
        &mut self,
        at: MemberIdx,
        name: &str,
        change: impl FnOnce(&mut MemberView) -> R,
    ) -> Option<R> {
        let member = self.records.get_mut(at).filter(|member| member.name() == name)?;
        self.counts[index(member.state)] -= 1;
        let was_standby = member.is_standby();
        let result = change(member);
        self.standby_changes += u64::from(member.is_standby() != was_standby);
        self.counts[index(member.state)] += 1;
        self.last_turnover = self.last_turnover.max(member.presence.live_since());
        Some(result)
    }

    pub(super) fn remove(&mut self, at: MemberIdx) {
        if let Some(member) = self.records.get(at) {
            self.counts[index(member.state)] -= 1;
            self.records.remove(at);
        }
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a> IntoIterator for &'a Members {
    type Item = &'a MemberInfo;
    type IntoIter = Box<dyn Iterator<Item = &'a MemberInfo> + 'a>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, state: MemberState) -> MemberView {
        MemberInfo { state, ..MemberInfo::for_tests(name) }.into()
    }

    #[test]
    fn counts_follow_every_change() {
        let mut members = Members::single_node(member("b", MemberState::Alive));
        members.put(member("a", MemberState::Alive));
        members.put(member("a", MemberState::Suspect));
        assert_eq!(members.count(MemberState::Alive), 1);
        assert_eq!(members.count(MemberState::Suspect), 1);
        assert_eq!(members.get("a").map(|listed| listed.state), Some(MemberState::Suspect));
        members.put(member("c", MemberState::Dead));
        let live: Vec<&str> = members.live().map(|member| member.name.as_str()).collect();
        assert_eq!((live, members.live_count(), members.len()), (vec!["a", "b"], 2, 3));
        members.change(MemberIdx(2), "c", |member| member.state = MemberState::Suspect);
        assert_eq!([MemberState::Suspect, MemberState::Dead].map(|it| members.count(it)), [2, 0]);
        [2, 1, 1].into_iter().for_each(|at| members.remove(MemberIdx(at)));
        assert_eq!(members.count(MemberState::Suspect), 0);
        assert_eq!(members.len(), 1);
    }

    #[test]
    fn snapshot_does_not_change() {
        let mut members = Members::single_node(member("b", MemberState::Alive));
        let before = members.clone();
        members.put(member("a", MemberState::Alive));
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
        members.change(LOCAL, "b", |member| member.incarnation = 7);
        assert_eq!((before.len(), before.local().incarnation), (1, 0));
    }
}
