//! The events that wait for one handler, and the number of its running commands.
//!
//! Member events wait apart from user events and queries. They run one after another, and a long
//! queue keeps the final state of every member. Changes of keys and services count as member
//! events.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::trigger::Trigger;
use crate::user_queue::{Admitted, UserQueue};

/// Maximum number of commands that run side by side, for each of the two kinds.
const MAX_COMMANDS: usize = 8;
/// Descriptors of a running command: three pipes, and one for its process.
const COMMAND_DESCRIPTORS: usize = 4;
/// Number of waiting member events from which a new one replaces the last one of the same member
/// and kind.
const LONG_QUEUE: usize = 4_096;
/// Maximum number of member events that wait. They take about 100 MB.
const MAX_MEMBER_EVENTS: usize = 131_072;
/// Maximum number of waiting changes of instances. Further ones wait in the catalog, where they
/// take no memory.
const MAX_SERVICE_EVENTS: usize = 256;

/// The waiting events of one handler.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Member events by their numbers.
    member_events: BTreeMap<u64, Arc<Trigger>>,
    /// The number of the last waiting event of each member and kind.
    last: HashMap<(String, String), u64>,
    pub(super) others: UserQueue,
    waiting_services: usize,
    running_member_events: usize,
    running_others: usize,
}

fn key(trigger: &Trigger) -> Option<(String, String)> {
    match trigger {
        Trigger::Member(change) => Some((change.body.name.clone(), change.kind.to_owned())),
        Trigger::Key(it) => Some((it.member.clone(), format!("kv:{}", it.key))),
        Trigger::Service(it) => {
            // A name can have a slash, but no space.
            Some((it.member.clone(), format!("service:{} {}", it.service, it.id)))
        }
        _ => None,
    }
}

/// Returns how many commands of each kind a handler may run side by side. Each handler has an equal
/// part of the descriptors, so that those that hang delay no other.
pub(super) fn max_commands(descriptors: usize, handlers: usize) -> usize {
    (descriptors / (2 * COMMAND_DESCRIPTORS * handlers.max(1))).clamp(1, MAX_COMMANDS)
}

impl Queue {
    /// Adds an event, whose `number` is above all earlier ones. Returns this or an earlier event
    /// if that had to be dropped.
    pub(super) fn push(&mut self, number: u64, trigger: &Arc<Trigger>) -> Option<Arc<Trigger>> {
        let Some(key) = key(trigger) else {
            return (!self.others.push(trigger)).then(|| Arc::clone(trigger));
        };
        debug_assert!(
            number > self.member_events.last_key_value().map_or(0, |(last, _)| *last),
            "the numbers of member events rise, and 0 stands for a running one"
        );
        // Only the last state of a key or an instance matters. It keeps its place, or a busy one
        // would never run.
        let earlier = self.last.get(&key).filter(|_| !matches!(**trigger, Trigger::Member(_)));
        if let Some(earlier) = earlier {
            debug_assert!(
                self.member_events.contains_key(earlier),
                "the replaced event still waits"
            );
            self.member_events.insert(*earlier, Arc::clone(trigger));
            return None;
        }
        self.waiting_services += usize::from(matches!(**trigger, Trigger::Service(_)));
        let waiting = self.member_events.len();
        debug_assert!(
            waiting <= MAX_MEMBER_EVENTS,
            "a full queue drops one event for each new one"
        );
        self.member_events.insert(number, Arc::clone(trigger));
        match self.last.insert(key, number) {
            Some(earlier) if waiting >= LONG_QUEUE => self.member_events.remove(&earlier),
            _ if waiting >= MAX_MEMBER_EVENTS => self.pop_member_event(),
            _ => None,
        }
    }

    /// Returns true if an event of the same member and kind waits.
    pub(super) fn has_event_like(&self, trigger: &Trigger) -> bool {
        key(trigger).is_some_and(|key| self.last.contains_key(&key))
    }

    pub(super) fn has_room_for_service(&self) -> bool {
        self.waiting_services < MAX_SERVICE_EVENTS
    }

    fn pop_member_event(&mut self) -> Option<Arc<Trigger>> {
        let (number, trigger) = self.member_events.pop_first()?;
        self.waiting_services -= usize::from(matches!(*trigger, Trigger::Service(_)));
        let key = key(&trigger)?;
        if self.last.get(&key) == Some(&number) {
            self.last.remove(&key);
        }
        debug_assert!(
            self.last.len().max(self.waiting_services) <= self.member_events.len(),
            "only waiting events are indexed and counted"
        );
        Some(trigger)
    }

