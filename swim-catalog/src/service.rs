//! [`Service`]: what a member offers, and the limits of its fields.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::checks::Check;
use crate::error::CatalogError;

/// Maximum bytes of an ID. With the prefix, it fits into a key.
const MAX_ID: usize = 128;
/// Maximum number of tags, and of metadata keys.
const MAX_ENTRIES: usize = 64;
/// Maximum bytes of a tag, of a metadata key and of its value.
const MAX_TEXT: usize = 512;
const MAX_CHECKS: usize = 8;
/// The texts that [`is_label`] accepts.
#[cfg(feature = "_schemas")]
const LABEL_PATTERN: &str = "^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$";

/// A service of this member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, expecting = "a service with name and port")]
#[non_exhaustive]
pub struct Service {
    /// A DNS label. Names that differ only in case are one service.
    #[cfg_attr(feature = "_schemas", schemars(pattern(LABEL_PATTERN)))]
    pub name: String,
    /// Distinguishes the instances on one member. Default: the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_ID)))]
    pub id: Option<String>,
    /// The port, 1 to 65,535.
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1)))]
    pub port: u16,
    /// Default: the advertised address of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// Texts by which clients select instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_ENTRIES)))]
    #[cfg_attr(feature = "_schemas", schemars(inner(length(min = 1, max = MAX_TEXT))))]
    pub tags: Vec<String>,
    /// Further facts for clients.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(extend(
        "maxProperties" = MAX_ENTRIES,
        "propertyNames" = { "minLength": 1, "maxLength": MAX_TEXT },
        "additionalProperties" = { "type": "string", "maxLength": MAX_TEXT },
    )))]
    pub metadata: BTreeMap<String, String>,
    /// The share of the traffic, for load balancers. Default: 1.
    #[serde(default = "one")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1)))]
    pub weight: u16,
    /// The instance is healthy while all of them pass. Without checks, it is while its member
    /// lives.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_CHECKS)))]
    pub checks: Vec<Check>,
}

fn one() -> u16 {
    1
}

/// Returns true for 1 to 63 letters, digits and inner hyphens.
pub(crate) fn is_label(text: &str) -> bool {
    let has_only_allowed = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (1..=63).contains(&text.len()) && has_only_allowed && text.trim_matches('-') == text
}

impl Service {
    /// The keys of a service, for the messages of the program.
    #[doc(hidden)]
    pub const KEYS: &[&str] =
        &["name", "id", "port", "address", "tags", "metadata", "weight", "checks"];

    /// Creates a service without checks.
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        let (id, address, tags, metadata, checks) = Default::default();
        Self { name: name.into(), id, port, address, tags, metadata, weight: 1, checks }
    }

    /// Returns the ID, or else the name.
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or(&self.name)
    }

    /// Checks a service that does not come from the configuration, and so must run no command.
    pub(crate) fn validate_registration(&self) -> Result<(), CatalogError> {
        self.validate()?;
        if self.checks.iter().any(|check| check.command.is_some()) {
            let why = "a check with a command is allowed only in the configuration file";
            return Err(CatalogError::Invalid(why.to_owned()));
        }
        Ok(())
    }

    /// Checks all fields.
    ///
    /// # Errors
    /// The first field that is invalid.
    pub fn validate(&self) -> Result<(), CatalogError> {
        let is_text =
            |text: &str, max| (1..=max).contains(&text.len()) && !text.contains(char::is_control);
        let is_pair =
            |(key, value): (&String, &String)| is_text(key, MAX_TEXT) && value.len() <= MAX_TEXT;
        let why = if !is_label(&self.name) {
            let name: String = self.name.chars().take(80).collect();
            format!(
                "the name {name:?} is no DNS label: use 1 to 63 letters, digits and inner hyphens"
            )
        } else if !is_text(self.id(), MAX_ID) {
            format!("an ID has 1 to {MAX_ID} bytes, and no control characters")
        } else if self.port == 0 || self.weight == 0 {
            "the port and the weight are 1 to 65535".to_owned()
        } else if self.address.is_some_and(|address| address.is_unspecified()) {
            "the address must be one that clients can reach".to_owned()
        } else if self.tags.len() > MAX_ENTRIES || !self.tags.iter().all(|it| is_text(it, MAX_TEXT))
        {
            format!(
                "there are at most {MAX_ENTRIES} tags of 1 to {MAX_TEXT} bytes of printable text"
            )
        } else if self.metadata.len() > MAX_ENTRIES || !self.metadata.iter().all(is_pair) {
            format!(
                "the metadata has at most {MAX_ENTRIES} keys, and texts at most {MAX_TEXT} bytes"
            )
        } else if self.checks.len() > MAX_CHECKS {
            format!("a service has at most {MAX_CHECKS} checks")
        } else {
            return self.checks.iter().try_for_each(Check::validate).map_err(CatalogError::Invalid);
        };
        Err(CatalogError::Invalid(why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
