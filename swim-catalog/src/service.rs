//! [`Service`]: what a member offers, and the limits of its fields.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::check::Check;
use crate::echo::Echo;
use crate::error::CatalogError;
use crate::priority;
use crate::tagged_address::TaggedAddress;

/// Maximum bytes of an ID. With the prefix, it fits into a key.
const MAX_ID: usize = 240;
/// Maximum number of metadata keys, and of tagged addresses.
const MAX_ENTRIES: usize = 64;
/// Maximum number of tags, and of their bytes together. That leaves a quarter of a key's value to
/// the other fields.
const MAX_TAGS: usize = 1_024;
const MAX_TAG_BYTES: usize = 48 << 10;
/// Maximum bytes of a metadata key and of its value, and of a tagged address and of its name.
const MAX_TEXT: usize = 512;
const MAX_CHECKS: usize = 8;
/// Consul's clients see the maintenance of a service as a check with this prefix before its ID.
pub(crate) const MAINTENANCE_CHECK: &str = "_service_maintenance:";
/// Maximum bytes of the name of a service, and of a host name.
const MAX_NAME: usize = MAX_ID;
const MAX_HOST_NAME: usize = 253;
/// The texts that [`is_name`] accepts.
#[cfg(feature = "_schemas")]
const NAME_PATTERN: &str = "^[A-Za-z0-9_][A-Za-z0-9_.:/@-]{0,239}$";

/// A service of this member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Definition", into = "Definition")]
#[non_exhaustive]
pub struct Service {
    /// Letters, digits and `-_.:/@`. Names that differ only in case are one service.
    pub name: String,
    /// Distinguishes the instances on one member. Default: the name.
    pub id: Option<String>,
    /// The port, 1 to 65,535. It is 0 only in a service [without a port](Self::without_port).
    pub port: u16,
    /// Default: the advertised address of the member.
    pub address: Option<IpAddr>,
    /// The name at which clients reach the service, instead of an IP address.
    pub host_name: Option<String>,
    /// Texts by which clients select instances.
    pub tags: Vec<String>,
    /// Further facts for clients.
    pub metadata: BTreeMap<String, String>,
    /// The share of the traffic, for load balancers. Default: 1.
    pub weight: u16,
    /// The instance is healthy while none of them fails. Without checks, it is while its member
    /// lives.
    pub checks: Vec<Check>,
    /// Further addresses for clients, by a name such as `wan` or `grpc`.
    pub tagged_addresses: BTreeMap<String, TaggedAddress>,
    /// Without this, the port 0 is a mistake, such as that of a listener that is not bound yet.
    pub(crate) may_lack_port: bool,
    pub(crate) echo: Echo,
}

/// A service of this member.
// Its form in JSON and TOML.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, expecting = "a service with a name")]
struct Definition {
    /// Letters, digits and `-_.:/@`. Names that differ only in case are one service.
    #[cfg_attr(feature = "_schemas", schemars(pattern(NAME_PATTERN)))]
    name: String,
    /// Distinguishes the instances on one member. Default: the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_ID)))]
    id: Option<String>,
    /// The port, 1 to 65,535. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1)))]
    port: Option<u16>,
    /// An IP address or a host name. Default: the advertised address of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1)))]
    address: Option<String>,
    /// Texts by which clients select instances, of at most 48 KiB together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_TAGS)))]
    #[cfg_attr(feature = "_schemas", schemars(inner(length(min = 1, max = MAX_TAG_BYTES))))]
    tags: Vec<String>,
    /// Further facts for clients.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(extend(
        "maxProperties" = MAX_ENTRIES,
        "propertyNames" = { "minLength": 1, "maxLength": MAX_TEXT },
        "additionalProperties" = { "type": "string", "maxLength": MAX_TEXT },
    )))]
    metadata: BTreeMap<String, String>,
    /// The share of the traffic, for load balancers. Default: 1.
    #[serde(default = "one")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1)))]
    weight: u16,
    /// Clients get only the lowest priority that has a healthy instance. It becomes the metadata
    /// `swim_priority`. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    /// The instance is healthy while none of them fails. Without checks, it is while its member
    /// lives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_CHECKS)))]
    checks: Vec<Check>,
    /// Further addresses for clients, by a name such as `wan` or `grpc`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(extend(
        "maxProperties" = MAX_ENTRIES,
        "propertyNames" = { "minLength": 1, "maxLength": MAX_TEXT },
    )))]
    tagged_addresses: BTreeMap<String, TaggedAddress>,
}

