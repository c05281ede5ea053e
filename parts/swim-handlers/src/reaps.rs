//! Decides when handlers get `member-reap`.
//!
//! The protocol reaps a member within minutes, but Serf's scripts delete its data at that event. So
//! handlers get it only after `failed_retention`. Nothing is stored: a restart loses the event, or
//! begins its time again.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::schedule::Schedule;
use crate::trigger::MemberChange;

/// Maximum number of members that wait for their reap. Further ones get none.
const MAX_WAITING: usize = 65_536;

/// The members that have died or left, until their reap.
pub(super) struct Reaps {
    retention: Duration,
    /// The death or leave of each member.
    departures: HashMap<String, MemberChange>,
    schedule: Schedule<String>,
}

impl Reaps {
    pub(super) fn new(retention: Duration) -> Self {
        Self { retention, departures: HashMap::new(), schedule: Schedule::default() }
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
        let name = &change.body.name;
        self.take(name);
        let has_room = self.departures.len() < MAX_WAITING;
        if has_room && let Some(rest) = self.retention.checked_sub(age) {
            self.departures.insert(name.clone(), change.clone());
            self.schedule.set(name.clone(), Instant::now() + rest);
        }
        debug_assert_eq!(
            self.schedule.len(),
            self.departures.len(),
            "each departure has one timer"
        );
        has_room
    }

    /// Ends the wait of a member, and returns its death or leave.
    pub(super) fn take(&mut self, name: &str) -> Option<MemberChange> {
        let departure = self.departures.remove(name)?;
        self.schedule.cancel(&departure.body.name);
        debug_assert_eq!(
            self.schedule.len(),
            self.departures.len(),
            "a timer ends with its departure"
        );
        Some(departure)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.schedule.next_due()
    }

    /// Returns the death or leave of a member whose time is over.
    pub(super) fn pop_due(&mut self) -> Option<MemberChange> {
        self.departures.remove(&self.schedule.pop_due()?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use swim_cluster::MemberState::{self, Alive, Dead, Left};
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
        let mut reaps = Reaps::new(24 * HOUR);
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
        let mut reaps = Reaps::new(24 * HOUR);
        for state in [Dead, Alive] {
            reaps.add(&change("a", state));
            reaps.add(&change("b", state));
            advance(HOUR).await;
        }
        reaps.add(&change("b", Dead));
        assert!(due_after(&mut reaps, 23).await.is_empty());
        assert_eq!(due_after(&mut reaps, 1).await, ["b"]);
    }
}
