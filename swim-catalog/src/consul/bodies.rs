//! Instances in the JSON of Consul.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use swim_cluster::Node;
use swim_cluster::internal::json::JsonText;

use crate::instance::InstanceInfo;
use crate::listing::{Listing, Listings};
use crate::status::Status;

fn list(values: impl Iterator<Item = Value> + Send + 'static) -> JsonText {
    JsonText::list(values.map(|value| JsonText::raw(value.to_string())))
}

/// Returns an ID in the form of a UUID. Traefik takes members with equal IDs for one.
fn node_id(name: &str) -> String {
    const PRIME: u128 = 0x0100_0000_0000_0000_0000_013b;
    let step = |hash: u128, byte| (hash ^ u128::from(byte)).wrapping_mul(PRIME);
    let digits =
        format!("{:032x}", name.bytes().fold(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d, step));
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|range| &digits[range]).join("-")
}

pub(super) fn agent(node: &Node) -> Value {
    let (name, address) = (node.name(), node.advertise_addr());
    json!({
        "Config": {
            "Datacenter": node.cluster(), "NodeName": name, "NodeID": node_id(name),
            "Server": false,
        },
        "Member": {"Name": name, "Addr": address.ip(), "Port": address.port(), "Status": 1},
        "Meta": {},
    })
}

/// Returns each service with the tags of all its instances.
pub(super) fn services(all: Listings) -> JsonText {
    JsonText::object(
        all.by_service().map(|(name, found)| (name, list(found.tags().map(Value::from)))),
    )
}

pub(super) fn entries(
    found: impl Iterator<Item = Listing> + Send + 'static,
    datacenter: &str,
) -> JsonText {
    let datacenter = datacenter.to_owned();
    let entry = move |listing: Listing| {
        let it = &listing.info();
        json!({
            "Node": {
                "ID": node_id(&it.member), "Node": it.member, "Address": it.member_address,
                "Datacenter": datacenter, "Meta": {}, "TaggedAddresses": {},
            },
            "Service": {
                "ID": it.id, "Service": it.service, "Tags": it.tags, "Address": it.location.host(),
                "Port": it.location.port().unwrap_or(0), "Meta": it.metadata,
                "Weights": {"Passing": it.weight, "Warning": it.weight},
            },
            "Checks": [member_check(&it.member), service_check(it)],
        })
    };
    list(found.map(entry))
}

/// Returns the checks in this state, of all instances and their members.
pub(super) fn checks(all: Listings, state: &str) -> JsonText {
    let has = |status: &str| state == "any" || state == status;
    let (has_passing, has_critical) = (has("passing"), has("critical"));
    let mut hosts = BTreeSet::new();
    hosts.extend(all.iter().filter(|_| has_passing).map(|it| Arc::clone(&it.host)));
    let of_members = hosts.into_iter().map(|host| member_check(&host.name));
    let found = all.filter(move |it| if it.is_healthy() { has_passing } else { has_critical });
    list(of_members.chain(found.map(|it| service_check(&it.info()))))
}

/// Only live members have instances, so this check always passes.
fn member_check(member: &str) -> Value {
    json!({
        "Node": member, "CheckID": "serfHealth", "Name": "Serf Health Status", "Status": "passing",
        "Output": "", "ServiceID": "", "ServiceName": "", "ServiceTags": [],
    })
}

fn service_check(it: &InstanceInfo) -> Value {
    // Clients recognise maintenance by this ID.
    let prefix = if it.status == Status::Maintenance { "_service_maintenance" } else { "service" };
    json!({
        "Node": it.member, "CheckID": format!("{prefix}:{}", it.id), "Name": it.service,
        "Status": if it.is_healthy() { "passing" } else { "critical" }, "Output": "",
        "ServiceID": it.id, "ServiceName": it.service, "ServiceTags": it.tags,
    })
}
