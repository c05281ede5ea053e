//! Asks the agent about the hosts of a service, and about the steps that a query causes there.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use swim_catalog::internal::deploy::MarkState;

use super::Look;
use crate::client::Client;
use crate::commands::rollout::hosts::Hosts;
use crate::commands::rollout::members::States;
use crate::commands::rollout::records::{Scope, marks, records};
use crate::output::failure::Failure;
use crate::output::printable;

/// Time for which the reason of a failure may arrive after the reply of its member.
const REASON_TIME: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

/// Returns the members with an instance, or with the mark of a deploy. Of a member that has left,
/// only the record is known.
///
/// # Errors
/// There is none.
pub(super) fn hosts(
    client: &Client,
    service: &str,
    members: &States,
) -> Result<BTreeSet<String>, Failure> {
    let mut hosts = Hosts::read(client, service)?.all;
    hosts.retain(|name, it| it.has_service() || members.get(name).is_some_and(|it| it == "left"));
    if hosts.is_empty() {
        return Err(Failure::Failed(format!(
            "nothing was sent: no member has the service {service:?}"
        )));
    }
    Ok(hosts.into_keys().collect())
}

pub(super) fn look(client: &Client, service: &str) -> Result<Look, Failure> {
    let hosts = Hosts::read(client, service)?;
    let broken = hosts.all.iter().filter_map(|(name, it)| Some((name.clone(), it.breakage()?)));
    Ok(Look { ranks: hosts.ranks(), broken: broken.collect() })
}

/// Returns the time that steps take beyond the configured waits, if the query drains a service on
/// a selected member.
///
/// # Errors
/// It would also drain another service than the selected one.
pub(super) fn added_wait(
    client: &Client,
    query: &str,
    service: Option<&str>,
    is_selected: impl Fn(&String) -> bool,
) -> Result<Option<Duration>, Failure> {
    let mut records = records(client, Scope::default())?;
    records.retain(|it| is_selected(&it.member) && it.value.queries.contains(query));
    if let Some(service) = service
        && let Some(other) = records.iter().find(|it| !it.service.eq_ignore_ascii_case(service))
    {
        return Err(Failure::Failed(
            printable(&format!(
                "nothing was sent: the query {query} would also update {} on {}; use `swim deploy \
             {service} VERSION`, or update both on purpose with --member or --meta instead of \
             --service",
                other.service, other.member
            ))
            .into_owned(),
        ));
    }
    Ok(records.iter().map(|it| Duration::from_millis(it.value.added_wait_ms)).max())
}

/// Returns what the marks of these members say about the failure of a query. If it was sent to the
/// hosts of a service, each of them probably has a mark.
pub(super) fn failures(
    client: &Client,
    query: &str,
    is_for_service: bool,
    failed: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    if failed.is_empty() {
        return BTreeMap::new();
    }
    let deadline = Instant::now() + REASON_TIME;
    loop {
        // The failures are reported without their reasons then.
        let mut marks = marks(client, Scope::default()).unwrap_or_default();
        marks.retain(|it| it.value.query == query && failed.contains(&it.member));
        let ended = marks.iter().filter(|it| it.value.state != MarkState::Running);
        let reasons = BTreeMap::from_iter(ended.map(|it| (it.member.clone(), it.text())));
        let is_awaited = reasons.len() < failed.len()
            && (is_for_service || marks.iter().any(|it| it.value.state == MarkState::Running));
        if !is_awaited || Instant::now() >= deadline {
            return reasons;
        }
        sleep(POLL);
    }
}
