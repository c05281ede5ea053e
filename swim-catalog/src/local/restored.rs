//! Decides from which stored report each check continues after a restart.
//!
//! The checks may have been edited while the agent was down. No such edit may turn a failure into a
//! healthy status, so the failure of a check that is gone passes to those that may replace it.

use std::collections::BTreeMap;

use crate::check::Check;
use crate::local::checks::{Plan, Verdict, own_words};
use crate::local::storage::{Report, Reports, is_position, report_keys};
use crate::service::Service;
use crate::status::Status;

/// Returns the plan and the report of each check, in their order.
pub(super) fn reports_for(service: &Service, reports: &Reports) -> Vec<(Plan, Option<Report>)> {
    let plans = Vec::from_iter(service.checks.iter().map(Check::plan));
    let mut stored = reports.of_service(service.id());
    let keys = report_keys(service.id(), plans.iter());
    let mut own = Vec::from_iter(keys.iter().map(|key| stored.remove(key)));
    for (plan, own) in plans.iter().zip(&mut own).filter(|(_, own)| own.is_none()) {
        *own = take_by_target(&mut stored, plan);
    }
    let failure = stored.values().find_map(failure_to_pass_on);
    // The key of a TTL check without an ID is only its position, which an edit may have changed.
    let mut by_position = stored.iter().filter(|(key, _)| is_position(key));
    let moved_failure = by_position.find_map(|(_, report)| report.to_failure());
    let choose = |(plan, own): (&Plan, Option<Report>)| {
        let has_id = plan.labels.id.is_some();
        let starts_healthy = plan.timing.initial_status.is_some_and(Status::is_healthy);
        match own {
            Some(own) if has_id => Some(own),
            Some(own) if own.ttl.is_some() && own.ttl != plan.ttl() => {
                failure.clone().or(Some(own))
            }
            Some(own) if plan.ttl().is_some() => moved_failure.clone().or(Some(own)),
            Some(own) => Some(own),
            None if reports.is_incomplete() && starts_healthy => {
                let verdict =
                    Verdict::new(Status::Critical, "the status from before the restart is lost");
                Some(Report::new(verdict, plan.ttl()))
            }
            None => failure.clone(),
        }
    };
    let chosen = Vec::from_iter(plans.iter().zip(own).map(choose));
    plans.into_iter().zip(chosen).collect()
}

/// The next check may be a TTL check, whose output is published. So it gets no foreign text.
fn failure_to_pass_on(report: &Report) -> Option<Report> {
    let mut failure = report.to_failure()?;
    if failure.ttl.is_none() {
        failure.output = own_words(&failure.output).unwrap_or_default().into();
    }
    Some(failure)
}

/// Takes the report of a check whose key has changed with a setting, although it tests the same. Of
/// several reports, a failure comes first.
fn take_by_target(stored: &mut BTreeMap<String, Report>, plan: &Plan) -> Option<Report> {
    let same = stored.iter().filter(|(_, it)| it.fingerprint == Some(plan.fingerprint()));
    let key = same.min_by_key(|(_, it)| it.status.is_healthy())?.0.clone();
    stored.remove(&key)
}
