//! The form of an instance as a key of its member.
//!
//! Readers skip unknown fields. So a host name stands in `address`, and all tags in one field: a
//! reader that missed a part would send clients to a wrong address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use swim_cluster::MemberView;
use swim_cluster::kv::{MAX_VALUE, Snapshot};

use crate::error::CatalogError;
use crate::instance::InstanceInfo;
use crate::location::Location;
use crate::service::Service;
use crate::status::Status;
use crate::tagged_address::TaggedAddress;

/// Begins the keys of instances. The ID follows, and the value is JSON.
pub const KEY_PREFIX: &str = "swim.service/";
/// Maximum bytes of a published reason.
const MAX_REASON: usize = 200;

/// The value of a key. Fields of later releases are skipped.
#[derive(Serialize, Deserialize)]
struct Record {
    name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    status: Status,
    weight: u16,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    metadata: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    reason: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    host_maintenance: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tagged_addresses: BTreeMap<String, TaggedAddress>,
}

/// Why an instance does not pass. The default takes no room in a record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Reason {
    text: String,
    is_host_in_maintenance: bool,
}

impl Reason {
    pub(crate) fn new(text: &str, is_host_in_maintenance: bool) -> Self {
        Self { text: short_line(text), is_host_in_maintenance }
    }

    /// Returns about the bytes that it adds to a record.
    pub(crate) fn size(&self) -> usize {
        let text = if self.text.is_empty() { 0 } else { r#","reason":"""#.len() + self.text.len() };
        text + usize::from(self.is_host_in_maintenance) * r#","host_maintenance":true"#.len()
    }
}

/// Returns the start of a text, as one line without control characters.
pub(crate) fn short_line(text: &str) -> String {
    let mut line = String::new();
    for letter in text.trim().chars().map(|it| if it.is_control() { ' ' } else { it }) {
        if line.len() + letter.len_utf8() > MAX_REASON {
            break;
        }
        line.push(letter);
    }
    line
}

pub(crate) fn key(id: &str) -> String {
    format!("{KEY_PREFIX}{id}")
}

/// Returns the value for a service. Without a reason, its length is the same for each status, so
/// that no size limit can refuse a change of status.
pub(crate) fn encode(service: &Service, status: Status, reason: &Reason) -> Vec<u8> {
    let record = Record {
        name: service.name.clone(),
        port: service.port(),
        status,
        weight: service.weight,
        address: service.address_text(),
        tags: service.tags.clone(),
        metadata: service.metadata.clone(),
        reason: reason.text.clone(),
        host_maintenance: reason.is_host_in_maintenance,
        tagged_addresses: service.tagged_addresses.clone(),
    };
    let mut value = serde_json::to_vec(&record).expect("all keys are text");
    value.resize(value.len() + Status::Maintenance.as_str().len() - status.as_str().len(), b' ');
    debug_assert!(
        status == Status::Passing
            || reason.size() > 0
            || value.len() == encode_plain(service).len(),
        "a value without a reason has the same length for each status"
    );
    value
}

/// Returns the value by which a service counts for the size limits.
pub(crate) fn encode_plain(service: &Service) -> Vec<u8> {
    encode(service, Status::Passing, &Reason::default())
}

/// Refuses a service that does not fit into one value. No setting raises that limit.
pub(crate) fn check_record_size(service: &Service) -> Result<(), CatalogError> {
    match encode_plain(service).len() {
        ..=MAX_VALUE => Ok(()),
        len => Err(CatalogError::Invalid(format!(
            "the service {:?} has {len} bytes, above the limit of {MAX_VALUE} for one service: \
             shorten its tags, metadata or tagged addresses",
            service.id()
        ))),
    }
}

/// Reads a key of a member. Returns `None` unless it is a valid service.
pub(crate) fn decode(
    member: &str,
    member_address: IpAddr,
    key: &str,
    value: &[u8],
) -> Option<InstanceInfo> {
    let id = key.strip_prefix(KEY_PREFIX)?.to_owned();
    // serde would also take the fields from a list, which is too short to count for its memory.
    if !value.trim_ascii_start().starts_with(b"{") {
        return None;
    }
    let Record {
        name,
        port,
        status,
        weight,
        address,
        tags,
        metadata,
        reason,
        host_maintenance,
        tagged_addresses,
    } = serde_json::from_slice(value).ok()?;
    let mut service = Service::with_port(name, port);
    (service.id, service.weight) = (Some(id), weight);
    (service.tags, service.metadata) = (tags, metadata);
    service.tagged_addresses = tagged_addresses;
    if let Some(address) = address {
        service.set_address(&address);
    }
    service.validate_fields().ok()?;

    let ip = service.address.unwrap_or(member_address).to_canonical();
    let location = match (service.host_name, port) {
        (Some(host), _) => Location::Name { host, port },
        (None, Some(port)) => Location::Socket { address: (ip, port).into() },
        (None, None) => Location::Ip { host: ip },
    };
    let lower_case = service.name.to_ascii_lowercase();
    Some(InstanceInfo {
        spelling: (service.name != lower_case).then_some(service.name),
        service: lower_case,
        id: service.id?,
        member: member.to_owned(),
        member_address,
        location,
        tags: service.tags,
        metadata: service.metadata,
        weight,
        status,
        reason: (!reason.is_empty()).then(|| short_line(&reason)),
        is_host_in_maintenance: host_maintenance,
        tagged_addresses: service.tagged_addresses,
    })
}

/// Returns the instance with this ID in the keys of a member.
pub fn find_instance(member: &MemberView, keys: &Snapshot, id: &str) -> Option<InstanceInfo> {
    let key = key(id);
    decode(member.name(), member.address().ip(), &key, keys.get(&key)?)
}
