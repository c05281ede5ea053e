//! Keys and services of the agents. Their number stays, but each change brings a new name, so that
//! anything that remains of a removed one adds up.

use std::time::Duration;

use swim_catalog::{Catalog, CatalogError, Check, Service};
use swim_cluster::Node;

/// Service of which every agent has an instance.
const WEB: &str = "web";
/// Time without a report after which its check fails.
const TTL: Duration = Duration::from_secs(120);
const PREFIX: &str = "soak/";

/// Replaces the agent's key.
pub(crate) async fn write_key(node: Node, number: u32) {
    let kv = node.kv();
    let written = kv.update(|batch| {
        batch.remove_prefix(PREFIX);
        batch.set(format!("{PREFIX}{number:08x}"), [0; 64]);
    });
    // The agent may be stopping.
    let _ = written.await;
}

/// Replaces the agent's own service, and reports on its instance of the common one.
pub(crate) async fn change_services(catalog: Catalog, number: u32) -> Result<(), CatalogError> {
    let mut web = Service::new(WEB, 80);
    web.checks.push(Check::ttl(TTL));
    catalog.configure(vec![web, Service::new(format!("job-{number:08x}"), 81)]).await?;
    let fails = number.is_multiple_of(5);
    catalog.report(WEB, if fails { Err("broken".to_owned()) } else { Ok(String::new()) })
}

/// Returns the first difference between an agent's copies and the data of the running agents.
pub(crate) fn difference(node: &Node, catalog: &Catalog, owners: &[&Node]) -> Option<String> {
    let (by, copies) = (node.name(), node.kv().all());
    for owner in owners {
        let (name, originals) = (owner.name(), owner.kv().all());
        match (copies.of(name), originals.of(name)) {
            (Some(copy), Some(own)) if copy.prefix(PREFIX).eq(own.prefix(PREFIX)) => {}
            _ => return Some(format!("{by} lacks the latest key of {name}")),
        }
    }
    let (instances, expected) = (catalog.summary().instances, 2 * owners.len());
    (instances != expected).then(|| format!("{by} has {instances} instances instead of {expected}"))
}
