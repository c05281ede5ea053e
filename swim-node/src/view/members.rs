//! An immutable snapshot of the members.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rpds::RedBlackTreeSetSync;
use swim_core::coordination::{self, Ring, RingMember, Side};
use swim_core::{Incarnation, Member, MemberState, has_restarted};

use crate::clock::{Moment, NodeClock};
use crate::stored::Place;

/// One member as this node saw it when the snapshot was taken.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberInfo {
    /// Name of the member.
    pub name: String,
    /// Address for datagrams and streams.
    pub address: SocketAddr,
    /// State of the member.
    pub state: MemberState,
    /// Incarnation that `state` refers to.
    pub incarnation: Incarnation,
    /// Metadata of the member.
    pub metadata: BTreeMap<String, String>,
    /// Time of the last change to this node's record of the member, by the system clock.
    pub last_update: SystemTime,
    /// `last_update` on the monotonic clock, compared to see whether the protocol's record has
    /// changed.
    changed: Moment,
    /// Since when this node has seen the member live without interruption.
    live_since: Instant,
}

/// Fields that differ between two versions of one member's record.
pub(crate) type Version = (Instant, Incarnation, MemberState);

/// Returns the version of the protocol's record.
pub(crate) fn version(member: &Member) -> Version {
    (member.last_update, member.incarnation, member.state)
}

/// Returns the metadata of a member, without the list of its extensions.
pub(crate) fn shown_metadata(member: &Member) -> impl Iterator<Item = (&String, &String)> {
    member.metadata.iter().filter(|(key, _)| *key != Member::EXTENSIONS)
}

impl MemberInfo {
    /// Converts a record. `time` is the system time now.
    pub(crate) fn new(member: &Member, clock: &NodeClock, time: SystemTime) -> Self {
        let ago = clock.now().saturating_duration_since(member.last_update);
        Self {
            name: member.id.0.clone(),
            address: member.address,
            state: member.state,
            incarnation: member.incarnation,
            metadata: shown_metadata(member)
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            last_update: time.checked_sub(ago).unwrap_or(time),
            changed: clock.moment(member.last_update),
            live_since: member.last_update,
        }
    }

    /// Converts a stored member that is dead.
    pub(crate) fn dead(name: &str, place: &Place, clock: &NodeClock) -> Self {
        let now = (clock.now(), clock.system_time());
        let died = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(place.since));
        // A clock that was set back since does not make the death lie in the future.
        let died = died.map_or(now.1, |died| died.min(now.1));
        let ago = now.1.duration_since(died).unwrap_or_default();
        let changed = now.0.checked_sub(ago).unwrap_or(now.0);
        Self {
            name: name.to_owned(),
            address: place.address,
            state: MemberState::Dead,
            incarnation: 0,
            metadata: BTreeMap::new(),
            last_update: died,
            changed: clock.moment(changed),
            live_since: changed,
        }
    }

    /// Takes over from the former version of the record since when the member has been live.
    pub(crate) fn continue_from(&mut self, former: &Self) {
        let is_interrupted = !former.state.is_live()
            || !self.state.is_live()
            || has_restarted(former.incarnation, self.incarnation);
        if !is_interrupted {
            self.live_since = former.live_since;
        }
    }

    /// Returns the time of the last change to the record on the monotonic clock.
    pub(crate) fn changed_at(&self) -> Instant {
        self.changed.at
    }

    /// Returns the time since the last change to the record. Adjustments of the system clock have
    /// no effect on it.
    pub fn age(&self) -> Duration {
        self.changed.age()
    }

    /// Returns how long this node has seen the member live without interruption; zero if it is not
    /// live. A death, a leave and a restart interrupt that, a refuted suspicion does not. For this
    /// node itself, it is the time since it started, or since it last received nothing for so long
    /// that others may have declared it dead.
    pub fn live_for(&self) -> Duration {
        if !self.state.is_live() {
            return Duration::ZERO;
        }
        self.changed.time_since(self.live_since)
    }

    /// Returns the version of the protocol's record that `self` was made from.
    pub(crate) fn version(&self) -> Version {
        (self.changed.at, self.incarnation, self.state)
    }

    /// Returns whether the protocol's record is the same as when `self` was made from it. In a name
    /// conflict, two records can have the same version.
    pub(crate) fn is_current(&self, member: &Member) -> bool {
        self.version() == version(member)
            && self.address == member.address
            && self.metadata.len() == shown_metadata(member).count()
            && self.metadata.iter().all(|(key, value)| member.metadata.get(key) == Some(value))
    }
}

