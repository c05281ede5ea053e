//! One handler, with the events that wait for it.

use std::sync::Arc;

use swim_cluster::Decline;
use tokio::sync::mpsc;
use tracing::warn;

use crate::filter::Handler;
use crate::journal::Waiting;
use crate::missed::MissedEvents;
use crate::queue::Queue;
use crate::removals::Name;
use crate::retries::Retries;
use crate::script;
use crate::stderr::Quota;
use crate::trigger::{ServiceChange, Trigger};

/// A handler with its queue.
pub(super) struct Runner {
    pub(super) id: u64,
    pub(super) handler: Arc<Handler>,
    pub(super) queue: Queue,
    pub(super) retries: Retries,
    pub(super) missed: MissedEvents,
    pub(super) quota: Quota,
    /// The changes of instances, if the handler wants them.
    pub(super) services: Option<mpsc::Receiver<ServiceChange>>,
}

/// Returns true if the trigger is a query whose answer waits for this handler.
fn decides(handler: &Handler, trigger: &Trigger) -> bool {
    let Trigger::Query(query, Some(answer)) = trigger else { return false };
    answer.is_decided_by(handler.names_query(query.name()))
}

impl Runner {
    pub(super) fn waiting(&self) -> Waiting<'_> {
        (self.id, &self.handler, &self.queue.others)
    }

    /// Queues an event, whose `number` is above all earlier ones. Returns false if one was dropped.
    pub(super) fn push(&mut self, number: u64, trigger: &Arc<Trigger>) -> bool {
        debug_assert!(self.handler.matches(trigger), "a handler gets only events of its filters");
        if let Some(dropped) = self.queue.push(number, trigger)
            && !self.retries.postpone(&dropped)
        {
            self.count_missed("too slow");
            dropped.decline(Decline::Busy);
            return false;
        }
        true
    }

    /// Takes over the waiting events of a removed runner. Returns the number of those that this
    /// handler does not match, or in whose answer it would have another part.
    pub(super) fn take_over(&mut self, removed: &mut Self) -> u64 {
        let Self { id, queue, handler: former, .. } = removed;
        self.queue.others.inherit_running(*id, &queue.others);
        // A new handler gets the keys and instances that exist anyway, in their latest state.
        let member_events = queue.take_member_events().into_iter();
        let member_events =
            member_events.filter(|(_, it)| it.is_removal() || Name::of(it).is_none());
        let others = queue.others.take_all().into_iter().map(|it| (0, it));
        let mut unmatched = 0;
        for (number, trigger) in member_events.chain(others) {
            // An answer has counted its deciding handlers when the query arrived.
            let has_same_part = decides(&self.handler, &trigger) == decides(former, &trigger);
            if self.handler.matches(&trigger) && has_same_part && !trigger.is_ordered_step() {
                self.push(number, &trigger);
            } else {
                unmatched += 1;
            }
        }
        unmatched
    }

    /// Returns how many retries may be under way. They leave one of the `max_commands` of a
    /// parallel handler to new items.
    pub(super) fn max_retries(&self, max_commands: usize) -> usize {
        if self.handler.is_parallel && max_commands > 1 { max_commands - 1 } else { 1 }
    }

    /// Queues the state of a key or an instance again, unless a later one waits.
    pub(super) fn repeat(&mut self, number: u64, trigger: &Arc<Trigger>) {
        if !self.queue.has_event_like(trigger) {
            self.push(number, trigger);
        }
    }

    pub(super) fn count_missed(&self, why: &str) {
        if let Some(missed) = self.missed.add(1) {
            let name = script::name(&self.handler.command);
            warn!("event handler {name}: {why}, it missed {missed} events so far");
        }
    }
}
