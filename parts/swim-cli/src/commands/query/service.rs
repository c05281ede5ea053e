//! Asks the agent about the hosts of a service, and about the marks of their deploys.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use swim_admin::routes::services::{InstanceBody, ServicesBody};

use crate::client::Client;
use crate::commands::deploy_marks;
use crate::output::failure::Failure;

/// Time for which the reason of a failure may arrive after the reply of its member.
const REASON_TIME: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

fn list(client: &Client, service: &str) -> Result<ServicesBody, Failure> {
    client.get("/v1/services", &[("name", service.to_owned())])?.parse()
}

fn members(instances: impl Iterator<Item = InstanceBody>) -> BTreeSet<String> {
    instances.map(|it| it.instance.member).collect()
}

/// Returns the live and dead members with an instance, or with the mark of a deploy.
///
/// # Errors
/// There is none.
pub(super) fn hosts(client: &Client, service: &str) -> Result<BTreeSet<String>, Failure> {
    let marks = deploy_marks::list(client)?.into_iter();
    let marked = marks.filter(|it| it.service.eq_ignore_ascii_case(service)).map(|it| it.member);
    let ServicesBody { instances, other_instances, on_dead_members, .. } = list(client, service)?;
    let mut hosts = members(instances.into_iter().chain(other_instances).chain(on_dead_members));
    hosts.extend(marked);
    if hosts.is_empty() {
        return Err(Failure::Failed(format!(
            "nothing was sent: no member has the service {service:?}"
        )));
    }
    Ok(hosts)
}

/// Returns the members with a healthy instance. Backups count too.
pub(super) fn healthy_hosts(client: &Client, service: &str) -> Result<BTreeSet<String>, Failure> {
    let ServicesBody { instances, other_instances, .. } = list(client, service)?;
    Ok(members(instances.into_iter().chain(other_instances).filter(|it| it.instance.is_healthy())))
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
        let mut marks = deploy_marks::list(client).unwrap_or_default();
        marks.retain(|it| it.mark.query == query && failed.contains(&it.member));
        let ended = marks.iter().filter(|it| !it.mark.is_running());
        let reasons = BTreeMap::from_iter(ended.map(|it| (it.member.clone(), it.text())));
        let is_awaited = reasons.len() < failed.len()
            && (is_for_service || marks.iter().any(|it| it.mark.is_running()));
        if !is_awaited || Instant::now() >= deadline {
            return reasons;
        }
        sleep(POLL);
    }
}