#[cfg(feature = "_schemas")]
impl schemars::JsonSchema for Service {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Service".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        Definition::json_schema(generator)
    }
}

impl TryFrom<Definition> for Service {
    type Error = String;

    fn try_from(definition: Definition) -> Result<Self, String> {
        let Definition {
            name,
            id,
            port,
            address,
            tags,
            metadata,
            weight,
            priority,
            checks,
            tagged_addresses,
        } = definition;
        let mut service = Self {
            id,
            tags,
            metadata,
            weight,
            checks,
            tagged_addresses,
            ..Self::with_port(name, port)
        };
        if let Some(address) = address {
            service.set_address(&address);
        }
        if let Some(priority) = priority {
            if service.metadata.contains_key(priority::KEY) && service.priority() != priority {
                return Err(format!("priority and the metadata {} differ", priority::KEY));
            }
            service.set_priority(priority);
        }
        Ok(service)
    }
}

impl From<Service> for Definition {
    fn from(service: Service) -> Self {
        let (port, address) = (service.port(), service.address_text());
        let Service { name, id, tags, metadata, weight, checks, tagged_addresses, .. } = service;
        Self {
            name,
            id,
            port,
            address,
            tags,
            metadata,
            weight,
            priority: None,
            checks,
            tagged_addresses,
        }
    }
}

fn one() -> u16 {
    1
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && text.len() <= MAX_NAME
        && text.bytes().all(is_allowed)
}

/// Returns true for 1 to 63 letters, digits and inner hyphens.
pub(crate) fn is_label(text: &str) -> bool {
    let has_only_allowed = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (1..=63).contains(&text.len()) && has_only_allowed && text.trim_matches('-') == text
}

/// Allows underscores, as containers have them. A name that ends in a number is a mistyped IP
/// address.
fn is_host_name(text: &str) -> bool {
    let text = text.strip_suffix('.').unwrap_or(text);
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    text.len() <= MAX_HOST_NAME
        && text.parse::<u32>().is_err()
        && text.replace('_', "a").split('.').all(is_label)
        && !text.rsplit_once('.').is_some_and(|(_, last)| is_number(last))
}

impl Service {
    /// The keys of a service, for the messages of the program.
    #[doc(hidden)]
    pub const KEYS: &[&str] = &[
        "name",
        "id",
        "port",
        "address",
        "tags",
        "metadata",
        "weight",
        "priority",
        "checks",
        "tagged_addresses",
    ];

