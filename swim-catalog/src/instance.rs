//! An instance of a service, and its form as a key of its member.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::service::Service;
use crate::status::Status;

/// Begins the keys of instances. The ID follows, and the value is JSON.
pub const KEY_PREFIX: &str = "swim.service/";

/// A service on one live member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Instance {
    /// The name of the service, in lower case.
    pub service: String,
    /// Unique on its member.
    pub id: String,
    /// The name of the member.
    pub member: String,
    /// The advertised IP address of the member.
    pub member_address: IpAddr,
    /// Where clients reach the instance.
    pub address: SocketAddr,
    /// Texts by which clients select instances.
    pub tags: Vec<String>,
    /// Further facts for clients.
    pub metadata: BTreeMap<String, String>,
    /// The share of the traffic, for load balancers.
    pub weight: u16,
    /// The result of its checks.
    pub status: Status,
}

/// The value of a key. Fields of later releases are skipped.
#[derive(Serialize, Deserialize)]
struct Record {
    name: String,
    port: u16,
    status: Status,
    weight: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    metadata: BTreeMap<String, String>,
}

/// Returns the value for a service. Its length is the same for each status, so that no size limit
/// can refuse a change of status.
pub(crate) fn encode(service: &Service, status: Status) -> Vec<u8> {
    let Service { name, port, address, tags, metadata, weight, .. } = service.clone();
    let record = Record { name, port, status, weight, address, tags, metadata };
    let mut value = serde_json::to_vec(&record).expect("all keys are text");
    value.resize(value.len() + Status::Maintenance.as_str().len() - status.as_str().len(), b' ');
    value
}

impl Instance {
    /// Reads a key of a member. Returns `None` unless it is a valid service.
    pub(crate) fn decode((member, ip): (&str, IpAddr), key: &str, value: &[u8]) -> Option<Self> {
        let id = key.strip_prefix(KEY_PREFIX)?.to_owned();
        // serde would also take the fields from a list, which is too short to count for its memory.
        if !value.trim_ascii_start().starts_with(b"{") {
            return None;
        }
        let Record { name, port, status, weight, address, tags, metadata } =
            serde_json::from_slice(value).ok()?;
        let checks = Vec::new();
        let service = Service { name, id: Some(id), port, address, tags, metadata, weight, checks };
        service.validate().ok()?;
        Some(Self {
            service: service.name.to_ascii_lowercase(),
            id: service.id?,
            member: member.to_owned(),
            member_address: ip,
            address: (address.unwrap_or(ip).to_canonical(), port).into(),
            tags: service.tags,
            metadata: service.metadata,
            weight,
            status,
        })
    }

    /// Returns true if clients should use the instance.
    pub fn is_healthy(&self) -> bool {
        self.status == Status::Passing
    }
}
