//! The mark of a rolling deploy as a key of its member.
//!
//! The sender of a deploy reads the reason of a failure there. The next deploy finds the member by
//! it, even if a broken version has registered no instance.

use serde::{Deserialize, Serialize};

/// The reason of a mark while its deploy runs.
pub(crate) const DEPLOY_RUNS: &str = "deploy in progress";

/// The value of the key, in JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PublishedMark {
    /// The name of the query that has begun the deploy.
    pub query: String,
    /// The same as that of the instances.
    pub reason: String,
}

impl PublishedMark {
    /// Begins the key. The service follows, in lower case.
    pub const PREFIX: &str = "swim.deploy/";

    /// Returns false once the deploy has failed.
    pub fn is_running(&self) -> bool {
        self.reason == DEPLOY_RUNS
    }
}
