//! Decides when handlers get `member-reap`.
//!
//! The protocol reaps a member within minutes, but Serf's scripts delete its data at that event. So
//! handlers get it only after `failed_retention`. A departure is stored until the handlers have run
//! for its reap. So a kill can repeat a reap, but does not skip it.
//!
//! A member may return, leave again and be dropped by the others, all while the agent is down. The
//! agent cannot see that, so the reap then counts from the first departure.

mod file;

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use swim_cluster::Members;
use swim_cluster::internal::{BackgroundFile, Contents};
use tokio::time::Instant;

pub(super) use self::file::FILE;
use self::file::Line;
use crate::schedule::Schedule;
use crate::trigger::MemberChange;

/// Maximum number of members that wait for their reap. Further ones get none.
const MAX_WAITING: usize = 65_536;

/// The death or leave of a member.
#[derive(Clone)]
struct Departure {
    change: MemberChange,
    /// Its age at the time `noted`. It may be older than the host's monotonic clock.
    age: Duration,
    noted: Instant,
}

impl Departure {
    fn new(change: MemberChange, age: Duration) -> Self {
        Self { change, age, noted: Instant::now() }
    }

    fn age(&self) -> Duration {
        self.age.saturating_add(self.noted.elapsed())
    }
}

/// The departures from before the restart.
pub(super) struct FormerReaps(Vec<Line>);

/// The members that have died or left, until their reap.
pub(super) struct Reaps {
    retention: Duration,
    /// `None` without a data directory.
    file: Option<BackgroundFile>,
    departures: HashMap<String, Departure>,
    schedule: Schedule<String>,
    /// The departures from before the restart, until the node knows which members have returned.
    former: HashMap<String, Departure>,
    /// The departures whose reap may not have been handled yet.
    reaped: HashMap<String, Departure>,
}

impl Reaps {
    pub(super) fn new(retention: Duration, file: Option<BackgroundFile>) -> Self {
        let (departures, schedule, former, reaped) = Default::default();
        Self { retention, file, departures, schedule, former, reaped }
    }

    /// Returns a future for the contents of the file.
    pub(super) fn read(&self) -> impl Future<Output = FormerReaps> + use<> {
        let stored = self.file.clone();
        async move {
            let Some(stored) = stored else { return FormerReaps(Vec::new()) };
            FormerReaps(file::read(stored).await)
        }
    }

    pub(super) fn is_restored(&self) -> bool {
        self.file.as_ref().is_none_or(BackgroundFile::is_restored)
    }

    /// Adds the stored departures. Their timers begin at [`resume`](Self::resume).
    pub(super) fn restore(&mut self, stored: FormerReaps) {
        for line in stored.0 {
            let (change, age) = line.into_departure(SystemTime::now());
            self.former.insert(change.body.name.clone(), Departure::new(change, age));
        }
        self.file.iter().for_each(BackgroundFile::mark_restored);
    }

    /// Starts the timers of the stored departures whose members are still gone. Call it only when
    /// the node knows its cluster, because a reap cannot be undone.
    pub(super) fn resume(&mut self, members: &Members) {
        for (name, mut former) in std::mem::take(&mut self.former) {
            self.mark_outdated();
            let listed = members.views().get_any(&name);
            if listed.is_some_and(|it| it.state().is_live()) {
                continue;
            }
            // Another incarnation shows that the member has returned, and has gone again.
            let incarnation = &former.change.body.incarnation;
            if self
                .departures
                .get(&name)
                .is_some_and(|it| it.change.body.incarnation != *incarnation)
            {
                continue;
            }
            if let Some(listed) = listed.filter(|it| it.incarnation().to_string() != *incarnation) {
                let age = former.age().min(listed.age());
                former = Departure::new(former.change, age);
            }
            self.start_timer(former);
        }
    }

    /// Drops all departures.
    pub(super) fn clear(&mut self) {
        *self = Self::new(self.retention, self.file.take());
        self.mark_outdated();
    }

    /// Notes an event that has just happened. Returns false if there is no room for its reap.
    pub(super) fn add(&mut self, change: &MemberChange) -> bool {
        if change.is_live() {
            self.take(&change.body.name);
        }
        // A dead member that is forced to leave keeps its time, or has had its reap.
        !change.is_departure() || self.add_departure(change, Duration::ZERO)
    }

    /// Notes a death or a leave that happened `age` ago, unless its reap is over. Returns false if
    /// there is no room.
    pub(super) fn add_departure(&mut self, change: &MemberChange, age: Duration) -> bool {
        self.cancel_timer(&change.body.name);
        age > self.retention || self.start_timer(Departure::new(change.clone(), age))
    }

    /// Returns false if there is no room.
    fn start_timer(&mut self, departure: Departure) -> bool {
        let name = departure.change.body.name.clone();
        self.cancel_timer(&name);
        let has_room = self.departures.len() < MAX_WAITING;
        if has_room {
            let rest = self.retention.saturating_sub(departure.age());
            self.schedule.set(name.clone(), Instant::now() + rest);
            self.departures.insert(name, departure);
            self.mark_outdated();
        }
        debug_assert_eq!(
            self.schedule.len(),
            self.departures.len(),
            "each departure has one timer"
        );
        has_room
    }

