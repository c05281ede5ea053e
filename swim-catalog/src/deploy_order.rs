//! [`DeployOrder`]: the payload of the query that `swim deploy` sends to the hosts of a service.
//!
//! A host answers at once, with a [`DeployAnswer`]. Its record then shows how the step goes on.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::deploy_record::{Target, check_version};

/// `Ok` if the host has stored the change, or has begun its step. Otherwise it says why not.
pub type DeployAnswer = Result<(), String>;

/// The payload, in JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeployOrder {
    /// In lower case.
    pub service: String,
    /// The text that the handler gets.
    pub version: String,
    /// The operator, as the command states it.
    pub user: String,
    /// The number of the run: its Unix time in milliseconds, and above all visible runs. A plain
    /// counter would let the earlier side of a partition win, and a plain clock could block
    /// repairs.
    pub run: u64,
    /// The work for each addressed host.
    pub action: DeployAction,
}

/// The work for a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeployAction {
    /// Run the handler.
    Step {
        /// The time for which the instances must stay healthy afterwards.
        watch_ms: u64,
    },
    /// Store the version, and run nothing.
    Record,
    /// End the step of this run unless its command has begun, and note a failure since the step.
    Stop,
    /// Store that the run has finished on the whole service.
    Finish {
        /// See [`Target::skipped`].
        skipped: BTreeSet<String>,
    },
}

impl DeployOrder {
    /// The name of the query.
    pub const QUERY: &str = "swim.deploy";
    /// Maximum bytes of the user.
    pub const MAX_USER: usize = 64;
    /// Longest watch of a host.
    pub const MAX_WATCH: Duration = Duration::from_secs(3_600);
    /// JSON's numbers are exact up to here, and the next run can still be higher.
    const MAX_RUN: u64 = 1 << 53;

    /// Reads a payload.
    ///
    /// # Errors
    /// It is no order, or exceeds a limit.
    pub fn decode(payload: &[u8]) -> Result<Self, String> {
        let order: Self = serde_json::from_slice(payload)
            .map_err(|_| "this agent does not understand the order".to_owned())?;
        check_version(&order.version)?;
        let is_action_valid = match &order.action {
            DeployAction::Step { watch_ms } => Duration::from_millis(*watch_ms) <= Self::MAX_WATCH,
            DeployAction::Finish { skipped } => skipped.len() <= Target::MAX_SKIPPED,
            DeployAction::Record | DeployAction::Stop => true,
        };
        if !is_action_valid || order.user.len() > Self::MAX_USER || order.run > Self::MAX_RUN {
            return Err("the order exceeds a limit".to_owned());
        }
        Ok(order)
    }
}
