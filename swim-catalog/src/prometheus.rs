//! Targets for Prometheus, in the format of its `http_sd_configs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::SocketAddr;

use serde::Serialize;
use swim_cluster::{MemberState, MemberView, Members};

use crate::instance::{Instance, InstanceInfo};
use crate::status::Status;

/// One target with its labels. A list of them is the answer to Prometheus.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(
    feature = "_schemas",
    derive(schemars::JsonSchema),
    schemars(rename = "PrometheusTarget")
)]
pub struct Target {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

impl Target {
    fn new(
        address: impl Display,
        labels: &[(&str, &str)],
        metadata: &BTreeMap<String, String>,
    ) -> Self {
        let label = |(name, value): &(&str, &str)| (format!("__meta_swim_{name}"), (*value).into());
        let labels = labels.iter().map(label).collect();
        let pairs = metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        Self { targets: [address.to_string()], labels }.with_pairs("metadata", pairs)
    }

    fn with_pairs<'a>(
        mut self,
        kind: &str,
        pairs: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        for (key, value) in pairs {
            let key = key.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
            self.labels.insert(format!("__meta_swim_{kind}_{key}"), value.to_owned());
        }
        self
    }

    /// Adds the metadata of an instance's member, as the labels `__meta_swim_member_metadata_KEY`.
    #[must_use]
    pub fn with_member_metadata(self, members: &Members) -> Self {
        let member =
            self.labels.get("__meta_swim_member").and_then(|it| members.views().get_any(it));
        self.with_pairs("member_metadata", member.into_iter().flat_map(MemberView::metadata))
    }

    /// Returns the target of an instance.
    pub fn of_instance(it: &Instance) -> Self {
        let names = [&it.service, &it.id, &it.member];
        Self::of_service(it.address, names, &it.tags, it.status, &it.metadata)
    }

    /// Returns the target of an instance, if it has a port.
    pub fn of_info(it: &InstanceInfo) -> Option<Self> {
        it.location.port()?;
        let names = [&it.service, &it.id, &it.member];
        Some(Self::of_service(&it.location, names, &it.tags, it.status, &it.metadata))
    }

    fn of_service(
        address: impl Display,
        [service, id, member]: [&String; 3],
        tags: &[String],
        status: Status,
        metadata: &BTreeMap<String, String>,
    ) -> Self {
        // Commas at both ends let one expression match a tag at any place.
        let tags = format!(",{},", tags.join(","));
        let labels = [
            ("service", service.as_str()),
            ("service_id", id),
            ("member", member),
            ("tags", &tags),
            ("status", status.as_str()),
        ];
        Self::new(address, &labels, metadata)
    }

    /// Returns the targets of the live members, whose HTTP APIs have this port.
    pub fn of_members(members: &Members, port: u16) -> Vec<Self> {
        members.views().live().map(|it| Self::of_member(it, port)).collect()
    }

    /// Returns those of the live, dead and `missing` members. A successor at the same IP address
    /// replaces an absent member, whose labels would otherwise go to the successor's metrics.
    #[doc(hidden)]
    pub fn of_expected_members(
        members: &Members,
        missing: &[(String, SocketAddr)],
        port: u16,
    ) -> Vec<Self> {
        let views = members.views();
        let dead = views.iter().filter(|it| it.state() == MemberState::Dead).chain(views.failed());
        let missing = missing.iter().map(|(name, address)| {
            Self::new(SocketAddr::new(address.ip(), port), &[("member", name)], &BTreeMap::new())
        });
        let mut all = Self::of_members(members, port);
        let mut taken = BTreeSet::from_iter(all.iter().map(|it| it.targets.clone()));
        let absent = dead.map(|it| Self::of_member(it, port)).chain(missing);
        all.extend(absent.filter(|it| taken.insert(it.targets.clone())));
        all
    }

    fn of_member(member: &MemberView, port: u16) -> Self {
        let address = SocketAddr::new(member.address().ip(), port);
        Self::new(address, &[("member", member.name())], &member.to_info().metadata)
    }
}
