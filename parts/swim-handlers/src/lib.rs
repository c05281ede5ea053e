//! Event handlers: commands that run when an event arrives.
//!
//! They have a separate thread, because starting a process blocks a thread for about a millisecond.
//! A command that takes too long is killed with its children.
//!
//! A reload can add and remove handlers. Unchanged handlers keep their queues. The running commands
//! of a removed handler continue, and its queue goes to the handler that replaces it.
//!
//! This crate is a part of the program `swim`. It offers nothing to other programs, so its items
//! are hidden, and any release may change them.
#![doc(hidden)]
#![forbid(unsafe_code)]

mod answer;
mod command;
#[cfg(feature = "catalog")]
mod deploy;
mod dispatcher;
pub mod filter;
mod input;
mod journal;
mod json;
mod missed;
mod queue;
mod reaps;
mod removals;
mod restart;
mod retries;
mod runner;
mod schedule;
pub mod script;
#[cfg(feature = "catalog")]
pub mod services;
mod shell;
pub mod stderr;
mod subscription;
mod succession;
mod trigger;
mod user_queue;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, thread};

use swim_util::handler_status::HandlerStatus;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::{runtime, time};

pub use command::Surroundings;
use dispatcher::stop::{FINISH_TIME, LONG_FINISH_TIME, Patience};
use dispatcher::{Dispatcher, Sources};
use filter::Handler;
pub use subscription::Subscription;
pub use trigger::ServiceChange;

/// Time limit for the end of the commands. It is a little longer than the dispatcher takes.
const STOP_TIMEOUT: Duration = Duration::from_millis(7_200);
/// The same for a [long stop](Handlers::allow_long_stop).
pub const LONG_STOP_TIMEOUT: Duration =
    STOP_TIMEOUT.saturating_sub(FINISH_TIME).saturating_add(LONG_FINISH_TIME);
/// Time limit for killing the last commands.
const KILL_TIMEOUT: Duration = Duration::from_millis(500);

/// Checks that the shell exists if there are handlers.
///
/// # Errors
/// There is no shell, as in some container images.
pub fn check_shell(handlers: &[Handler]) -> Result<(), String> {
    check_program(handlers, &shell::program())
}

fn check_program(handlers: &[Handler], shell: &Path) -> Result<(), String> {
    match fs::metadata(shell) {
        Err(error) if !handlers.is_empty() => {
            Err(format!("event handlers need {}: {error}", shell.display()))
        }
        _ => Ok(()),
    }
}

/// Handlers, and the position of the first event that they must get.
#[derive(Clone)]
pub struct List {
    handlers: Vec<Handler>,
    position: u64,
}

impl List {
    /// Returns handlers that receive all events from now on.
    pub fn new(handlers: Vec<Handler>, node: &swim_cluster::Node) -> Self {
        Self { handlers, position: node.events().position() }
    }
}

/// The event handlers of an agent. Dropping this kills their commands.
pub struct Handlers {
    /// Replaces the handlers with each list that it is sent.
    pub lists: watch::Sender<List>,
    /// The counters, and the handlers that wait for a retry.
    pub status: Arc<HandlerStatus>,
    started: watch::Sender<()>,
    patience: watch::Sender<Patience>,
    /// The thread starts to end its commands when this is dropped.
    stop: Option<oneshot::Sender<()>>,
    /// The thread kills its commands when this is dropped.
    kill: watch::Sender<()>,
    /// Closes when no command runs any more.
    commands_ended: watch::Receiver<()>,
    /// Closes when the waiting events are stored too.
    ended: watch::Receiver<()>,
}

impl Handlers {
    /// Starts handlers, which receive all events from now on.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub fn start(
        surroundings: Surroundings,
        handlers: Vec<Handler>,
        services: mpsc::UnboundedSender<Subscription>,
    ) -> io::Result<Self> {
        let status = Arc::default();
        // Subscribed before the thread runs, so that no event is lost.
        let node = &surroundings.node;
        let (lists, list) = watch::channel(List::new(handlers, node));
        let (started, has_started) = watch::channel(());
        let (events, queries) = (node.events(), node.queries());
        let mut sources = Sources { events, queries, lists: list, started: has_started };
        #[cfg(feature = "catalog")]
        let records = deploy::publish_handlers(surroundings.catalog.clone(), lists.subscribe());
        let patience = watch::Sender::new(Patience::Short);
        let of_thread = patience.clone();
        let mut dispatcher = Dispatcher::new(surroundings, Arc::clone(&status), services);
        let ((stop, stopped), (kill, mut killed)) = (oneshot::channel(), watch::channel(()));
        let (has_commands, commands_ended) = watch::channel(());
        let (alive, ended) = watch::channel(());
        let run = async move {
            tokio::select! {
                // The first poll creates the runners, which a stop needs to store events.
                biased;
                () = dispatcher.run(&mut sources) => {}
                _ = stopped => {}
            }
            // Queries are declined from here on.
            drop(sources.queries);
            let mut end = killed.clone();
            let storing = dispatcher.store_events(sources.events, end.changed());
            let commands = async {
                tokio::select! {
                    () = dispatcher.stop(&of_thread) => {}
                    _ = killed.changed() => {}
                }
                drop(has_commands);
            };
            tokio::join!(storing, commands);
        };
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        #[cfg(feature = "catalog")]
        runtime.spawn(swim_cluster::swim_transport::internal::boxed(records));
        thread::Builder::new().name("handlers".to_owned()).spawn(move || {
            runtime.block_on(run);
            // This kills the running commands.
            runtime.shutdown_background();
            drop(alive);
        })?;
        Ok(Self { lists, status, started, patience, stop: Some(stop), kill, commands_ended, ended })
    }

    /// Notes that the start of the agent can no longer fail. Until then, no user event begins, and
    /// the stored ones stay in their file.
    pub fn mark_started(&self) {
        self.started.send_replace(());
    }

    /// Lets a [stop](Self::stop) wait longer for the commands of user events and queries. Call it
    /// if the agent leaves.
    pub fn allow_long_stop(&self) {
        self.patience.send_replace(Patience::Long);
    }

    /// Starts no more commands for new events, and gives the others time to end. Returns a future
    /// for their end, and one for the storing of the waiting events, which ends after the node.
    pub fn stop(&mut self) -> [impl Future<Output = ()> + use<>; 2] {
        self.stop = None;
        // The thread may block on a disk that hangs, so there is a time limit.
        let (begun, patience) = (time::Instant::now(), self.patience.subscribe());
        [self.commands_ended.clone(), self.ended.clone()].map(|mut ended| {
            let patience = patience.clone();
            async move {
                let _ = time::timeout_at(begun + STOP_TIMEOUT, ended.changed()).await;
                if *patience.borrow() == Patience::Used {
                    let _ = time::timeout_at(begun + LONG_STOP_TIMEOUT, ended.changed()).await;
                }
            }
        })
    }

    /// Kills all running commands.
    pub async fn kill(mut self) {
        drop((self.stop, self.kill));
        let _ = time::timeout(KILL_TIMEOUT, self.ended.changed()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::check_program;
    use crate::filter::handler;

    #[test]
    fn handlers_need_a_shell() {
        let one = [handler("user=true").unwrap()];
        let why = check_program(&one, "/nowhere/sh".as_ref()).unwrap_err();
        assert!(why.contains("/nowhere/sh"), "{why}");
        assert_eq!(check_program(&[], "/nowhere/sh".as_ref()), Ok(()));
        let program = std::env::current_exe().unwrap();
        assert_eq!(check_program(&one, &program), Ok(()));
    }
}
