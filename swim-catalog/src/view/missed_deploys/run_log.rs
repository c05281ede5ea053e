//! Logs who deploys which version, on every member. The hosts of the service log their own steps.

use std::time::{Duration, UNIX_EPOCH};

use swim_kv::internal::Entry;
use swim_util::duration;

use crate::deploy_record::{DeployRecord, Outcome, Update};

const TARGET: &str = "swim_catalog::deploys";
/// A line about an older update says so. The clocks of two hosts may differ by less.
const NOTABLE_DELAY: Duration = Duration::from_secs(5);

/// The numbers of the last runs of one service that this member has seen in each state. So a run has
/// at most three lines, however many hosts it has.
#[derive(Debug, Default)]
pub(super) struct RunLog {
    begun: u64,
    failed: u64,
    stopped: u64,
    finished: u64,
    /// The last run that has got a first line.
    logged: u64,
}

/// Returns true if this run has no such line yet, and notes that it gets one.
fn advance(logged: &mut u64, run: u64) -> bool {
    let is_new = run > *logged;
    *logged = run.max(*logged);
    is_new
}

/// Returns the age of an update that this member receives late, as after a partition.
fn began_ago(update: &Update) -> Option<String> {
    let age = UNIX_EPOCH.elapsed().ok()?.checked_sub(Duration::from_millis(update.at))?;
    (age >= NOTABLE_DELAY).then(|| duration::format(Duration::from_secs(age.as_secs())))
}

impl RunLog {
    /// Follows the record of a host. A record that this member sees for the first time is from the
    /// past. It gets a line only if it ends a logged run, as when a killed agent returns.
    pub(super) fn follow(&mut self, service: &str, member: &str, record: &Entry, is_first: bool) {
        let Some(DeployRecord { run, update, step, target, .. }) =
            DeployRecord::decode(record.value())
        else {
            return;
        };
        // A deploy by `swim query` has neither a version nor a run of its own.
        if let Some(update) = &update
            && let Some(version) = update.version.as_deref()
        {
            let (by, began_ago) = (update.by.as_str(), began_ago(update));
            if advance(&mut self.begun, run) && !is_first {
                self.logged = run;
                let is_recorded = update.outcome == Outcome::Recorded;
                if is_recorded {
                    // Such a run installs nothing, and needs no line for its end.
                    advance(&mut self.finished, run);
                }
                let verb = if is_recorded { "records a version" } else { "has begun" };
                tracing::info!(target: TARGET, service, version, by, member, began_ago, "deploy {verb}");
            }
            if let Outcome::Failed(failure) = &update.outcome
                && advance(&mut self.failed, run)
                && (!is_first || run == self.logged)
            {
                let reason = failure.text();
                tracing::warn!(target: TARGET, service, version, by, member, reason, "deploy has failed");
            }
        }
        if step.is_some_and(|it| it.is_last && it.run == Some(self.logged))
            && self.failed != self.logged
            && advance(&mut self.stopped, self.logged)
        {
            tracing::warn!(target: TARGET, service, member, "deploy has stopped");
        }
        if let Some(target) = target
            && advance(&mut self.finished, target.run)
            && !is_first
        {
            tracing::info!(target: TARGET, service, version = target.version, "deploy has finished");
        }
    }
}
