//! The mark of a rolling deploy as a key of its member.
//!
//! The sender of a deploy reads the reason of a failure there. The next deploy finds the member by
//! it, even if a broken version has registered no instance.

use serde::{Deserialize, Serialize};

/// The reason of a mark while its deploy runs.
const DEPLOY_RUNS: &str = "deploy in progress";

/// The value of the key, in JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PublishedMark {
    /// The name of the query that has begun the deploy.
    pub query: String,
    #[serde(rename = "reason")]
    /// The same as the reason of the instances.
    pub state: MarkState,
    /// See [`StepFailure::cause`](crate::deploy_record::StepFailure::cause).
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
}

/// Why a deploy keeps a service out. JSON has the reason of the instances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum MarkState {
    #[default]
    /// Its step has not put the service back yet.
    Running,
    /// With the reason.
    Failed(String),
}

impl From<String> for MarkState {
    fn from(reason: String) -> Self {
        if reason == DEPLOY_RUNS { Self::Running } else { Self::Failed(reason) }
    }
}

impl From<MarkState> for String {
    fn from(state: MarkState) -> Self {
        match state {
            MarkState::Running => DEPLOY_RUNS.to_owned(),
            MarkState::Failed(reason) => reason,
        }
    }
}

impl PublishedMark {
    /// Begins the key. The service follows, in lower case.
    pub const PREFIX: &str = "swim.deploy/";

    /// Returns the key for a service in lower case.
    pub fn key(service: &str) -> String {
        format!("{}{service}", Self::PREFIX)
    }

    /// Reads the value of a key.
    pub fn decode(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }
}
