//! [`TaggedAddress`]: a further way to reach a service.

use serde::{Deserialize, Serialize};

/// A further address of a service, such as that for another protocol. Clients get it unchanged.
// Requests and responses both have it, so its schema cannot have a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(deny_unknown_fields, expecting = "the keys address and port for each name")]
#[non_exhaustive]
pub struct TaggedAddress {
    /// Any text of up to 512 bytes, such as an IP address or a URL.
    pub address: String,
    /// The port. Default: 0, which means none.
    #[serde(default)]
    pub port: u16,
}

impl TaggedAddress {
    /// Creates an address. The port 0 means none.
    pub fn new(address: impl Into<String>, port: u16) -> Self {
        Self { address: address.into(), port }
    }
}
