//! An instance of a service, as clients get it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::location::Location;
use crate::priority;
use crate::status::Status;
use crate::tagged_address::TaggedAddress;

/// A service on one live member, at an IP address and a port.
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

impl Instance {
    /// Returns true if clients should use the instance.
    pub fn is_healthy(&self) -> bool {
        self.status.is_healthy()
    }

    /// Returns its [priority](crate::Service::set_priority). The default is 1.
    pub fn priority(&self) -> u16 {
        priority::of(&self.metadata)
    }
}

/// A service on one member, with the reason for its status. It may have a host name or no port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct InstanceInfo {
    /// The name of the service, in lower case.
    pub service: String,
    /// Unique on its member.
    pub id: String,
    /// The name of the member.
    pub member: String,
    /// The advertised IP address of the member.
    pub member_address: IpAddr,
    /// Where clients reach the instance.
    #[serde(flatten)]
    pub location: Location,
    /// Texts by which clients select instances.
    pub tags: Vec<String>,
    /// Further facts for clients.
    pub metadata: BTreeMap<String, String>,
    /// The share of the traffic, for load balancers.
    pub weight: u16,
    /// The result of its checks.
    pub status: Status,
    /// Why the instance does not pass, in one line of at most 200 bytes. It may be a minute old. A
    /// member with many such instances publishes only some of the reasons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the maintenance is that of the whole host. It is published like the reason.
    #[serde(rename = "host_maintenance", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_host_in_maintenance: bool,
    /// The name of the service as it was registered, if that has capital letters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spelling: Option<String>,
    /// Further addresses for clients, by a name such as `wan` or `grpc`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tagged_addresses: BTreeMap<String, TaggedAddress>,
}

impl InstanceInfo {
    /// Returns the name of the service as it was registered.
    pub fn name(&self) -> &str {
        self.spelling.as_deref().unwrap_or(&self.service)
    }

    /// Returns true if clients should use the instance.
    pub fn is_healthy(&self) -> bool {
        self.status.is_healthy()
    }

    /// Returns its [priority](crate::Service::set_priority). The default is 1.
    pub fn priority(&self) -> u16 {
        priority::of(&self.metadata)
    }

    /// Returns the priority for JSON, which leaves out the default.
    #[doc(hidden)]
    pub fn shown_priority(&self) -> Option<u16> {
        Some(self.priority()).filter(|it| *it != priority::DEFAULT)
    }

    /// Returns the instance, if it has an IP address and a port.
    pub fn to_instance(&self) -> Option<Instance> {
        self.clone().into_instance()
    }

    pub(crate) fn into_instance(self) -> Option<Instance> {
        let address = self.location.socket()?;
        let Self { service, id, member, member_address, tags, metadata, weight, status, .. } = self;
        Some(Instance {
            service,
            id,
            member,
            member_address,
            address,
            tags,
            metadata,
            weight,
            status,
        })
    }
}
