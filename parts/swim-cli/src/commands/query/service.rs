//! Asks the agent about the hosts of a service, and about the marks of their deploys.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use swim_admin::routes::kv::{EntriesBody, EntryBody};
use swim_admin::routes::services::{InstanceBody, ServicesBody};
use swim_catalog::internal::{DEPLOY_PREFIX, DEPLOY_RUNS};

use crate::client::Client;
use crate::output::failure::Failure;
use crate::output::printable;

/// Time for which the reason of a failure may arrive after the reply of its member.
const REASON_TIME: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

fn list(client: &Client, service: &str) -> Result<ServicesBody, Failure> {
    client.get("/v1/services", &[("name", service.to_owned())])?.parse()
}

fn members(instances: impl Iterator<Item = InstanceBody>) -> BTreeSet<String> {
    instances.map(|it| it.instance.member).collect()
}

/// Returns the marks of one service or of all. It fails until the agent has fetched all keys.
fn marks(client: &Client, service: Option<&str>) -> Result<Vec<EntryBody>, Failure> {
    let prefix = format!("{DEPLOY_PREFIX}{}", service.unwrap_or_default().to_ascii_lowercase());
    let body: EntriesBody = client.get("/v1/kv", &[("prefix", prefix.clone())])?.parse()?;
    Ok(body.entries.into_iter().filter(|it| service.is_none() || it.key == prefix).collect())
}

/// Returns the live and dead members with an instance, or with the mark of a deploy.
///
/// # Errors
/// There is none.
pub(super) fn hosts(client: &Client, service: &str) -> Result<BTreeSet<String>, Failure> {
    let marked = marks(client, Some(service))?.into_iter().map(|it| it.member);
    let ServicesBody { instances, other_instances, on_dead_members, .. } = list(client, service)?;
    let mut hosts = members(instances.into_iter().chain(other_instances).chain(on_dead_members));
    hosts.extend(marked);
    if hosts.is_empty() {
        return Err(Failure::Failed(format!("nothing was sent: no member has {service:?}")));
    }
    Ok(hosts)
}

/// Returns the members with a healthy instance. Backups count too.
pub(super) fn healthy_hosts(client: &Client, service: &str) -> Result<BTreeSet<String>, Failure> {
    let ServicesBody { instances, other_instances, .. } = list(client, service)?;
    Ok(members(instances.into_iter().chain(other_instances).filter(|it| it.instance.is_healthy())))
}

/// Returns what the marks of these members say about the failures of their handlers.
pub(super) fn failures(
    client: &Client,
    service: Option<&str>,
    failed: &BTreeSet<String>,
) -> BTreeMap<String, String> {
    if failed.is_empty() {
        return BTreeMap::new();
    }
    let deadline = Instant::now() + REASON_TIME;
    loop {
        // The failures are reported without their reasons then.
        let marks = marks(client, service).unwrap_or_default();
        let (running, ended): (Vec<_>, Vec<_>) = marks
            .into_iter()
            .filter(|it| failed.contains(&it.member))
            .partition(|it| it.value.as_deref() == Some(DEPLOY_RUNS));
        let reasons = BTreeMap::from_iter(ended.into_iter().map(|it| {
            let (service, reason) =
                (it.key.trim_start_matches(DEPLOY_PREFIX), it.value.unwrap_or_default());
            (it.member, format!("{}, and {} stays out", printable(&reason), printable(service)))
        }));
        let is_awaited = !running.is_empty() || service.is_some() && reasons.len() < failed.len();
        if !is_awaited || Instant::now() >= deadline {
            return reasons;
        }
        sleep(POLL);
    }
}
