//! The schedules of `known.txt`, which break a promise by a fault that is not repaired yet.

use super::schedule::Schedule;

pub(super) fn schedules() -> impl Iterator<Item = Schedule> {
    Schedule::listed_in(include_str!("known.txt"))
}
