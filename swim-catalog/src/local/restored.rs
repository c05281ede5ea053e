//! Decides from which stored report each check continues after a restart.
//!
//! The checks may have been edited while the agent was down. No such edit may turn a failure into a
//! healthy status, so the failure of a check that is gone passes to those that may replace it.

use crate::local::checks::{Check, Verdict};
use crate::local::storage::{Report, Reports, is_position, report_keys};
use crate::service::Service;
use crate::status::Status;

/// Returns the report of each check, in their order.
pub(super) fn reports_for(service: &Service, reports: &Reports) -> Vec<Option<Report>> {
    let mut stored = reports.of_service(service.id());
    let own = Vec::from_iter(report_keys(service).iter().map(|key| stored.remove(key)));
    let failure = stored.values().find_map(Report::to_failure);
    // The key of a TTL check without an ID is only its position, which an edit may have changed.
    let mut by_position = stored.iter().filter(|(key, _)| is_position(key));
    let moved_failure = by_position.find_map(|(_, report)| report.to_failure());
    let choose = |(check, own): (&Check, Option<Report>)| match own {
        Some(own) if check.id.is_none() && own.ttl.is_some() && own.ttl != check.ttl => {
            failure.clone().or(Some(own))
        }
        Some(own) if check.id.is_none() && check.ttl.is_some() => {
            moved_failure.clone().or(Some(own))
        }
        Some(own) => Some(own),
        None if reports.is_incomplete() && check.initial_status.is_some_and(Status::is_healthy) => {
            let output = "the status from before the restart is lost".into();
            Some(Report::new(Verdict { status: Status::Critical, output, streak: 0 }, check.ttl))
        }
        None => failure.clone(),
    };
    service.checks.iter().zip(own).map(choose).collect()
}