    /// Returns the next member event, if fewer than `max` of their commands run.
    pub(super) fn start_member_event(&mut self, max: usize) -> Option<Arc<Trigger>> {
        if self.running_member_events >= max {
            return None;
        }
        let trigger = self.pop_member_event()?;
        self.running_member_events += 1;
        Some(trigger)
    }

    /// Returns the next user event or query, if fewer than `max` of their commands run.
    pub(super) fn start_other(&mut self, max: usize, admitted: Admitted) -> Option<Arc<Trigger>> {
        if self.running_others >= max {
            return None;
        }
        let trigger = self.others.pop(admitted)?;
        self.running_others += 1;
        Some(trigger)
    }

    /// Notes that a command has ended.
    pub(super) fn finish(&mut self, trigger: &Arc<Trigger>) {
        if trigger.user_event().is_some() {
            self.running_others -= 1;
            self.others.finish(trigger);
        } else {
            self.running_member_events -= 1;
        }
    }

    /// Returns the number of the member event that waits first, or 0 while one runs.
    pub(super) fn turn(&self) -> Option<u64> {
        match self.running_member_events {
            0 => self.member_events.keys().next().copied(),
            _ => Some(0),
        }
    }

    /// Takes the waiting member events with their numbers.
    pub(super) fn take_member_events(&mut self) -> BTreeMap<u64, Arc<Trigger>> {
        debug_assert_eq!(
            self.waiting_services,
            self.member_events.values().filter(|it| matches!(***it, Trigger::Service(_))).count(),
            "the count of waiting changes of instances is exact"
        );
        self.last.clear();
        self.waiting_services = 0;
        std::mem::take(&mut self.member_events)
    }
}

#[cfg(test)]
mod tests {
    use swim_cluster::MemberState::{self, Alive, Dead, Left};

    use super::*;
    use crate::trigger::ServiceChange;

    fn event(member: u64, state: MemberState) -> Arc<Trigger> {
        let address = ([127, 0, 0, 1], 1).into();
        Arc::new(Trigger::before_start(member.to_string(), address, state, BTreeMap::new()))
    }

    /// Runs all member events. Returns their names and kinds.
    fn drain(queue: &mut Queue) -> Vec<(String, String)> {
        let mut run = Vec::new();
        while let Some(trigger) = queue.start_member_event(1) {
            assert!(queue.start_member_event(1).is_none(), "one runs at a time");
            run.extend(key(&trigger));
            queue.finish(&trigger);
        }
        run
    }

    #[test]
    fn burst_keeps_every_event_in_order() {
        let mut queue = Queue::default();
        let events: Vec<_> =
            (0..1_000).map(|at| event(at / 2, [Alive, Left][at as usize % 2])).collect();
        assert!((1..).zip(&events).all(|(number, event)| queue.push(number, event).is_none()));
        assert_eq!(drain(&mut queue), events.iter().filter_map(|it| key(it)).collect::<Vec<_>>());
    }

    #[test]
    fn instances_with_slashes_keep_their_events() {
        let mut queue = Queue::default();
        for (number, service, id) in [(1, "a/b", "c"), (2, "a", "b/c")] {
            let (service, id) = (service.to_owned(), id.to_owned());
            let (member, address, json) = Default::default();
            let change = ServiceChange { service, id, member, address, status: "passing", json };
            queue.push(number, &Arc::new(Trigger::Service(Box::new(change))));
        }
        assert_eq!(drain(&mut queue).len(), 2);
    }

    #[test]
    fn long_queue_keeps_the_final_states() {
        let (mut queue, mut expected) = (Queue::default(), HashMap::new());
        for number in 1..50_000 {
            let event =
                event(number % 1_001, [Alive, Dead, Left][(number * number % 7 % 3) as usize]);
            expected.extend(key(&event));
            queue.push(number, &event);
        }
        let run = drain(&mut queue);
        assert!(run.len() <= LONG_QUEUE + 3 * 1_001, "{}", run.len());
        assert_eq!(run.into_iter().collect::<HashMap<_, _>>(), expected);
        assert!(queue.last.is_empty());
    }

    #[test]
    fn parallel_handler_runs_eight_member_events() {
        let mut queue = Queue::default();
        (1..20).for_each(|number| _ = queue.push(number, &event(number, Alive)));
        assert_eq!(
            std::iter::from_fn(|| queue.start_member_event(MAX_COMMANDS)).count(),
            MAX_COMMANDS
        );
    }

    #[test]
    fn handlers_divide_the_descriptors() {
        assert_eq!([1, 3, 50].map(|handlers| max_commands(90, handlers)), [8, 3, 1]);
        assert_eq!(max_commands(1_024, 16), MAX_COMMANDS);
    }
}
