//! Members, instances and checks in the JSON of Consul.
//!
//! Each object has all fields that typed clients require. `CreateIndex` and `ModifyIndex` are
//! positions in the log of Consul's servers, and are 0 as in the answers of its agents.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use swim_cluster::{MemberState, MemberView, Members};
use swim_util::json::JsonText;
use swim_util::right::Grant;

use crate::hash::fnv1a;
use crate::instance::InstanceInfo;
use crate::service::MAINTENANCE_CHECK;
use crate::status::Status;
use crate::tagged_address::TaggedAddress;

/// Begins the ID of the combined check of an instance. The ID of the instance follows.
pub(super) const COMBINED_CHECK: &str = "service:";

/// Like `json!` for one object, but builds no tree, which takes several times as long as its text.
macro_rules! object {
    ($($field:ident: $value:expr),* $(; optional $last:ident: $option:expr)? $(,)?) => {{
        #[derive(Serialize)]
        #[allow(non_snake_case, reason = "the names are those of Consul")]
        struct Object<$($field),*> {
            $($field: $field,)*
            $(#[serde(skip_serializing_if = "Option::is_none")] $last: Option<Value>,)?
        }
        Object { $($field: $value,)* $($last: $option,)? }
    }};
}

pub(super) fn bytes(row: impl Serialize) -> Vec<u8> {
    // Room for the usual row of an instance.
    let mut bytes = Vec::with_capacity(2_048);
    serde_json::to_writer(&mut bytes, &row).expect("all keys are text");
    bytes
}

pub(super) fn text(value: Value) -> JsonText {
    JsonText::raw(bytes(value))
}

pub(super) fn list(rows: impl Iterator<Item = Value> + Send + 'static) -> JsonText {
    JsonText::list(rows.map(text))
}

/// Returns an object that has each row under the text of its field `key`.
pub(super) fn object(
    key: &'static str,
    rows: impl Iterator<Item = Value> + Send + 'static,
) -> JsonText {
    JsonText::object(rows.map(move |row| {
        let quoted = row[key].to_string();
        (quoted[1..quoted.len() - 1].to_owned(), text(row))
    }))
}

/// Returns the FNV-1a hash as 32 hexadecimal digits.
pub(super) fn hash(text: &str) -> String {
    format!("{:032x}", fnv1a(text))
}

/// Returns an ID in the form of a UUID. Traefik takes members with equal IDs for one.
pub(super) fn node_id(name: &str) -> String {
    let digits = hash(name);
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|range| &digits[range]).join("-")
}

/// Consul has no other status for a check that lacks a result, or for a maintenance.
pub(super) fn status(status: Status) -> &'static str {
    match status {
        Status::Passing | Status::Warning => status.as_str(),
        _ => "critical",
    }
}

/// Returns `None` if there are none. Consul then leaves out the field.
pub(super) fn tagged_addresses(all: &BTreeMap<String, TaggedAddress>) -> Option<Value> {
    let row = |it: &TaggedAddress| json!({"Address": it.address, "Port": it.port});
    (!all.is_empty()).then(|| all.iter().map(|(name, it)| (name, row(it))).collect())
}

/// One check, of a member unless it has a service.
#[derive(Default)]
pub(super) struct CheckRow<'a> {
    pub(super) member: &'a str,
    pub(super) id: Cow<'a, str>,
    pub(super) name: &'a str,
    pub(super) kind: &'a str,
    pub(super) status: &'a str,
    pub(super) notes: Cow<'a, str>,
    pub(super) output: &'a str,
    pub(super) service_id: &'a str,
    pub(super) service_name: &'a str,
    pub(super) service_tags: &'a [String],
}

impl Serialize for CheckRow<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let row = object! {
            CheckID: &self.id, CreateIndex: 0, Definition: json!({}), ModifyIndex: 0,
            Name: self.name, Node: self.member, Notes: &self.notes, Output: self.output,
            ServiceID: self.service_id, ServiceName: self.service_name,
            ServiceTags: self.service_tags, Status: self.status, Type: self.kind,
        };
        row.serialize(to)
    }
}

impl<'a> CheckRow<'a> {
    pub(super) fn json(self) -> Value {
        json!(self)
    }

    /// Returns the check that stands for a maintenance. Clients recognise it by its ID or its name.
    pub(super) fn maintenance(&self, reason: &'a str) -> Self {
        let (id, name) = match self.service_id {
            "" => ("_node_maintenance".to_owned(), "Node Maintenance Mode"),
            id => (format!("{MAINTENANCE_CHECK}{id}"), "Service Maintenance Mode"),
        };
        CheckRow {
            id: id.into(),
            name,
            kind: "maintenance",
            status: "critical",
            notes: reason.into(),
            ..*self
        }
    }
}

pub(super) fn host_maintenance<'a>(member: &'a str, reason: &'a str) -> CheckRow<'a> {
    CheckRow { member, ..CheckRow::default() }.maintenance(reason)
}

pub(super) fn member_check(member: &str, is_live: bool) -> CheckRow<'_> {
    let (status, output) =
        if is_live { ("passing", "") } else { ("critical", "the member is dead") };
    let (id, name) = ("serfHealth".into(), "Serf Health Status");
    CheckRow { member, id, name, status, output, ..CheckRow::default() }
}

