//! The priority of an instance. Clients get only the lowest number that has a healthy instance.
//!
//! It stands in the metadata, so that Consul's clients can set it. A service that an earlier
//! release has stored can have any text there.

use std::collections::BTreeMap;

pub(crate) const KEY: &str = "swim_priority";
/// The priority that SRV records have by default.
pub(crate) const DEFAULT: u16 = 1;

/// Returns the priority, or the default if the metadata has no valid one.
pub(crate) fn of(metadata: &BTreeMap<String, String>) -> u16 {
    metadata.get(KEY).and_then(|it| it.parse().ok()).unwrap_or(DEFAULT)
}

/// Refuses a text that is no priority, because a backup would then get clients.
pub(crate) fn validate(metadata: &BTreeMap<String, String>) -> Result<(), String> {
    match metadata.get(KEY).map(|it| it.parse::<u16>()) {
        Some(Err(_)) => Err(format!("the metadata {KEY} is a whole number from 0 to 65535")),
        _ => Ok(()),
    }
}
