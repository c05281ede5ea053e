//! Connects the queues of user events with the journal: at the start, in each turn, and at the
//! stop.

use std::pin::pin;
use std::sync::Arc;

use swim_cluster::{EventItem, EventStream};
use tracing::{info, warn};

use super::Dispatcher;
use crate::filter::Handler;
use crate::journal::backlog::{self, Backlog};
use crate::journal::{Journal, MAY_HAVE_RUN};
use crate::missed::MissedEvents;
use crate::runner::Runner;
use crate::script;
use crate::trigger::Trigger;
use crate::user_queue::{Admitted, UserQueue};

/// Puts the former run's events into the queues, in place of copies that the node has delivered.
fn restore(
    journal: &Journal,
    backlogs: Vec<Backlog>,
    mut queues: Vec<(&Handler, &mut UserQueue)>,
    missed: &MissedEvents,
) {
    if !backlogs.is_empty() {
        queues.iter_mut().for_each(|(_, queue)| drop(queue.take_if(|it| journal.is_former(it))));
        backlog::restore(backlogs, queues, missed);
    }
}

impl Dispatcher {
    pub(super) fn admitted(&self) -> Admitted {
        match &self.journal {
            Some(journal) if !journal.is_open() => Admitted::Nothing,
            _ if self.has_joined => Admitted::All,
            _ => Admitted::Live,
        }
    }

    pub(super) fn restore_events(&mut self, backlogs: Vec<Backlog>) {
        let Some(journal) = &self.journal else { return };
        let queues = self.runners.iter_mut().map(|it| (&*it.handler, &mut it.queue.others));
        restore(journal, backlogs, queues.collect(), &self.missed);
    }

    /// Drops the former run's events if the join has shown that the data directory is behind.
    pub(super) fn drop_refuted_events(&mut self) {
        let Some(journal) = &mut self.journal else { return };
        if journal.take_refutation() {
            for Runner { handler, queue, missed, .. } in &mut self.runners {
                let count = queue.others.take_if(|it| journal.is_former(it)).len() as u64;
                backlog::report_loss(script::name(&handler.command), count, MAY_HAVE_RUN, missed);
            }
        }
    }

    pub(super) fn write_journal(&mut self) {
        if let Some(journal) = &mut self.journal {
            journal.write(self.runners.iter().map(Runner::waiting));
        }
    }

    /// Takes the waiting user events, if there is a data directory. Returns a future that stores
    /// them, with the further `events` until the node stops or `end` is ready.
    pub(crate) fn store_events<F: Future>(
        &mut self,
        events: EventStream,
        end: F,
    ) -> impl Future<Output = ()> + use<F> {
        self.drop_refuted_events();
        let stop = self.journal.take().map(|mut journal| {
            let mut queues = Vec::new();
            for Runner { id, handler, queue, .. } in &mut self.runners {
                // Their commands have not begun.
                let unwritten = self.unwritten.iter().filter(|(_, it)| it.runner == *id);
                let mut events = Vec::from_iter(unwritten.map(|(_, it)| Arc::clone(&it.trigger)));
                for event in &events {
                    queue.finish(event);
                    journal.note_return(*id, event);
                }
                events.extend(queue.others.take_if(|it| it.query().is_none()));
                let mut waiting = UserQueue::default();
                self.missed.add(waiting.prepend(events));
                queues.push((*id, Arc::clone(handler), waiting));
            }
            self.unwritten.clear();
            LastWrite { journal, queues, missed: self.missed.for_handler() }
        });
        async {
            if let Some(stop) = stop {
                stop.run(events, end).await;
            }
        }
    }
}

/// The journal and the waiting events, from the beginning of a stop on.
struct LastWrite {
    journal: Journal,
    queues: Vec<(u64, Arc<Handler>, UserQueue)>,
    missed: MissedEvents,
}

impl LastWrite {
    async fn run(mut self, mut events: EventStream, end: impl Future) {
        // Without handlers, the stream is far behind, and nothing can be missed.
        let (mut end, mut has_ended) = (pin!(end), self.queues.is_empty());
        while !has_ended || self.journal.is_busy() {
            // A service manager may not wait for the end of the stop.
            self.journal.write(self.queues.iter().map(|(id, it, queue)| (*id, &**it, queue)));
            tokio::select! {
                biased;
                backlogs = self.journal.advance(&self.missed) => {
                    let queues = self.queues.iter_mut().map(|(_, it, queue)| (&**it, queue));
                    let backlogs = backlogs.unwrap_or_default();
                    restore(&self.journal, backlogs, queues.collect(), &self.missed);
                }
                item = events.next(), if !has_ended => match item {
                    Some(item) => self.add(item),
                    None => has_ended = true,
                },
                _ = &mut end, if !has_ended => has_ended = true,
            }
        }
        if !self.journal.is_open() {
            // The start has failed, so the next one finds the files as they were.
            return;
        }
        let queues = self.queues.iter().map(|(id, handler, queue)| (*id, &**handler, queue));
        let written = self.journal.close(queues.clone(), &self.missed).await;
        for (_, handler, queue) in queues.filter(|(.., queue)| queue.has_events()) {
            let (name, count) = (script::name(&handler.command), queue.events().count());
            match &written {
                Ok(()) => info!("event handler {name}: {count} events wait for the next start"),
                Err(why) => warn!("event handler {name}: {count} events may not be stored: {why}"),
            }
        }
    }

    /// Adds an event that arrives during the stop.
    fn add(&mut self, item: EventItem) {
        let count = match item {
            EventItem::User(event) => {
                let (trigger, mut handlers, mut dropped) =
                    (Arc::new(Trigger::User(event)), vec![], 0);
                if self.journal.is_former(&trigger) {
                    return;
                }
                for (id, _, queue) in self.queues.iter_mut().filter(|it| it.1.matches(&trigger)) {
                    if queue.push(&trigger) { handlers.push(*id) } else { dropped += 1 }
                }
                self.journal.note_arrival(&trigger, handlers);
                dropped
            }
            EventItem::Missed(count) => count,
            _ => 0,
        };
        if let Some(count) = self.missed.add(count) {
            warn!("event handlers missed {count} events during the stop: too many at once");
        }
    }
}