/// The context of one answer about the cluster. It is cheap to clone.
#[derive(Clone)]
pub(super) struct View {
    pub(super) datacenter: Arc<str>,
    pub(super) members: Members,
    /// Changes with the metadata of the members that have instances.
    pub(super) metadata_version: u64,
    /// The pairs of the parameter `node-meta`.
    pub(super) required_metadata: Arc<[(String, String)]>,
    /// Without it, names are in lower case, on which the clients of a read-only API may rely.
    pub(super) keeps_spelling: bool,
    /// Decides which reasons the rows have, and so also which ones a filter can test.
    pub(super) grant: Grant,
}

impl View {
    /// Returns a member that is live or dead.
    pub(super) fn member(&self, name: &str) -> Option<&MemberView> {
        self.members.views().get_any(name).filter(|it| it.state() != MemberState::Left)
    }

    /// Returns the sorted names of the live and dead members that the client has selected.
    pub(super) fn member_names(&self) -> Vec<String> {
        let members = self.members.views();
        let names = members.iter().chain(members.failed()).map(MemberView::name);
        let is_shown = |name: &&str| self.member(name).is_some() && self.selects(name);
        let mut names: Vec<String> = names.filter(is_shown).map(str::to_owned).collect();
        names.sort();
        names
    }

    /// Finds a member by its name in any case, or by its ID.
    pub(super) fn find_member(&self, name: &str) -> Option<&MemberView> {
        let is_meant = |it: &String| it.eq_ignore_ascii_case(name) || node_id(it) == name;
        self.member(name).or_else(|| self.member(&self.member_names().into_iter().find(is_meant)?))
    }

    /// Returns true if the member has the metadata that the client requires.
    pub(super) fn selects(&self, member: &str) -> bool {
        let value = |key: &String| self.member(member)?.metadata_value(key);
        self.required_metadata.iter().all(|(key, required)| value(key) == Some(required))
    }

    pub(super) fn name<'a>(&self, instance: &'a InstanceInfo) -> &'a str {
        if self.keeps_spelling { instance.name() } else { &instance.service }
    }

    fn metadata(&self, member: &str) -> BTreeMap<&str, &str> {
        self.member(member).into_iter().flat_map(MemberView::metadata).collect()
    }

    pub(super) fn node(&self, member: &str, address: IpAddr) -> impl Serialize {
        let address = address.to_canonical();
        object! {
            Address: address, CreateIndex: 0, Datacenter: &*self.datacenter, ID: node_id(member),
            Meta: self.metadata(member), ModifyIndex: 0, Node: member,
            TaggedAddresses: BTreeMap::from([("lan", address), ("wan", address)]),
        }
    }

    pub(super) fn service(&self, it: &InstanceInfo) -> impl Serialize {
        object! {
            Address: it.location.host(), CreateIndex: 0, EnableTagOverride: false, ID: &it.id,
            Kind: "", Meta: &it.metadata, ModifyIndex: 0, Port: it.location.port().unwrap_or(0),
            Service: self.name(it), Tags: &it.tags,
            Weights: object! { Passing: it.weight, Warning: it.weight };
            optional TaggedAddresses: tagged_addresses(&it.tagged_addresses),
        }
    }

    /// Returns a row of `catalog/service`: the node, and the service with a prefix on each field.
    pub(super) fn catalog_entry(&self, it: &InstanceInfo) -> Value {
        let (mut entry, mut service) =
            (json!(self.node(&it.member, it.member_address)), json!(self.service(it)));
        entry["NodeMeta"] = entry.as_object_mut().and_then(|it| it.remove("Meta")).into();
        entry["ServiceName"] = service["Service"].take();
        for field in
            ["Kind", "ID", "Tags", "Address", "Port", "Meta", "Weights", "EnableTagOverride"]
        {
            entry[format!("Service{field}")] = service[field].take();
        }
        if let Some(addresses) = service.get_mut("TaggedAddresses") {
            entry["ServiceTaggedAddresses"] = addresses.take();
        }
        entry
    }

    /// Returns a row of `health/service`. Only live members have instances.
    pub(super) fn health_entry(&self, it: &InstanceInfo) -> Vec<u8> {
        let mut checks = vec![member_check(&it.member, true), self.service_check(it)];
        if it.is_host_in_maintenance {
            checks.push(host_maintenance(&it.member, it.reason.as_deref().unwrap_or_default()));
        }
        let node = self.node(&it.member, it.member_address);
        bytes(object! { Checks: checks, Node: node, Service: self.service(it) })
    }

    /// Returns one check that stands for all of an instance, because only its status is published.
    pub(super) fn service_check<'a>(&self, it: &'a InstanceInfo) -> CheckRow<'a> {
        let (name, reason) = (self.name(it), it.reason.as_deref().unwrap_or_default());
        let row = CheckRow {
            member: &it.member,
            service_id: &it.id,
            service_name: name,
            service_tags: &it.tags,
            ..CheckRow::default()
        };
        if it.status == Status::Maintenance && !it.is_host_in_maintenance {
            return row.maintenance(reason);
        }
        let id = [COMBINED_CHECK, &it.id].concat().into();
        // Traefik reads the instances again only when one of these rows changes.
        let notes = it.location.to_string().into();
        let output = self.grant.shown_reason(it.status.as_str(), reason);
        CheckRow { id, name, notes, status: status(it.status), output, ..row }
    }
}
