//! [`Running`]: one service of this member with its checks, and how much of them others see.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swim_cluster::internal::Right;
use tokio::time::Instant;

use crate::local::checks::{Check, Verdict};
use crate::local::monitor::Monitor;
use crate::local::publisher::Publication;
use crate::local::storage::{Report, report_keys};
use crate::record::Reason;
use crate::service::Service;
use crate::status::Status;

/// One check of a service of this member. If it does not pass, other members can get its name and
/// the start of its output as the reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct CheckState {
    /// `http`, `tcp`, `grpc`, `ttl` or `command`.
    pub kind: String,
    /// The status after the thresholds.
    pub status: Status,
    /// The last result in words.
    pub output: String,
    /// Selects the check in a report.
    #[serde(default)]
    pub id: String,
    /// The name that the check was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The notes that the check was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
}

/// A service of this member with its state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OwnService {
    /// The service as it was given. Its checks may have secrets.
    pub service: Arc<Service>,
    /// The status, which includes the maintenance of the host.
    pub status: Status,
    /// The state of each of its checks, in their order.
    pub checks: Vec<CheckState>,
    /// The reason of the service's own maintenance, which may be empty.
    pub maintenance: Option<String>,
}

/// A service with its checks.
pub(super) struct Running {
    pub(super) service: Arc<Service>,
    pub(super) maintenance: Option<String>,
    pub(super) monitors: Vec<Arc<Monitor>>,
    pub(super) publishes_output: bool,
}

impl Running {
    pub(super) fn publication(&self, host_maintenance: Option<&str>) -> Publication {
        let maintenances = [self.maintenance.as_deref(), host_maintenance].into_iter().flatten();
        let (status, reason) = match maintenances.min_by_key(|reason| reason.is_empty()) {
            Some(reason) => (Status::Maintenance, reason.to_owned()),
            None => self.worst_check(),
        };
        let reason = Reason::new(&reason, host_maintenance.is_some());
        Publication { service: Arc::clone(&self.service), status, reason }
    }

    /// Returns the status of the checks, and its reason.
    fn worst_check(&self) -> (Status, String) {
        let order = [Status::Critical, Status::Starting, Status::Warning];
        let verdicts = self.monitors.iter().map(|monitor| (&monitor.check, monitor.verdict()));
        let rank = |verdict: &Verdict| order.iter().position(|it| *it == verdict.status);
        match verdicts.filter(|it| rank(&it.1).is_some()).min_by_key(|it| rank(&it.1)) {
            None => (Status::Passing, String::new()),
            // Each start of an agent would publish such a reason for each of its services.
            Some((_, Verdict { status: Status::Starting, .. })) => {
                (Status::Starting, String::new())
            }
            Some((check, verdict)) => {
                let (status, output) = (verdict.status, self.shared_output(check, &verdict));
                let name = check.name.as_deref().unwrap_or(check.kind());
                let output = if output.is_empty() { status.as_str() } else { output };
                (status, format!("{name}: {output}"))
            }
        }
    }

    /// Returns the part of an output that other members get, and clients without all rights.
    fn shared_output<'a>(&self, check: &Check, verdict: &'a Verdict) -> &'a str {
        // The author of a command expects only its failures to be published.
        let is_private = check.command.is_some() && verdict.status == Status::Passing;
        if is_private || !self.publishes_output {
            ""
        } else {
            check.without_secrets(&verdict.output)
        }
    }

    /// Returns the checks as a client with this right sees them.
    pub(super) fn checks(&self, right: Right) -> Vec<CheckState> {
        let describe = |(at, monitor): (usize, &Arc<Monitor>)| {
            let (verdict, check) = (monitor.verdict(), &monitor.check);
            let output = match right {
                Right::Full => &verdict.output,
                _ => self.shared_output(check, &verdict),
            };
            let (name, notes) = (check.name.clone(), check.notes.clone());
            let (kind, id) = (check.kind().to_owned(), self.service.check_id(at));
            CheckState { kind, status: verdict.status, output: output.to_owned(), id, name, notes }
        };
        self.monitors.iter().enumerate().map(describe).collect()
    }

    /// Returns the last report of each check, by the key under which it is stored.
    pub(super) fn reports(&self) -> BTreeMap<String, Option<Report>> {
        let reports = self.monitors.iter().map(|it| it.last_report());
        report_keys(&self.service).into_iter().zip(reports).collect()
    }

    pub(super) fn postpone_removal(&self) {
        self.monitors.iter().for_each(|monitor| monitor.postpone_removal());
    }

    pub(super) fn removal_time(&self) -> Option<Instant> {
        if self.maintenance.is_some() {
            return None;
        }
        self.monitors.iter().filter_map(|monitor| monitor.removal_time()).min()
    }
}
