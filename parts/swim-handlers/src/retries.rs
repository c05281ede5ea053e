//! Runs a handler again for the keys and instances for which it has failed.
//!
//! These events report a state, so a repetition does no harm. Events of members, user events and
//! queries are actions, and are never repeated.
//!
//! Retries wait outside the handler's queue, and enter it one at a time: the next one goes to its
//! end when the last one has run. So a new item waits for one retry at most, and a steady flow of
//! new items cannot starve the retries. A parallel handler takes several at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::removals::Name;
use crate::schedule::Schedule;
use crate::trigger::Trigger;

/// The pause before a retry doubles from the first of these to the second.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Maximum number of items that wait for a retry. Further ones get none.
const MAX_FAILING: usize = 65_536;

/// A key or an instance whose last command runs or has failed.
#[derive(Debug)]
struct Item {
    /// The state that the last command got.
    latest: Arc<Trigger>,
    /// The pause after the last failure. `None` before the first one.
    pause: Option<Duration>,
    /// For the removal of an instance: the same ID in the service to which it has moved. The
    /// removal may delete what the script has written for that ID, so this runs again after it.
    successor: Option<Arc<Trigger>>,
}

/// The retries of one handler.
#[derive(Debug, Default)]
pub(super) struct Retries {
    items: BTreeMap<Name, Item>,
    /// The number of items with a pause.
    failing: usize,
    schedule: Schedule<Name>,
    /// The items whose retries are in the queue, or run.
    under_way: BTreeSet<Name>,
}

/// The end of a command leaves this for its caller to do.
#[derive(Debug)]
pub(super) enum Sequel {
    Nothing,
    /// Run the handler for this state again.
    Repeat(Arc<Trigger>),
    /// Count the event as missed, because too many items wait.
    Missed,
}

impl Retries {
    /// Notes the start of a command. Its state replaces the one that waits for a retry.
    pub(super) fn start(&mut self, trigger: &Arc<Trigger>) {
        let Some(name) = Name::of(trigger) else { return };
        let is_repeated = self.items.get(&name).is_some_and(|it| Arc::ptr_eq(&it.latest, trigger));
        self.schedule.cancel(&name);
        if is_repeated {
            return;
        }
        if name.service.is_some() {
            let later = self.items.range_mut(name.in_first_service()..);
            for (_, item) in later.take_while(|(it, _)| it.has_id_of(&name)) {
                let is_moved = item.pause.is_some() && item.latest.is_removal();
                item.successor = (is_moved && !trigger.is_removal()).then(|| Arc::clone(trigger));
            }
        }
        let pause = self.items.get(&name).and_then(|it| it.pause);
        self.items.insert(name, Item { latest: Arc::clone(trigger), pause, successor: None });
    }

    /// Notes the end of a command.
    pub(super) fn finish(&mut self, trigger: &Arc<Trigger>, has_failed: bool) -> Sequel {
        let Some(name) = Name::of(trigger) else { return Sequel::Nothing };
        self.under_way.remove(&name);
        // A parallel handler may have started for a later state.
        let item = self.items.get_mut(&name).filter(|it| Arc::ptr_eq(&it.latest, trigger));
        let Some(item) = item else { return Sequel::Nothing };
        let sequel = item.successor.clone().map_or(Sequel::Nothing, Sequel::Repeat);
        let was_failing = item.pause.is_some();
        if has_failed && (was_failing || self.failing < MAX_FAILING) {
            let pause = item.pause.map_or(FIRST_PAUSE, |last| MAX_PAUSE.min(2 * last));
            item.pause = Some(pause);
            self.failing += usize::from(!was_failing);
            self.schedule.set(name, Instant::now() + pause);
            return sequel;
        }
        self.items.remove(&name);
        self.failing -= usize::from(was_failing);
        debug_assert!(self.failing <= self.items.len(), "only known items count as failing");
        if has_failed { Sequel::Missed } else { sequel }
    }

    /// Treats a state that a full queue drops as a failure. Returns false if it gets no retry.
    pub(super) fn postpone(&mut self, trigger: &Arc<Trigger>) -> bool {
        self.start(trigger);
        Name::of(trigger).is_some() && !matches!(self.finish(trigger, true), Sequel::Missed)
    }

    /// Returns the time of the next retry, if fewer than `max` are under way.
    pub(super) fn next_due(&self, max: usize) -> Option<Instant> {
        if self.under_way.len() >= max { None } else { self.schedule.next_due() }
    }

    /// Returns a state whose pause is over, if fewer than `max` retries are under way. The caller
    /// must queue it.
    pub(super) fn pop_due(&mut self, max: usize) -> Option<Arc<Trigger>> {
        if self.under_way.len() >= max {
            return None;
        }
        let name = self.schedule.pop_due()?;
        let latest = Arc::clone(&self.items.get(&name)?.latest);
        debug_assert!(!self.under_way.contains(&name), "a retry waits or is under way, never both");
        self.under_way.insert(name);
        Some(latest)
    }