    /// Creates a service without checks.
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        Self::with_port(name.into(), Some(port))
    }

    /// Creates a service that accepts no connections, such as a worker. It is no
    /// [`Instance`](crate::Instance), and has no SRV record.
    pub fn without_port(name: impl Into<String>) -> Self {
        Self::with_port(name.into(), None)
    }

    pub(crate) fn with_port(name: String, port: Option<u16>) -> Self {
        Self {
            name,
            id: None,
            port: port.unwrap_or(0),
            address: None,
            host_name: None,
            tags: Vec::new(),
            metadata: BTreeMap::new(),
            weight: 1,
            checks: Vec::new(),
            tagged_addresses: BTreeMap::new(),
            may_lack_port: port.is_none(),
            echo: Echo::default(),
        }
    }

    /// Returns the ID, or else the name.
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or(&self.name)
    }

    /// Returns the port, if the service has one.
    pub fn port(&self) -> Option<u16> {
        (self.port != 0 || !self.may_lack_port).then_some(self.port)
    }

    /// Returns the priority. The default is 1.
    pub fn priority(&self) -> u16 {
        priority::of(&self.metadata)
    }

    /// Sets the priority, as the metadata `swim_priority`. Clients get only the lowest one that has
    /// a healthy instance, so a higher number makes this instance a backup.
    pub fn set_priority(&mut self, priority: u16) {
        self.metadata.insert(priority::KEY.to_owned(), priority.to_string());
    }

    /// Sets the IP address, or else the host name. [`validate`](Self::validate) checks it.
    pub fn set_address(&mut self, address: &str) {
        let in_brackets = address.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        self.address = in_brackets.unwrap_or(address).parse().ok();
        self.host_name = self.address.is_none().then(|| address.to_owned());
    }

    /// Returns the host name or the IP address. `None` stands for the address of the member.
    pub fn address_text(&self) -> Option<String> {
        self.host_name.clone().or_else(|| self.address.map(|ip| ip.to_string()))
    }

    /// Returns a warning if DNS has no name for the service, whose name must be one label.
    #[doc(hidden)]
    pub fn dns_warning(&self) -> Option<String> {
        (self.name.contains('.') || self.name.len() > 63).then(|| {
            format!(
                "DNS cannot find the service {:?}: use a name of at most 63 bytes, without dots",
                self.name
            )
        })
    }

    /// Returns the ID of the check at this place. The default is the one that Consul gives.
    pub(crate) fn check_id(&self, at: usize) -> String {
        match (&self.checks[at].id, self.checks.len()) {
            (Some(id), _) => id.clone(),
            (None, 1) => format!("service:{}", self.id()),
            (None, _) => format!("service:{}:{}", self.id(), at + 1),
        }
    }

    /// Returns the place of the check with this ID.
    pub(crate) fn find_check(&self, id: &str) -> Option<usize> {
        // This spares most services the formatting of their default IDs.
        let may_be_default =
            id.strip_prefix("service:").is_some_and(|it| it.starts_with(self.id()));
        self.checks.iter().enumerate().position(|(at, check)| match &check.id {
            Some(own) => own == id,
            None => may_be_default && self.check_id(at) == id,
        })
    }

    /// Checks the fields of a service that is stored or published, but not each of its checks.
    pub(crate) fn validate_fields(&self) -> Result<(), CatalogError> {
        let is_text =
            |text: &str, max| (1..=max).contains(&text.len()) && !text.contains(char::is_control);
        let is_pair =
            |(key, value): (&String, &String)| is_text(key, MAX_TEXT) && value.len() <= MAX_TEXT;
        let is_address = |(name, it): (&String, &TaggedAddress)| is_pair((name, &it.address));
        let tag_bytes: usize = self.tags.iter().map(String::len).sum();
        let check_ids = || BTreeSet::from_iter((0..self.checks.len()).map(|at| self.check_id(at)));
        let why = if !is_name(&self.name) {
            let name: String = self.name.chars().take(80).collect();
            format!(
                "the name {name:?} is invalid: use 1 to {MAX_NAME} letters, digits and -_.:/@, \
                 and begin with a letter, a digit or _"
            )
        } else if !is_text(self.id(), MAX_ID) {
            format!("an ID has 1 to {MAX_ID} bytes, and no control characters")
        } else if self.port() == Some(0) || self.weight == 0 {
            "the port and the weight are 1 to 65535".to_owned()
        } else if self.address.is_some_and(|address| address.is_unspecified()) {
            "the address must be one that clients can reach".to_owned()
        } else if self.host_name.as_deref().is_some_and(|name| !is_host_name(name)) {
            "the address must be an IP address or a host name, without a port".to_owned()
        } else if self.host_name.is_some() && self.address.is_some() {
            "a service has either an IP address or a host name".to_owned()
        } else if self.tags.len() > MAX_TAGS || tag_bytes > MAX_TAG_BYTES {
            format!("a service has at most {MAX_TAGS} tags, with {MAX_TAG_BYTES} bytes in all")
        } else if !self.tags.iter().all(|it| is_text(it, MAX_TAG_BYTES)) {
            "tags must not be empty, and have no control characters".to_owned()
        } else if self.tagged_addresses.len() > MAX_ENTRIES
            || !self.tagged_addresses.iter().all(is_address)
        {
            format!(
                "a service has at most {MAX_ENTRIES} tagged addresses, each with a name. Names \
                 and addresses have at most {MAX_TEXT} bytes"
            )
        } else if self.metadata.len() > MAX_ENTRIES || !self.metadata.iter().all(is_pair) {
            format!(
                "the metadata has at most {MAX_ENTRIES} keys, and texts at most {MAX_TEXT} bytes"
            )
        } else if self.checks.len() > MAX_CHECKS {
            format!("a service has at most {MAX_CHECKS} checks")
        } else if check_ids().len() < self.checks.len() {
            "two checks of the service have the same ID".to_owned()
        } else {
            return Ok(());
        };
        Err(CatalogError::Invalid(why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_no_host_names() {
        assert!(!["8080", "0", "10.0.0"].into_iter().any(is_host_name));
        assert!(is_host_name("123456789012"));
    }

    #[test]
    fn keys_are_those_that_serde_reads() {
        let service = serde_json::from_str::<Service>(r#"{"": 0}"#).unwrap_err();
        let check = serde_json::from_str::<Check>(r#"{"": 0}"#).unwrap_err();
        for (error, keys) in [(service, Service::KEYS), (check, Check::KEYS)] {
            let expected = format!("one of `{}` at", keys.join("`, `"));
            assert!(error.to_string().contains(&expected), "{error}");
        }
    }
}
