//! Starts the commands of queued triggers in their order, and ends them at a stop.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::{Dispatcher, Removed};
use crate::command::{self, Failed, Surroundings};
use crate::filter::{Handler, Input};
use crate::queue::max_commands;
use crate::retries::Sequel;
use crate::runner::Runner;
use crate::script;
use crate::stderr::Quota;
use crate::trigger::Trigger;

/// Time after a stop in which waiting member events still start.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Further time that running commands have before SIGTERM.
const FINISH_TIME: Duration = Duration::from_secs(3);
/// Time from SIGTERM to SIGKILL.
const TERMINATE_TIME: Duration = Duration::from_secs(2);

/// A command that has ended.
pub(super) struct Ended {
    runner: u64,
    trigger: Arc<Trigger>,
    has_failed: bool,
}

#[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "only deploys need it"))]
async fn run(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    [stopping, terminate]: [watch::Receiver<bool>; 2],
    quota: Quota,
) -> Result<(), Failed> {
    #[cfg(feature = "catalog")]
    if let Some(draining) = &handler.drain {
        let step =
            crate::deploy::Step { surroundings, handler, draining, trigger, stopping, terminate };
        return Box::pin(step.run(quota)).await;
    }
    command::run(surroundings, handler, trigger, terminate, quota).await
}

impl Dispatcher {
    /// Starts the commands whose turn it is. Serf runs one script at a time, so its scripts share
    /// one order of member events: a join script and a leave script often edit the same file.
    pub(super) fn start_commands(&mut self) {
        let is_shared = |handler: &Handler| handler.input == Input::Serf && !handler.is_parallel;
        let shared = self.runners.iter().filter(|runner| is_shared(&runner.handler));
        let turn = shared.filter_map(|runner| Some((runner.queue.turn()?, runner.id))).min();
        let max = max_commands(self.surroundings.descriptors, self.runners.len());
        for Runner { id, handler, queue, retries, quota, .. } in &mut self.runners {
            let is_first = !is_shared(handler) || turn.is_some_and(|(_, first)| first == *id);
            // A shared runner that waits holds the turn, and so delays all of Serf's scripts.
            let is_ahead = |it: &Removed| {
                if is_shared(handler) { it.input == Input::Serf } else { *id > it.last_old }
            };
            let has_turn = is_first && !self.removed.iter().any(is_ahead);
            let max_member_events = if handler.is_parallel { max } else { 1 };
            let mut next = || {
                let event = has_turn.then(|| queue.start_member_event(max_member_events));
                event.flatten().or_else(|| queue.start_other(max))
            };
            while let Some(trigger) = next() {
                retries.start(&trigger);
                let (id, handler) = (*id, Arc::clone(handler));
                let (surroundings, quota) = (Arc::clone(&self.surroundings), quota.clone());
                let signals = [&self.stopping, &self.terminate].map(watch::Sender::subscribe);
                self.commands.spawn(async move {
                    let result = run(&surroundings, &handler, &trigger, signals, quota).await;
                    Ended { runner: id, trigger, has_failed: result.is_err() }
                });
            }
        }
        debug_assert!(
            self.runners
                .iter()
                .filter(|it| is_shared(&it.handler) && it.queue.turn() == Some(0))
                .count()
                + self.removed.iter().filter(|it| it.input == Input::Serf).count()
                <= 1,
            "Serf's ordered scripts run one member event at a time, also across a reload"
        );
    }

    pub(super) fn finish(&mut self, ended: Option<Ended>) {
        let Some(Ended { runner: id, trigger, has_failed }) = ended else { return };
        let is_member_event = trigger.user_event().is_none();
        self.status.failures.fetch_add(has_failed.into(), Relaxed);
        self.removed.retain(|it| !is_member_event || it.id != id);
        let Some(runner) = self.runners.iter_mut().find(|runner| runner.id == id) else { return };
        runner.queue.finish(is_member_event);
        let failing = runner.retries.failing();
        match runner.retries.finish(&trigger, has_failed) {
            Sequel::Nothing => {}
            Sequel::Repeat(successor) => {
                self.last_number += 1;
                runner.repeat(self.last_number, &successor);
            }
            Sequel::Missed => runner.count_missed("too many retries wait"),
        }
        if runner.retries.failing() != failing {
            self.publish_retries();
        }
    }

    /// Runs commands until none runs or waits, at most for this time.
    async fn run_remaining(&mut self, time: Duration) {
        let all = async {
            self.start_commands();
            while let Some(ended) = self.commands.join_next().await {
                self.finish(ended.ok());
                self.start_commands();
            }
        };
        // The caller goes on with the commands that are left.
        let _ = timeout(time, all).await;
    }

    /// Gives the commands time to finish, then sends them SIGTERM. Dropping this kills the rest.
    ///
    /// Only member events still start. Waiting queries are dropped at once, and so are the user
    /// events that were not [stored](Self::store_events).
    pub(crate) async fn stop(mut self) {
        self.stopping.send_replace(true);
        let mut dropped: Vec<u64> =
            self.runners.iter_mut().map(|it| it.queue.others.take_all().len() as u64).collect();
        self.run_remaining(DRAIN_TIME).await;
        self.settle();
        let mut is_complete = true;
        for (runner, dropped) in self.runners.iter_mut().zip(&mut dropped) {
            let member_events = runner.queue.take_member_events().len() as u64;
            is_complete &= member_events == 0;
            *dropped += member_events;
        }
        self.run_remaining(FINISH_TIME).await;
        // Otherwise the next start reports the members that went again.
        if is_complete {
            self.settle();
        }
        self.known.save();
        self.items.save();
        for (Runner { handler, queue, missed, .. }, dropped) in self.runners.iter().zip(dropped) {
            missed.add(dropped);
            if dropped > 0 || queue.running() > 0 {
                let name = script::name(&handler.command);
                let (running, missed) = (queue.running(), missed.count());
                warn!(
                    "event handler {name}: stopped with the agent, which killed {running} \
                     commands; it missed {missed} events"
                );
            }
        }
        self.terminate.send_replace(true);
        self.run_remaining(TERMINATE_TIME).await;
        self.commands.shutdown().await;
        tokio::join!(self.known.flush(), self.items.flush());
    }
}
