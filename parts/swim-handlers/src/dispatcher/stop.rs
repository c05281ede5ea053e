//! Ends the commands when the agent stops.

use std::time::Duration;

use swim_cluster::UserEvent;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::{info, warn};

use super::Dispatcher;
use super::commands::Command;
use crate::runner::Runner;
use crate::script;

/// Time after a stop in which waiting member events still start.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// Time after a stop at which running commands get SIGTERM.
pub(crate) const FINISH_TIME: Duration = Duration::from_secs(5);
/// The same after a leave, for the commands of user events and queries. No restart repeats those.
/// It needs a limit, because a command that restarts its own agent waits for itself.
pub(crate) const LONG_FINISH_TIME: Duration = Duration::from_secs(30);

/// How long a stop may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Patience {
    /// The members report this agent as dead if it does not return soon.
    Short,
    /// The agent leaves, so nobody waits for it.
    Long,
    /// It is long, and a command makes use of that.
    Used,
}

impl Dispatcher {
    /// Runs commands until none of those that are `awaited` runs or waits, at most until
    /// `deadline`.
    async fn run_remaining(&mut self, deadline: Instant, is_awaited: fn(&Command) -> bool) {
        let all = async {
            self.start_commands();
            while self.running.iter().any(is_awaited)
                && let Some(ended) = self.commands.join_next().await
            {
                self.finish(ended.ok());
                self.start_commands();
            }
        };
        // The caller goes on with the commands that are left.
        let _ = timeout_at(deadline, all).await;
    }

    /// Gives the commands time to finish, then sends them SIGTERM. Dropping this kills the rest.
    ///
    /// Only member events still start. Waiting queries are dropped at once, and so are the user
    /// events that were not [stored](Self::store_events).
    pub(crate) async fn stop(mut self, patience: &watch::Sender<Patience>) {
        let begun = Instant::now();
        self.stopping.send_replace(true);
        // A service manager may kill the agent before these commands end.
        for (name, UserEvent { name: event, origin, ltime, .. }) in self.running_events() {
            info!(event, origin, ltime, "event handler {name}: this command runs at the stop");
        }
        let mut dropped: Vec<u64> =
            self.runners.iter_mut().map(|it| it.queue.others.take_all().len() as u64).collect();
        self.run_remaining(begun + DRAIN_TIME, |_| true).await;
        self.settle();
        let mut is_complete = true;
        for (runner, dropped) in self.runners.iter_mut().zip(&mut dropped) {
            let member_events = runner.queue.take_member_events().len() as u64;
            is_complete &= member_events == 0;
            *dropped += member_events;
        }
        self.run_remaining(begun + FINISH_TIME, |_| true).await;
        // Otherwise the next start reports the members that went again.
        if is_complete {
            self.settle();
        }
        self.known.save();
        self.items.save();
        self.reaps.save();
        let is_long = *patience.borrow() == Patience::Long
            && !self.running.iter().all(Command::is_for_member_event);
        let is_killed = |command: &&Command| !is_long || command.is_for_member_event();
        for (Runner { id, handler, missed, .. }, dropped) in self.runners.iter().zip(dropped) {
            missed.add(dropped);
            let killed =
                self.running.iter().filter(is_killed).filter(|it| it.runner == *id).count();
            if dropped > 0 || killed > 0 {
                let (name, missed) = (script::name(&handler.command), missed.count());
                warn!(
                    "event handler {name}: stopped with the agent, which killed {killed} \
                     commands; it missed {missed} events"
                );
            }
        }
        self.terminate[0].send_replace(true);
        if is_long {
            patience.send_replace(Patience::Used);
            let (count, limit) = (self.running.len(), LONG_FINISH_TIME.as_secs());
            info!("the stop waits up to {limit} s for {count} commands; a second signal ends them");
            self.run_remaining(begun + LONG_FINISH_TIME, |it| !it.is_for_member_event()).await;
        }
        for (name, UserEvent { name: event, origin, ltime, .. }) in self.running_events() {
            warn!(event, origin, ltime, "event handler {name}: the stop ends this command");
        }
        self.terminate[1].send_replace(true);
        while let Some(ended) = self.commands.join_next().await {
            self.finish(ended.ok());
        }
        tokio::join!(self.known.flush(), self.items.flush(), self.reaps.flush());
    }

    /// Returns the script and the event of each running command for a user event or a query.
    fn running_events(&self) -> impl Iterator<Item = (&str, &UserEvent)> {
        let commands = self.running.iter();
        commands
            .filter_map(|it| Some((script::name(&it.handler.command), it.trigger.user_event()?)))
    }
}
