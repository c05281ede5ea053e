//! Tests of the entries that a restart restores, and of their expiry.

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// Returns a table with stored members that went so many seconds ago, and are named by that.
fn restored(standing: Standing, ages: impl IntoIterator<Item = u64>) -> Unlisted {
    let (clock, mut stored) = (NodeClock::for_tests(), Stored::default());
    let now = clock.system_time().duration_since(UNIX_EPOCH).unwrap().as_secs();
    for age in ages {
        let place = Place::new(([127, 0, 0, 1], 1).into(), standing, now - age);
        stored.members.insert(format!("n{age}"), place);
    }
    let mut unlisted = Unlisted::new(24 * HOUR, Duration::ZERO, clock);
    unlisted.restore(&stored, &Allowed::new(&[]), Duration::ZERO);
    unlisted
}

#[test]
fn snapshots_list_the_latest_deaths() {
    let failed = restored(Standing::Dead, 0..2_000).failed;
    assert_eq!(failed.len(), 1_024);
    assert!(failed.get("n1023").is_some() && failed.get("n1024").is_none());
}

#[test]
fn expired_member_is_expected_but_not_listed() {
    let mut unlisted = restored(Standing::Dead, [10, 23 * 3_600, 25 * 3_600]);
    assert_eq!(unlisted.failed.len(), 2);
    unlisted.expire(unlisted.started + HOUR);
    assert!(unlisted.failed.iter().map(|it| it.name()).eq(["n10"]));
    assert_eq!(unlisted.reasons().len(), 3);
}

/// Restores a mark of the run `epoch`, after the run 7. Only today's marks have an `age`.
fn with_mark(epoch: u32, age: Option<Duration>) -> Unlisted {
    let clock = NodeClock::for_tests();
    let time = clock.system_time() - age.unwrap_or_default();
    let mut place = Place::missing(([127, 0, 0, 1], 1).into(), epoch, time);
    place.missing_since = age.and(place.missing_since);
    let members = BTreeMap::from([("lost".to_owned(), place)]);
    let stored = Stored { former_epoch: 7, epoch: 8, members, ..Stored::default() };
    let mut unlisted = Unlisted::new(24 * HOUR, Duration::ZERO, clock);
    unlisted.restore(&stored, &Allowed::new(&[]), Duration::ZERO);
    unlisted
}

fn fate_after(unlisted: &mut Unlisted, time: Duration) -> Option<Fate> {
    unlisted.clock.advance(time);
    unlisted.expire(unlisted.clock.now());
    unlisted.fate("lost")
}

#[test]
fn mark_of_an_earlier_run_means_nothing() {
    assert_eq!(with_mark(6, None).fate("lost"), Some(Fate::Awaited));
}

#[test]
fn mark_without_a_time_begins_its_retention() {
    let mut unlisted = with_mark(7, None);
    assert_eq!(fate_after(&mut unlisted, 23 * HOUR), Some(Fate::Missing));
    assert_eq!(fate_after(&mut unlisted, HOUR), Some(Fate::Expired));
}

#[test]
fn missing_member_expires_across_restarts() {
    // A start that fails raises the epoch too.
    let mut unlisted = with_mark(6, Some(22 * HOUR));
    let time = unlisted.clock.system_time() - 22 * HOUR;
    let place = Place::missing(([127, 0, 0, 1], 1).into(), 8, time);
    assert_eq!(unlisted.unstored, [Change::Member { name: "lost".to_owned(), place }]);
    assert_eq!(fate_after(&mut unlisted, HOUR), Some(Fate::Missing));
    assert_eq!(fate_after(&mut unlisted, HOUR), Some(Fate::Expired));
    assert!(unlisted.failed.is_empty() && !unlisted.has_unseen());
    assert!(unlisted.reasons().contains_key("lost"), "it guards a change of keys");
}

#[test]
fn leave_is_recent_for_an_hour() {
    let unlisted = restored(Standing::Left, [10, 1_800, 3_601]);
    assert!(unlisted.recently_left().eq(["n1800", "n10"]));
    unlisted.clock.advance(HOUR / 2);
    assert!(unlisted.recently_left().eq(["n10"]));
}
