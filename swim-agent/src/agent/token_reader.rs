//! Reads the token files again: when a request asks for it, and regularly.
//!
//! The reading has a thread of its own, and there is at most one. A disk that hangs thus stops
//! neither requests nor reloads.

use std::time::Duration;

use swim_admin::{Access, Rereading};
use swim_cli::output::printable;
use swim_cluster::swim_transport::internal::blocking;
use swim_config::settings::Settings;
use swim_config::settings::tokens::{PendingChanges, Reading, TokenFiles};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

/// Longest pause between two readings. An open stream sends no request, and a thief may wait until
/// the agent is idle. With the grace of a changed file, a removed token ends within 18 s.
const PERIOD: Duration = Duration::from_secs(4);

pub(super) struct TokenReader {
    access: watch::Sender<Access>,
    requests: Rereading,
    reading: Option<blocking::Task<Reading>>,
    /// Whether requests wait for the reading under way.
    is_requested: bool,
    next_reading: Instant,
    pending: PendingChanges,
    /// Those of the last reading, which are not logged again.
    problems: Vec<String>,
}

impl TokenReader {
    /// Makes the listeners ask for readings.
    pub(super) fn new(access: &watch::Sender<Access>) -> Self {
        let requests = Rereading::default();
        access.send_modify(|access| access.rereading = Some(requests.clone()));
        Self {
            access: access.clone(),
            requests,
            reading: None,
            is_requested: false,
            next_reading: Instant::now() + PERIOD,
            pending: PendingChanges::default(),
            problems: Vec::new(),
        }
    }

    /// Returns the tokens after the next reading. Apply them, and call [`finish`](Self::finish).
    /// Cancel safe.
    pub(super) async fn next(&mut self, applied: &Settings) -> TokenFiles {
        let known = applied.token_files();
        if self.reading.is_none() {
            self.is_requested = tokio::select! {
                biased;
                () = self.requests.wanted() => true,
                () = sleep_until(self.next_reading), if known.iter().next().is_some() => false,
            };
            self.next_reading = Instant::now() + PERIOD;
            let files = known.clone();
            // Without a thread, the next reading tries again.
            self.reading = blocking::try_spawn(&Handle::current(), move || files.read_again()).ok();
        }
        let Some(task) = &mut self.reading else { return known };
        // A reload that has changed the tokens meanwhile has the newer ones.
        let read = task.await.ok().filter(|read| read.known == known);
        self.reading = None;
        let Some(read) = read else { return known };
        for problem in read.problems.iter().filter(|it| !self.problems.contains(it)) {
            warn!("{}", printable(problem));
        }
        self.problems.clone_from(&read.problems);
        self.pending.settle(&read, self.is_requested, Instant::now().into_std())
    }

    /// Shows the problems of the last reading, and lets the waiting requests go on.
    pub(super) fn finish(&self) {
        // No right changes, so the open streams need not wake up.
        self.access.send_if_modified(|access| {
            access.token_problems.clone_from(&self.problems);
            false
        });
        if self.is_requested {
            self.requests.finish();
        }
    }
}
