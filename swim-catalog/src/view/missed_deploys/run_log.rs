//! Logs who deploys which version, on every member. The hosts of the service log their own steps.

use swim_kv::internal::Entry;

use crate::deploy_record::{DeployRecord, Outcome};

const TARGET: &str = "swim_catalog::deploys";

/// The numbers of the last runs of one service that have a line of each kind. So a run has at most
/// three lines, however many hosts it has.
#[derive(Debug, Default)]
pub(super) struct RunLog {
    begun: u64,
    failed: u64,
    finished: u64,
    /// Such a run installs nothing, and needs no line for its end.
    recorded: u64,
}

/// Returns true if this run has no such line yet, and notes that it gets one.
fn advance(logged: &mut u64, run: u64) -> bool {
    let is_new = run > *logged;
    *logged = run.max(*logged);
    is_new
}

impl RunLog {
    /// Follows the record of a host. A record that this member sees for the first time is from the
    /// past, and gets no line.
    pub(super) fn follow(&mut self, service: &str, member: &str, record: &Entry, is_first: bool) {
        let Some(DeployRecord { run, update, target, .. }) = DeployRecord::decode(record.value())
        else {
            return;
        };
        // A deploy by `swim query` has neither a version nor a run of its own.
        if let Some(update) = &update
            && let Some(version) = update.version.as_deref()
        {
            let by = update.by.as_str();
            if advance(&mut self.begun, run) && !is_first {
                let is_recorded = update.outcome == Outcome::Recorded;
                if is_recorded {
                    self.recorded = run;
                }
                let verb = if is_recorded { "records a version" } else { "has begun" };
                tracing::info!(target: TARGET, service, version, by, member, "deploy {verb}");
            }
            if let Outcome::Failed(failure) = &update.outcome
                && advance(&mut self.failed, run)
                && !is_first
            {
                let reason = failure.text();
                tracing::warn!(target: TARGET, service, version, by, member, reason, "deploy has failed");
            }
        }
        if let Some(target) = target
            && advance(&mut self.finished, target.run)
            && !is_first
            && self.recorded != target.run
        {
            tracing::info!(target: TARGET, service, version = target.version, "deploy has finished");
        }
    }
}