/// An immutable snapshot of all members. [`live`](Self::live) returns those that are in the cluster
/// now. Dead members and those that left stay in the snapshot until they are reaped.
/// [`failed`](Self::failed) lists dead members for longer.
///
/// Snapshots share unchanged data. Taking or cloning a snapshot is O(1). Each changed member adds
/// O(log n) to the next snapshot. Holding a snapshot never blocks the node.
///
/// # Divide work
///
/// A service can place keys on members, run some work on one member only, and stop when it is cut
/// off. The results are hints, no consensus: [`coordination`] says when members disagree.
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
    by_name: RedBlackTreeSetSync<ByName>,
    /// Dead members that were reaped.
    failed: RedBlackTreeSetSync<ByName>,
    local: Arc<str>,
    counts: [usize; STATES.len()],
    /// Whether this node receives nothing from other members.
    is_isolated: bool,
}

/// A member, ordered by name. The tree looks members up by the name inside `MemberInfo`, so that
/// each name is stored once.
struct ByName(MemberInfo);

impl Borrow<str> for ByName {
    fn borrow(&self) -> &str {
        &self.0.name
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.name.cmp(&other.0.name)
    }
}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByName {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByName {}

const STATES: [MemberState; 4] =
    [MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left];

/// Returns the index of a state in [`STATES`].
fn index(state: MemberState) -> usize {
    STATES.iter().position(|&listed| listed == state).unwrap_or_default()
}

impl Members {
    /// Creates a single-node cluster.
    pub(crate) fn single_node(local: MemberInfo) -> Self {
        let mut members = Self {
            by_name: RedBlackTreeSetSync::new_sync(),
            failed: RedBlackTreeSetSync::new_sync(),
            local: local.name.as_str().into(),
            counts: [0; STATES.len()],
            is_isolated: false,
        };
        members.put(local);
        members
    }

    /// Returns the members that are in the cluster now, this node included: alive and suspected
    /// ones, sorted by name. O(n) altogether.
    pub fn live(&self) -> impl Iterator<Item = &MemberInfo> {
        self.iter().filter(|member| member.state.is_live())
    }

    /// Returns the other live members, from the one after this node around to the one before it.
    pub(crate) fn live_after_local(&self) -> impl Iterator<Item = &MemberInfo> {
        let local: &str = &self.local;
        let later = self.by_name.range::<str, _>((Bound::Excluded(local), Bound::Unbounded));
        let earlier = self.iter().take_while(move |member| member.name != local);
        later.map(|member| &member.0).chain(earlier).filter(|member| member.state.is_live())
    }

    /// Returns the number of members in [`live`](Self::live). O(1).
    pub fn live_count(&self) -> usize {
        self.count(MemberState::Alive) + self.count(MemberState::Suspect)
    }

    /// Returns all members, dead ones and those that left included, sorted by name. O(n)
    /// altogether.
    pub fn iter(&self) -> impl Iterator<Item = &MemberInfo> {
        self.by_name.iter().map(|member| &member.0)
    }

    /// Returns the member of that name. O(log n).
    pub fn get(&self, name: &str) -> Option<&MemberInfo> {
        self.by_name.get(name).map(|member| &member.0)
    }

    /// Returns the members that died and were reaped, sorted by name. They are no longer in the
    /// member table, so [`iter`](Self::iter), [`get`](Self::get) and [`len`](Self::len) omit them.
    /// A member stays in this list until it returns, leaves or is removed, at most for
    /// the [retention](crate::Config::failed_retention). The list holds the
    /// latest 1,024.
    pub fn failed(&self) -> impl Iterator<Item = &MemberInfo> {
        self.failed.iter().map(|member| &member.0)
    }

    /// Returns the member of that name from [`failed`](Self::failed). O(log n).
    pub fn get_failed(&self, name: &str) -> Option<&MemberInfo> {
        self.failed.get(name).map(|member| &member.0)
    }

    /// Returns the number of members in [`failed`](Self::failed). O(1).
    pub fn failed_count(&self) -> usize {
        self.failed.size()
    }

    /// Returns the number of all members, dead ones and those that left included. O(1).
    /// [`live_count`](Self::live_count) is the size of the cluster.
    pub fn len(&self) -> usize {
        self.by_name.size()
    }

    /// Returns false: a node is always a member of its own cluster.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns the number of members in `state`. Dead members in [`failed`](Self::failed) do not
    /// count. O(1).
    pub fn count(&self, state: MemberState) -> usize {
        self.counts[index(state)]
    }

    /// Returns this node's own record. O(log n).
    pub fn local(&self) -> &MemberInfo {
        // Added by `single_node`, and never removed by `remove`.
        self.get(&self.local).expect("an agent is a member of its own cluster")
    }

    /// Returns a ring that assigns keys to the [`live`](Self::live) members. Members set their
    /// metadata `weight` to a whole number up to 4,294,967,295, and `zone` to their rack or site.
    /// Any other weight counts as 1. With weight 0 a member gets no keys. O(n log n), so keep the
    /// ring until the members change.
    ///
    /// [`Ring`] says what you can rely on.
    pub fn ring(&self) -> Ring {
        let member =
            |it: &MemberInfo| RingMember::from_metadata(&it.name, |key| it.metadata.get(key));
        Ring::new(self.live().map(member))
    }

    /// Returns the live member with the lowest name among those that this node has seen live for
    /// `stable_for`. `None` if there is none, as after the start of this node. O(n).
    ///
    /// To decide whether this node leads, call [`is_leader`](Self::is_leader), which also checks
    /// the quorum.
    ///
    /// The result changes with time: call this regularly, each time on a new snapshot. No event
    /// reports that `stable_for` has passed.
    ///
    /// This is a hint: other members can name another leader, and each side of a partition has its
    /// own. See [`coordination::leader`].
    pub fn leader(&self, stable_for: Duration) -> Option<&MemberInfo> {
        self.get(coordination::leader(self.live_times(), stable_for)?)
    }

    /// Returns whether this node is the [`leader`](Self::leader), and more than half of `expected`
    /// members have been live for `stable_for`. O(n).
    ///
    /// During a partition, only the side with a quorum keeps a leader. But this is no lock: two
    /// members can return true until the smaller side has detected the partition. That took up to
    /// 17 s in simulated clusters of 100, and takes longer with
    /// [`Options::wan`](swim_core::Options::wan). It can also happen for about a second when the
    /// lead passes on. All members must use the same `stable_for` and `expected`. See
    /// [`coordination`].
    pub fn is_leader(&self, stable_for: Duration, expected: usize) -> bool {
        let is_first = self.leader(stable_for).is_some_and(|leader| leader.name == *self.local);
        let stable = self.live_times().filter(|(_, live_for)| *live_for >= stable_for).count();
        is_first && self.side_with(stable).has_quorum(expected)
    }

    /// Returns whether more than half of `expected` members are live on this node's side of a
    /// possible partition. `expected` is the size of the complete cluster: raise it before you add
    /// members. O(1).
    ///
    /// A side that was cut off returns true until it has detected that the others are gone. If
    /// packets are lost in one direction only, both sides can have a quorum as long as the fault
    /// lasts.
    pub fn has_quorum(&self, expected: usize) -> bool {
        self.side().has_quorum(expected)
    }

    /// Returns how many of the members seen last are live on this node's side of a possible
    /// partition. A member that died counts as seen as long as it is in [`iter`](Self::iter) or
    /// [`failed`](Self::failed). O(1).
    pub fn side(&self) -> Side {
        self.side_with(self.live_count())
    }

    /// Returns this side with this number of live members.
    fn side_with(&self, live: usize) -> Side {
        let known = self.live_count() + self.count(MemberState::Dead) + self.failed_count();
        // An isolated node cannot know whether the others are dead, and keeps them as suspects.
        Side { live: if self.is_isolated { live.min(1) } else { live }, known }
    }

    /// Returns the name of each live member, and how long this node has seen it live.
    fn live_times(&self) -> impl Iterator<Item = (&str, Duration)> {
        let observed = self.local().live_for();
        self.live().map(move |member| (member.name.as_str(), member.live_for().min(observed)))
    }

    /// Notes that this node receives nothing from other members.
    pub(crate) fn begin_isolation(&mut self) {
        self.is_isolated = true;
    }

    /// Notes that this node receives messages again, since `now`, and may have missed changes.
    pub(crate) fn resume(&mut self, now: Instant) {
        self.is_isolated = false;
        self.put(MemberInfo { live_since: now, ..self.local().clone() });
    }

    pub(crate) fn put(&mut self, member: MemberInfo) {
        self.counts[index(member.state)] += 1;
        if let Some(listed) = self.get(&member.name) {
            self.counts[index(listed.state)] -= 1;
        }
        self.by_name.insert_mut(ByName(member));
    }

    /// Removes another member. Returns whether it was in the snapshot.
    pub(crate) fn remove(&mut self, name: &str) -> bool {
        let listed = self.get(name).filter(|_| *name != *self.local);
        let Some(state) = listed.map(|listed| listed.state) else { return false };
        self.counts[index(state)] -= 1;
        self.by_name.remove_mut(name)
    }

    pub(crate) fn put_failed(&mut self, member: MemberInfo) {
        self.failed.insert_mut(ByName(member));
    }

    pub(crate) fn remove_failed(&mut self, name: &str) -> Option<MemberInfo> {
        let member = self.get_failed(name).cloned()?;
        self.failed.remove_mut(name);
        Some(member)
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

    fn member(name: &str, state: MemberState) -> MemberInfo {
        let now = Instant::now();
        MemberInfo {
            name: name.to_owned(),
            address: ([127, 0, 0, 1], 7946).into(),
            state,
            incarnation: 0,
            metadata: BTreeMap::new(),
            last_update: SystemTime::now(),
            changed: NodeClock::for_tests().moment(now),
            live_since: now,
        }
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
        members.remove("c");
        assert!(members.remove("a") && !members.remove("a"));
        assert_eq!(members.count(MemberState::Suspect), 0);
        assert_eq!(members.len(), 1);
    }

    #[test]
    fn records_of_one_instant_can_differ() {
        let mut record = Member {
            id: "a".into(),
            address: ([127, 0, 0, 1], 7946).into(),
            state: MemberState::Alive,
            incarnation: 1,
            metadata: [("role".to_owned(), "db".to_owned())].into(),
            last_update: Instant::now(),
        };
        let listed = MemberInfo::new(&record, &NodeClock::for_tests(), SystemTime::now());
        assert!(listed.is_current(&record));
        record.address.set_port(1);
        assert!(!listed.is_current(&record));
        record.address = listed.address;
        record.metadata.insert("role".to_owned(), "web".to_owned());
        assert!(!listed.is_current(&record));
    }

    #[test]
    fn age_ignores_system_clock_changes() {
        let mut listed = member("a", MemberState::Alive);
        let clock = NodeClock::for_tests();
        listed.changed = clock.moment(clock.now());
        // The system clock is set forward by an hour.
        listed.last_update = SystemTime::now() - Duration::from_secs(3600);
        clock.advance(Duration::from_secs(5));
        assert_eq!(listed.age(), Duration::from_secs(5));
    }

    #[test]
    fn snapshot_does_not_change() {
        let mut members = Members::single_node(member("b", MemberState::Alive));
        let before = members.clone();
        members.put(member("a", MemberState::Alive));
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
        assert_eq!(before.len(), 1);
    }

    #[test]
    fn local_member_is_never_removed() {
        let mut members = Members::single_node(member("b", MemberState::Alive));
        assert!(!members.remove("b"));
        assert_eq!(members.local().name, "b");
    }
}
