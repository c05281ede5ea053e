//! [`DeployRecord`]: the version of a service on one host, as a key of that host.
//!
//! Each host with a draining handler has one. A run of `swim deploy` follows its steps there, and
//! each reader finds the hosts that have missed a deploy.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use swim_util::text::is_unprintable;

/// Maximum bytes of a version.
const MAX_VERSION: usize = 128;

/// The value of the key, in JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeployRecord {
    /// The queries for which a handler drains the service.
    pub queries: BTreeSet<String>,
    /// The most that a step of `swim query` can take beyond its handler's timeout and two waits.
    pub added_wait_ms: u64,
    /// The number of the last run of `swim deploy` that has changed this host.
    pub run: u64,
    /// The value of `run` while the host had the version [`Update::before`].
    pub run_before: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    /// `None` until the first deploy, and after a start of a release without records.
    pub update: Option<Update>,
    /// The step that runs, or that has just ended without a change. It is not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
    #[serde(skip_serializing_if = "Option::is_none")]
    /// The latest finished run of the whole service that has reached this host.
    pub target: Option<Target>,
}

/// The last change of the version. It is stored before its command begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// `None` after `swim query`, whose payload may be secret.
    pub version: Option<String>,
    /// The version that has worked before it, if that is known.
    pub before: Option<String>,
    /// Unix time in milliseconds.
    pub at: u64,
    /// `USER@MEMBER`, or the member that has sent the query.
    pub by: String,
    /// The result so far.
    pub outcome: Outcome,
}

/// The result of an update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Its step still runs.
    Unfinished,
    /// The instances have stayed healthy until the end of the step.
    Ok,
    /// An operator has stated the version, and no command has run.
    Recorded,
    /// The host may run this version, the one before it, or none.
    Failed(StepFailure),
}

/// Why a step has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepFailure {
    /// All clients may read it.
    pub why: String,
    /// The published output of the check, or where to find more. It may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
}

/// A step of a rolling deploy on this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// `None` for a step of `swim query`.
    pub run: Option<u64>,
    /// The current one.
    pub phase: Phase,
    /// The longest time until the next phase. A duration needs no common clock.
    pub limit_ms: u64,
    /// Whether its run has stopped, so that no step follows on another host.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last: bool,
}

/// The phases of a step, in their order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The host is about to go out, so no other host may rely on it.
    Announced,
    /// It is out, and waits for its clients.
    Draining,
    /// The command runs, and then the checks.
    Updating,
    /// It is back, and must stay healthy.
    Watching,
    /// The step has ended before its command, for this reason.
    Refused(String),
}

/// The version of a finished run of the whole service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The number of that run.
    pub run: u64,
    /// The version that it has installed.
    pub version: String,
    /// The hosts that the run has left out on purpose.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub skipped: BTreeSet<String>,
}

impl Target {
    /// Maximum number of skipped hosts. Each host of the service publishes their names.
    pub const MAX_SKIPPED: usize = 64;
}

impl StepFailure {
    /// Returns a failure without a cause.
    pub fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), cause: String::new() }
    }

    /// Returns both parts as one text.
    pub fn text(&self) -> String {
        let Self { why, cause } = self;
        if cause.is_empty() { why.clone() } else { format!("{why}: {cause}") }
    }
}

/// Returns true if the handler of this query installs a version, unlike one for `restart`.
pub fn is_deploy_query(name: &str) -> bool {
    name.starts_with("deploy")
}

/// # Errors
/// The text is no version.
pub fn check_version(text: &str) -> Result<(), String> {
    if text.trim().is_empty() || text.len() > MAX_VERSION || text.contains(is_unprintable) {
        return Err(format!("a version has 1 to {MAX_VERSION} bytes of printable text"));
    }
    Ok(())
}

impl DeployRecord {
    /// Begins the key. The service follows, in lower case. 0.12.0 would take any key under the
    /// prefix of marks for a mark.
    pub const PREFIX: &str = "swim.deployed/";

    /// Returns the key for a service in lower case.
    pub fn key(service: &str) -> String {
        format!("{}{service}", Self::PREFIX)
    }

    /// Reads the value of a key.
    pub fn decode(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }

    /// Returns the version of the last update, even if that has failed.
    pub fn version(&self) -> Option<&str> {
        self.update.as_ref()?.version.as_deref()
    }

    /// Returns true if the last update has succeeded with this version, and no step runs.
    pub fn has_finished(&self, version: &str) -> bool {
        self.version() == Some(version) && self.has_worked() && self.running_step().is_none()
    }

    /// Returns the last version that has worked here, if it is known.
    pub fn working_version(&self) -> Option<&str> {
        let update = self.update.as_ref()?;
        match update.outcome {
            Outcome::Ok | Outcome::Recorded => update.version.as_deref(),
            Outcome::Unfinished | Outcome::Failed(_) => update.before.as_deref(),
        }
    }

