//! The user events that a former run has left to its handlers, and their way to today's handlers.

use std::sync::Arc;
use std::time::SystemTime;

use swim_cluster::swim_core::internal::FormerRun;
use tracing::warn;

use crate::filter::Handler;
use crate::missed::MissedEvents;
use crate::succession::{Traits, successors};
use crate::trigger::Trigger;
use crate::user_queue::UserQueue;

/// The events that waited for one handler. A handler without events has one too, so that it does
/// not pass for the edit of another.
pub(crate) struct Backlog {
    pub(super) handler: Traits,
    pub(super) events: Vec<Arc<Trigger>>,
    /// Why the events must not run, if so.
    pub(super) obstacle: Option<&'static str>,
}

/// Returns the obstacle for events of an agent that was last known to run at `time`.
pub(super) fn obstacle_after(time: SystemTime) -> Option<&'static str> {
    // The clock may have been set back a little meanwhile.
    let absence = time.elapsed().unwrap_or_else(|ahead| ahead.duration());
    (absence > FormerRun::MAX_AGE).then_some("the agent was down for over five minutes")
}

/// Counts and logs events from before the restart that the handler with this script does not get.
pub(crate) fn report_loss(script: &str, count: u64, why: &str, missed: &MissedEvents) {
    if count > 0 {
        missed.add(count);
        warn!("event handler {script}: it missed {count} events from before the restart: {why}");
    }
}

/// Puts the events from before the restart at the front of the queues of today's handlers.
pub(crate) fn restore(
    backlogs: Vec<Backlog>,
    mut queues: Vec<(&Handler, &mut UserQueue)>,
    missed: &MissedEvents,
) {
    let old = Vec::from_iter(backlogs.iter().map(|it| it.handler.clone()));
    let new = Vec::from_iter(queues.iter().map(|(handler, _)| Traits::of(handler)));
    for (backlog, successor) in backlogs.into_iter().zip(successors(&old, &new)) {
        let Backlog { handler: former, mut events, obstacle } = backlog;
        let count = events.len() as u64;
        let (lost, why) = match (obstacle, successor.map(|index| &mut queues[index])) {
            (Some(why), _) => (count, why),
            (None, None) => (count, "it was removed"),
            (None, Some((handler, queue))) => {
                events.retain(|it| handler.matches(it));
                let unmatched = count - events.len() as u64;
                (unmatched + queue.prepend(events), "its filter has changed, or its queue is full")
            }
        };
        report_loss(&former.script, lost, why, missed);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::time::Duration;

    use super::*;
    use crate::filter::handler;
    use crate::user_queue::tests::event;

    /// Returns the payloads that each handler gets, and the number of missed events.
    pub(crate) fn restored(backlogs: Vec<Backlog>, handlers: &[&str]) -> (Vec<Vec<Vec<u8>>>, u64) {
        let handlers = Vec::from_iter(handlers.iter().map(|it| handler(it).unwrap()));
        let mut queues = Vec::from_iter(handlers.iter().map(|_| UserQueue::default()));
        let missed = MissedEvents::new(Arc::default());
        restore(backlogs, handlers.iter().zip(&mut queues).collect(), &missed);
        let payload = |it: &Arc<Trigger>| it.user_event().unwrap().payload.clone();
        (queues.iter().map(|it| it.events().map(payload).collect()).collect(), missed.count())
    }

    #[test]
    fn events_return_only_to_their_handler() {
        let stored = || {
            let backlog = |text, events| Backlog {
                handler: Traits::of(&handler(text).unwrap()),
                events,
                obstacle: None,
            };
            vec![backlog("user=a", vec![event(b"1"), event(b"")]), backlog("user=b", Vec::new())]
        };
        let events = vec![b"1".to_vec(), Vec::new()];
        assert_eq!(restored(stored(), &["user=b", "user=a -v"]), (vec![vec![], events], 0));
        assert_eq!(restored(stored(), &["user=b"]), (vec![vec![]], 2));
        assert_eq!(restored(stored(), &["user:other=a"]), (vec![vec![]], 2));
    }

    #[test]
    fn events_expire_after_five_minutes() {
        let (now, second) = (SystemTime::now(), Duration::from_secs(1));
        let stops =
            [now - 200 * second, now - 301 * second, now + 60 * second, now + 3_600 * second];
        assert_eq!(stops.map(|it| obstacle_after(it).is_some()), [false, true, false, true]);
    }
}