    /// Returns the number of items whose last finished command has failed.
    pub(super) fn failing(&self) -> usize {
        self.failing
    }

    /// Returns the removals whose commands run, or will run again.
    pub(super) fn removals(&self) -> impl Iterator<Item = &Arc<Trigger>> {
        debug_assert_eq!(
            self.failing,
            self.items.values().filter(|it| it.pause.is_some()).count(),
            "the failing items are those with a pause"
        );
        self.items.values().map(|it| &it.latest).filter(|it| it.is_removal())
    }

    /// Returns true if a command for the item runs, or will run again.
    pub(super) fn has(&self, name: &Name) -> bool {
        self.items.contains_key(name)
    }
}

#[cfg(test)]
mod tests {
    use swim_cluster::MemberState;
    use tokio::time::{advance, sleep_until};

    use super::*;
    use crate::trigger::ServiceChange;

    fn instance(service: &str, status: &'static str) -> Arc<Trigger> {
        let [id, member, address, json] = ["i", "a", "", ""].map(str::to_owned);
        let service = service.to_owned();
        let change = ServiceChange { service, id, member, address, status, json };
        Arc::new(Trigger::Service(Box::new(change)))
    }

    fn run(retries: &mut Retries, trigger: &Arc<Trigger>, has_failed: bool) -> Sequel {
        retries.start(trigger);
        retries.finish(trigger, has_failed)
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_to_five_minutes() {
        let (mut retries, mut trigger) = (Retries::default(), instance("web", "passing"));
        for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300] {
            let failed = Instant::now();
            run(&mut retries, &trigger, true);
            assert!(retries.pop_due(1).is_none() && retries.failing() == 1);
            sleep_until(retries.next_due(1).unwrap()).await;
            assert_eq!(failed.elapsed().as_secs(), seconds);
            trigger = retries.pop_due(1).unwrap();
        }
        run(&mut retries, &trigger, false);
        assert_eq!((retries.failing(), retries.next_due(1), retries.items.len()), (0, None, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_latest_state_is_repeated() {
        let [old, new] = ["passing", "critical"].map(|status| instance("web", status));
        let mut retries = Retries::default();
        run(&mut retries, &old, true);
        run(&mut retries, &new, true);
        advance(MAX_PAUSE).await;
        assert!(Arc::ptr_eq(&retries.pop_due(1).unwrap(), &new) && retries.pop_due(1).is_none());
        // The commands of a parallel handler can end in the other order.
        retries.start(&old);
        run(&mut retries, &new, false);
        retries.finish(&old, true);
        assert_eq!((retries.failing(), retries.next_due(1)), (0, None));
    }

    #[tokio::test(start_paused = true)]
    async fn moved_id_runs_again_after_its_late_removal() {
        let (gone, moved) = (instance("web", ServiceChange::GONE), instance("db", "passing"));
        let mut retries = Retries::default();
        run(&mut retries, &gone, true);
        run(&mut retries, &moved, false);
        let sequel = run(&mut retries, &gone, false);
        assert!(matches!(&sequel, Sequel::Repeat(it) if Arc::ptr_eq(it, &moved)), "{sequel:?}");
        assert!(matches!(run(&mut retries, &moved, false), Sequel::Nothing));
    }

    #[tokio::test(start_paused = true)]
    async fn retries_enter_the_queue_one_by_one() {
        let failing = ["a", "b", "c"].map(|service| instance(service, "passing"));
        let mut retries = Retries::default();
        for trigger in &failing {
            run(&mut retries, trigger, true);
        }
        advance(MAX_PAUSE).await;
        for expected in &failing {
            let retry = retries.pop_due(1).unwrap();
            assert!(Arc::ptr_eq(&retry, expected));
            run(&mut retries, &instance("new", "passing"), false);
            assert!(retries.pop_due(1).is_none() && retries.next_due(1).is_none());
            run(&mut retries, &retry, true);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn retry_that_the_queue_drops_comes_again() {
        let (mut retries, trigger) = (Retries::default(), instance("web", "passing"));
        run(&mut retries, &trigger, true);
        for _ in 0..2 {
            advance(MAX_PAUSE).await;
            let retry = retries.pop_due(1).unwrap();
            assert!(retries.postpone(&retry));
        }
    }

    #[test]
    fn member_event_is_not_repeated() {
        let address = ([127, 0, 0, 1], 1).into();
        let join =
            Trigger::before_start("a".to_owned(), address, MemberState::Alive, BTreeMap::new());
        let mut retries = Retries::default();
        run(&mut retries, &Arc::new(join), true);
        assert_eq!((retries.failing(), retries.next_due(1)), (0, None));
    }
}
