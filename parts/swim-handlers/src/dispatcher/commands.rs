//! Starts the commands of queued triggers in their order.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use swim_cluster::{Decline, ReceivedQuery};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Dispatcher, Removed};
use crate::command::{self, Failed, Surroundings};
use crate::filter::{Handler, Input};
use crate::queue::max_commands;
use crate::retries::Sequel;
use crate::runner::Runner;
use crate::stderr::Quota;
use crate::trigger::Trigger;

/// Time from SIGTERM to SIGKILL.
const TERMINATE_TIME: Duration = Duration::from_secs(2);

/// One run of a handler.
#[derive(Clone)]
pub(super) struct Command {
    pub(super) runner: u64,
    pub(super) handler: Arc<Handler>,
    pub(super) trigger: Arc<Trigger>,
    quota: Quota,
}

impl Command {
    /// Returns true unless it is for a user event or a query.
    pub(super) fn is_for_member_event(&self) -> bool {
        self.trigger.user_event().is_none()
    }
}

/// A command that has ended.
pub(super) struct Ended {
    command: Command,
    has_failed: bool,
}

/// Returns true if the sender has gone while the query has waited, or has lost this agent.
fn is_abandoned(query: &ReceivedQuery, Surroundings { node, .. }: &Surroundings) -> bool {
    let members = node.members();
    let has_gone = members.views().get_any(query.origin()).is_some_and(|it| !it.state().is_live());
    query.origin() != node.name() && (has_gone || members.is_isolated())
}

async fn run(
    surroundings: &Surroundings,
    handler: &Handler,
    trigger: &Trigger,
    signals: [watch::Receiver<bool>; 2],
    quota: Quota,
) -> Result<(), Failed> {
    if trigger.query().is_some_and(|query| is_abandoned(query, surroundings)) {
        trigger.decline(Decline::Busy);
        return Ok(());
    }
    #[cfg(feature = "catalog")]
    if let Some(draining) = &handler.drain {
        let step =
            crate::deploy::step::Step::new(surroundings, handler, draining, trigger, signals);
        return Box::pin(step.run(quota)).await;
    }
    let [_, terminate] = signals;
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
        let (admitted, mut ready) = (self.admitted(), Vec::new());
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
                event.flatten().or_else(|| queue.start_other(max, admitted))
            };
            while let Some(trigger) = next() {
                retries.start(&trigger);
                let batch =
                    self.journal.as_mut().and_then(|it| it.note_begin(*id, handler, &trigger));
                let (handler, quota) = (Arc::clone(handler), quota.clone());
                let command = Command { runner: *id, handler, trigger, quota };
                match batch {
                    Some(batch) => self.unwritten.push_back((batch, command)),
                    None => ready.push(command),
                }
            }
        }
        let is_written = |(batch, _): &mut (u64, Command)| {
            self.journal.as_ref().is_some_and(|it| it.has_written(*batch))
        };
        let written = std::iter::from_fn(|| self.unwritten.pop_front_if(is_written));
        for command in Vec::from_iter(written.map(|(_, command)| command).chain(ready)) {
            self.spawn(command);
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

    pub(super) fn decline_waiting_queries(&mut self) {
        let queues = self.runners.iter_mut().map(|it| &mut it.queue.others);
        let queries = queues.flat_map(|queue| queue.take_if(|it| it.query().is_some()));
        queries.for_each(|query| query.decline(Decline::Busy));
    }

    fn spawn(&mut self, command: Command) {
        let terminate = &self.terminate[usize::from(!command.is_for_member_event())];
        let signals = [&self.stopping, terminate].map(watch::Sender::subscribe);
        let (surroundings, mut terminate) = (Arc::clone(&self.surroundings), terminate.subscribe());
        self.running.push(command.clone());
        self.commands.spawn(async move {
            let Command { handler, trigger, quota, .. } = &command;
            let killed = async {
                drop(terminate.wait_for(|is_due| *is_due).await);
                sleep(TERMINATE_TIME).await;
            };
            let ended = run(&surroundings, handler, trigger, signals, quota.clone());
            let has_failed = tokio::select! {
                result = ended => result.is_err(),
                () = killed => true,
            };
            Ended { command, has_failed }
        });
    }

    pub(super) fn finish(&mut self, ended: Option<Ended>) {
        let Some(Ended { command, has_failed }) = ended else { return };
        let (is_member_event, id, trigger) =
            (command.is_for_member_event(), command.runner, command.trigger);
        self.status.failures.fetch_add(has_failed.into(), Relaxed);
        self.running.retain(|it| it.runner != id || !Arc::ptr_eq(&it.trigger, &trigger));
        self.removed.retain(|it| !is_member_event || it.id != id);
        if let Some(journal) = &mut self.journal {
            journal.note_end(id, &trigger);
        }
        self.runners.iter_mut().for_each(|it| it.queue.others.finish_inherited(id, &trigger));
        let Some(runner) = self.runners.iter_mut().find(|runner| runner.id == id) else { return };
        runner.queue.finish(&trigger);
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
}
