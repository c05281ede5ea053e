//! [`Failure`]: separates the faults of a service from those of the agent.

use std::io;

use swim_cluster::swim_transport::internal::is_shortage;

/// Why a run has not passed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The check has failed.
    Failed(String),
    /// The agent could not run the check. That says nothing about the service.
    NotRun(String),
}

impl Failure {
    /// Classifies the error of a call that opens or starts something.
    pub(super) fn of(error: &io::Error) -> Self {
        match is_shortage(error) {
            true => Self::NotRun(error.to_string()),
            false => Self::Failed(error.to_string()),
        }
    }

    /// Says which step has failed.
    pub(super) fn within(self, step: &str) -> Self {
        match self {
            Self::Failed(why) => Self::Failed(format!("{step}: {why}")),
            Self::NotRun(why) => Self::NotRun(format!("{step}: {why}")),
        }
    }
}
