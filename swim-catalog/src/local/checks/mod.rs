//! Health checks: their runs, their schedule, and the thresholds against flapping.
//!
//! `parse.rs` turns a [`Check`](crate::Check) into a [`Plan`], and the code that runs checks reads
//! only that.

mod authorities;
mod blocking;
mod capacity;
mod client_certificate;
mod command;
mod connect;
mod failure;
mod grpc;
mod http;
mod lookups;
mod own_words;
mod parse;
mod plan;
mod probe;
mod request;
mod schedule;
mod slots;
mod tcp;
mod tls;
mod tls_files;

use std::sync::Arc;

use crate::status::Status;
pub use authorities::tls_client;
pub(crate) use capacity::{Capacity, PublishedOutput};
#[cfg(test)]
pub(crate) use failure::Failure;
pub(crate) use lookups::{Lookups, Name as Lookup};
pub(crate) use own_words::own_words;
pub use parse::Mistake;
pub(crate) use plan::{Plan, Timing};
use probe::Probe;
pub(crate) use schedule::LastRun;
use schedule::Schedule;

/// Characters of a result that are kept.
const MAX_OUTPUT: usize = 512;

/// The result of one run in words; an error if it has failed.
pub(crate) type Outcome = Result<String, String>;

/// Runs one check by HTTP, TCP, gRPC or command again and again.
pub(crate) struct Runner {
    plan: Arc<Plan>,
    schedule: Schedule<Probe>,
}

impl Runner {
    pub(crate) fn new(plan: Arc<Plan>, capacity: Arc<Capacity>, last: LastRun) -> Self {
        Self { plan, schedule: Schedule::new(Arc::clone(&capacity), Probe::new(capacity), last) }
    }

    pub(crate) fn last_run(&self) -> LastRun {
        self.schedule.last
    }

    /// Waits for the next result, and returns its status and its text.
    pub(crate) async fn next(&mut self) -> (Status, String) {
        let outcome = self.schedule.next(&self.plan).await;
        let is_warning = std::mem::take(&mut self.schedule.runs.is_warning);
        match outcome {
            Ok(text) | Err(text) if is_warning => (Status::Warning, text),
            Ok(text) => (Status::Passing, text),
            Err(text) => (Status::Critical, text),
        }
    }

    /// Lets the next run begin within a second.
    pub(crate) fn repeat_soon(&mut self) {
        self.schedule.repeat_soon();
    }

    /// Returns true if the last result only says that the agent cannot run the check.
    pub(crate) fn is_delayed(&self) -> bool {
        self.schedule.is_delayed()
    }
}

/// The status of a check after its thresholds.
#[derive(Debug, Clone)]
pub(crate) struct Verdict {
    pub(crate) status: Status,
    /// Shared with the stored report.
    pub(crate) output: Arc<str>,
    /// Results in a row that contradict the status.
    pub(crate) streak: u8,
    /// Whether a client has reported the output as that of its script.
    pub(crate) is_of_script: bool,
}

/// The text of a report to a TTL check.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ReportText<'a> {
    /// Words that were written for the operators of all members.
    Note(&'a str),
    /// All that a script has printed. It may have secrets, like the output of a command.
    ScriptOutput(&'a str),
}

impl Default for Verdict {
    fn default() -> Self {
        Self { status: Status::Starting, output: Arc::default(), streak: 0, is_of_script: false }
    }
}

impl Verdict {
    /// Creates a verdict in the agent's own words.
    pub(crate) fn new(status: Status, output: &str) -> Self {
        Self { status, output: output.into(), ..Self::default() }
    }

    /// Counts a result. Returns true if the status has changed.
    pub(crate) fn record(&mut self, timing: &Timing, status: Status, output: &str) -> bool {
        let needed = match (self.status.is_healthy(), status.is_healthy()) {
            (false, true) => timing.successes,
            (true, false) => timing.failures,
            // The thresholds protect clients, and these changes do not concern them.
            _ => None,
        };
        let output: String = output.trim().chars().take(MAX_OUTPUT).collect();
        if *self.output != output {
            self.output = output.into();
        }
        self.streak = if status == self.status { 0 } else { self.streak.saturating_add(1) };
        let before = self.status;
        if self.streak >= needed.unwrap_or(1) {
            (self.status, self.streak) = (status, 0);
        } else if before == Status::Passing
            && timing.failures_before_warning.is_some_and(|count| self.streak >= count)
        {
            self.status = Status::Warning;
        }
        self.status != before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statuses(timing: &Timing, results: &str) -> String {
        let mut verdict = Verdict::default();
        let statuses = results.chars().map(|result| {
            let status = if result == '+' { Status::Passing } else { Status::Critical };
            verdict.record(timing, status, "");
            &verdict.status.as_str()[..1]
        });
        statuses.collect()
    }

    #[test]
    fn status_changes_only_after_results_in_a_row() {
        let timing = Timing { successes: Some(2), failures: Some(3), ..Timing::default() };
        assert_eq!(statuses(&timing, "+-++--+---+-++"), "sccppppppccccp");
    }

    #[test]
    fn warning_precedes_the_failure() {
        let timing =
            Timing { failures_before_warning: Some(2), failures: Some(4), ..Timing::default() };
        assert_eq!(statuses(&timing, "+--+-----+"), "ppwppwwccp");
    }
}