    fn cancel_timer(&mut self, name: &str) -> Option<Departure> {
        let departure = self.departures.remove(name)?;
        self.schedule.cancel(&departure.change.body.name);
        self.mark_outdated();
        debug_assert_eq!(
            self.schedule.len(),
            self.departures.len(),
            "a timer ends with its departure"
        );
        Some(departure)
    }

    /// Ends the wait of a member, and returns its death or leave.
    pub(super) fn take(&mut self, name: &str) -> Option<MemberChange> {
        let (former, reaped) = (self.former.remove(name), self.reaped.remove(name));
        if former.is_some() || reaped.is_some() {
            self.mark_outdated();
        }
        self.cancel_timer(name).or(former).map(|it| it.change)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.schedule.next_due()
    }

    /// Returns the death or leave of a member whose time is over.
    pub(super) fn pop_due(&mut self) -> Option<MemberChange> {
        let name = self.schedule.pop_due()?;
        let departure = self.departures.remove(&name)?;
        self.former.remove(&name);
        if self.file.is_some() && self.reaped.len() < MAX_WAITING {
            self.reaped.insert(name, departure.clone());
        }
        Some(departure.change)
    }

    /// Drops the reaped members, because no member event waits or runs any more.
    pub(super) fn settle(&mut self) {
        if !self.reaped.is_empty() {
            self.reaped = HashMap::new();
            self.mark_outdated();
        }
    }

    fn mark_outdated(&self) {
        self.file.iter().for_each(BackgroundFile::mark_outdated);
    }

    /// The last line of a member counts, so the latest departures come last.
    fn lines(&self) -> Vec<Line> {
        let all = self.reaped.values().chain(self.former.values()).chain(self.departures.values());
        let now = SystemTime::now();
        all.map(|it| Line::new(&it.change, it.age(), now)).collect()
    }

    fn contents(&self) -> Contents {
        file::contents(self.lines())
    }

    pub(super) fn save(&self) {
        self.file.iter().for_each(|file| file.save(|| self.contents()));
    }

    /// Writes the file, and waits for that.
    pub(super) async fn flush(&self) {
        let Some(file) = &self.file else { return };
        // The clock may have been corrected since the last write.
        if !self.departures.is_empty() {
            file.mark_outdated();
        }
        // The data directory reports an error.
        let _ = file.flush(|| self.contents()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use swim_cluster::MemberState::{self, Alive, Dead, Left};
    use swim_cluster::Node;
    use swim_cluster::swim_transport::Network;
    use tokio::time::advance;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn change(name: &str, state: MemberState) -> MemberChange {
        let address = ([127, 0, 0, 1], 1).into();
        MemberChange::before_start(name.to_owned(), address, state, BTreeMap::new())
    }

    async fn due_after(reaps: &mut Reaps, hours: u32) -> Vec<String> {
        advance(hours * HOUR).await;
        std::iter::from_fn(|| reaps.pop_due()).map(|it| it.body.name).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn reap_comes_once_after_the_retention() {
        let mut reaps = Reaps::new(24 * HOUR, None);
        let mut forced_leave = change("a", Left);
        forced_leave.body.old_state = Some(Dead.to_string());
        reaps.add(&change("a", Dead));
        reaps.add(&change("b", Left));
        assert!(due_after(&mut reaps, 23).await.is_empty());
        reaps.add(&forced_leave);
        assert_eq!(due_after(&mut reaps, 1).await, ["a", "b"]);
        reaps.add(&forced_leave);
        assert!(due_after(&mut reaps, 100).await.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn return_cancels_the_reap() {
        let mut reaps = Reaps::new(24 * HOUR, None);
        for state in [Dead, Alive] {
            reaps.add(&change("a", state));
            reaps.add(&change("b", state));
            advance(HOUR).await;
        }
        reaps.add(&change("b", Dead));
        assert!(due_after(&mut reaps, 23).await.is_empty());
        assert_eq!(due_after(&mut reaps, 1).await, ["b"]);
    }

    #[tokio::test(start_paused = true)]
    async fn restart_keeps_the_time_of_each_departure() {
        let transport = Network::new().bind(([10, 0, 0, 1], 1).into()).unwrap();
        let node = Node::builder().name("live").transport(transport).spawn().await.unwrap();
        let mut before = Reaps::new(24 * HOUR, None);
        for (name, hours) in [("overdue", 24), ("gone", 20), ("again", 20), ("live", 20)] {
            before.add_departure(&change(name, Left), hours * HOUR);
        }
        let mut reaps = Reaps::new(24 * HOUR, None);
        reaps.restore(FormerReaps(before.lines()));
        // The cluster reports one departure again, and a later one of another member.
        let mut later = change("again", Dead);
        later.body.incarnation = "7".to_owned();
        reaps.add(&change("gone", Left));
        reaps.add(&later);
        assert!(due_after(&mut reaps, 1).await.is_empty(), "the members are not known yet");
        reaps.resume(&node.members());
        assert_eq!(due_after(&mut reaps, 0).await, ["overdue"]);
        assert!(due_after(&mut reaps, 2).await.is_empty());
        assert_eq!(due_after(&mut reaps, 2).await, ["gone"]);
        assert_eq!(due_after(&mut reaps, 20).await, ["again"]);
    }
}