    /// Returns the step, unless it has ended.
    pub fn running_step(&self) -> Option<&Step> {
        self.step.as_ref().filter(|it| !matches!(it.phase, Phase::Refused(_)))
    }

    /// Returns the highest number of a run in it.
    pub fn highest_run(&self) -> u64 {
        let step = self.step.as_ref().and_then(|it| it.run).unwrap_or(0);
        self.run.max(step).max(self.target.as_ref().map_or(0, |it| it.run))
    }

    /// Returns true if its `member` has missed the run of this target. After a failed update, the
    /// host may run either of two versions, and has missed the run if one of them has.
    pub fn has_missed(&self, member: &str, target: &Target) -> bool {
        let is_outdated = |run: u64, version: Option<&str>| {
            run < target.run && version.is_some_and(|it| it != target.version)
        };
        let has_failed = |it: &Update| matches!(it.outcome, Outcome::Failed(_));
        let may_be_outdated = is_outdated(self.run, self.version())
            || self.update.as_ref().is_some_and(has_failed)
                && is_outdated(self.run_before, self.working_version());
        may_be_outdated && !target.skipped.contains(member)
    }

    /// Returns true if the last update has succeeded, or was recorded.
    pub fn has_worked(&self) -> bool {
        self.update.as_ref().is_some_and(|it| matches!(it.outcome, Outcome::Ok | Outcome::Recorded))
    }

    /// Replaces the last update, and fills in the version before the new one.
    pub(crate) fn begin_update(&mut self, mut update: Update, run: Option<u64>) {
        if self.has_worked() {
            self.run_before = self.run;
        }
        update.before = self.working_version().map(str::to_owned);
        (self.update, self.run) = (Some(update), run.unwrap_or(self.run));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deploy(record: &mut DeployRecord, version: Option<&str>, outcome: Outcome) {
        let version = version.map(str::to_owned);
        let update = Update { version, before: None, at: 0, by: String::new(), outcome };
        record.begin_update(update, Some(record.run + 1));
    }

    #[test]
    fn version_before_is_the_last_that_has_worked() {
        let (mut record, failed) = (DeployRecord::default(), Outcome::Failed(StepFailure::new("")));
        for (version, outcome, before) in [
            (Some("v1"), Outcome::Recorded, None),
            (Some("v2"), failed, Some("v1")),
            (Some("v3"), Outcome::Unfinished, Some("v1")),
            (Some("v3"), Outcome::Ok, Some("v1")),
            (Some("v3"), Outcome::Ok, Some("v3")),
            (None, Outcome::Ok, Some("v3")),
            (Some("v4"), Outcome::Ok, None),
        ] {
            deploy(&mut record, version, outcome);
            assert_eq!(record.update.as_ref().unwrap().before.as_deref(), before, "{version:?}");
        }
    }

    #[test]
    fn only_an_older_known_other_version_has_missed() {
        let target = Target { run: 2, version: "v2".to_owned(), skipped: ["b".to_owned()].into() };
        for (member, run, version, has_missed) in [
            ("a", 1, Some("v1"), true),
            ("b", 1, Some("v1"), false),
            ("a", 1, Some("v2"), false),
            ("a", 1, None, false),
            ("a", 3, Some("v1"), false),
        ] {
            let mut record = DeployRecord { run: run - 1, ..DeployRecord::default() };
            deploy(&mut record, version, Outcome::Ok);
            assert_eq!(record.has_missed(member, &target), has_missed, "{member} {record:?}");
        }
    }

    #[test]
    fn failed_updates_do_not_change_what_was_missed() {
        let target = Target { run: 2, version: "v2".to_owned(), skipped: [].into() };
        // The last is a trial with `--member` after the target.
        for (run, version, has_missed) in [(1, "v1", true), (2, "v2", false), (3, "v1", false)] {
            let mut record = DeployRecord { run: run - 1, ..DeployRecord::default() };
            deploy(&mut record, Some(version), Outcome::Ok);
            for attempt in ["v2", "v3"] {
                deploy(&mut record, Some(attempt), Outcome::Failed(StepFailure::new("")));
                assert_eq!(record.has_missed("a", &target), has_missed, "{record:?}");
            }
            deploy(&mut record, Some("v2"), Outcome::Unfinished);
            assert!(!record.has_missed("a", &target), "it gets clients during its watch");
        }
    }

    #[test]
    fn version_is_short_printable_text() {
        assert_eq!(check_version(&"é".repeat(64)), Ok(()));
        for text in ["", " ", "v1\n", "\u{202e}1v", &"v".repeat(129)] {
            assert!(check_version(text).is_err(), "{text:?}");
        }
    }
}
