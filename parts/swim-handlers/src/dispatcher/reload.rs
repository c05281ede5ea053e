//! Replaces the list of handlers, and passes the waiting events of an edited one on.

use std::sync::Arc;

use tokio::sync::mpsc;
use tracing::{info, warn};

use super::{Dispatcher, Removed};
use crate::filter::Handler;
use crate::queue::Queue;
use crate::retries::Retries;
use crate::runner::Runner;
use crate::script;
use crate::stderr::Quota;
use crate::subscription::Subscription;
use crate::succession::{Traits, successors};
use crate::trigger::ServiceChange;

impl Dispatcher {
    /// Replaces the list of handlers. A handler keeps its runner if at most its timeout changes.
    pub(super) fn replace(&mut self, handlers: Vec<Handler>) {
        let mut previous = std::mem::take(&mut self.runners);
        let (mut added, last_old) = (0, self.last_number);
        for handler in handlers {
            let is_same = |runner: &Runner| {
                let mut old = Handler::clone(&runner.handler);
                old.timeout = handler.timeout;
                old == handler
            };
            let runner = match previous.iter().position(is_same) {
                Some(index) => Runner { handler: Arc::new(handler), ..previous.remove(index) },
                None => {
                    added += 1;
                    self.new_runner(handler)
                }
            };
            self.runners.push(runner);
        }
        self.pass_queues(&mut previous, last_old);
        if let Some(journal) = &mut self.journal {
            journal.note_handlers(!self.runners.is_empty());
        }
        // A new handler gets all items that exist. It may be the repair of one that has failed, so
        // it first gets the removals that are still open.
        for removal in previous.iter().flat_map(|it| it.retries.removals()) {
            self.last_number += 1;
            let new = self.runners.iter_mut().filter(|it| it.id > last_old);
            for runner in new.filter(|it| it.handler.matches(removal)) {
                runner.repeat(self.last_number, removal);
            }
        }
        self.pass_keys(Some(last_old));
        self.publish_retries();
        if added + previous.len() > 0 {
            info!("event handlers: {added} added, {} removed", previous.len());
        }
        for Runner { id, handler, mut queue, missed, .. } in previous {
            missed.add((queue.take_member_events().len() + queue.others.take_all().len()) as u64);
            if !handler.is_parallel && queue.turn().is_some() {
                self.removed.push(Removed { id, last_old, input: handler.input });
            }
            let name = script::name(&handler.command);
            match missed.count() {
                0 => info!("event handler {name}: removed"),
                missed => warn!("event handler {name}: removed, it missed {missed} events"),
            }
        }
    }

    fn new_runner(&mut self, handler: Handler) -> Runner {
        self.last_number += 1;
        Runner {
            id: self.last_number,
            services: handler.wants("service").then(|| self.subscribe(&handler)),
            handler: Arc::new(handler),
            queue: Queue::default(),
            retries: Retries::default(),
            missed: self.missed.for_handler(),
            quota: Quota::new(&self.background),
        }
    }

    fn subscribe(&self, handler: &Handler) -> mpsc::Receiver<ServiceChange> {
        let (sender, changes) = mpsc::channel(1);
        // Without a catalog, no change arrives.
        let _ = self.subscriptions.send(Subscription { handler: handler.clone(), changes: sender });
        changes
    }

    /// Passes the queues of `removed` runners to their successors, whose IDs are above `last_old`.
    fn pass_queues(&mut self, removed: &mut [Runner], last_old: u64) {
        let mut added = Vec::from_iter(self.runners.iter_mut().filter(|it| it.id > last_old));
        let old = Vec::from_iter(removed.iter().map(|it| Traits::of(&it.handler)));
        let new = Vec::from_iter(added.iter().map(|it| Traits::of(&it.handler)));
        for (runner, successor) in removed.iter_mut().zip(successors(&old, &new)) {
            if let Some(index) = successor {
                let unmatched = added[index].take_over(runner);
                runner.missed.add(unmatched);
            }
        }
    }
}
