//! One handler, with the events that wait for it.

use std::sync::Arc;

use swim_cluster::Decline;
use tokio::sync::mpsc;
use tracing::warn;

use crate::filter::Handler;
use crate::missed::MissedEvents;
use crate::queue::Queue;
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

impl Runner {
    /// Queues an event, whose `number` is above all earlier ones.
    pub(super) fn push(&mut self, number: u64, trigger: &Arc<Trigger>) {
        if !self.queue.push(number, trigger) {
            self.count_missed("too slow");
            trigger.decline(Decline::Busy);
        }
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
