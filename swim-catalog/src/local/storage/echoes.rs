//! The form of each service's [`Echo`] in `services.extended.json`.
//!
//! Release 0.12.0 refuses a service with further fields, and keeps this key even if it replaces the
//! service. So an echo is stored under a hash of its service, and applies only to that definition.

use std::collections::BTreeMap;

use serde::{Deserialize as _, Serialize, Serializer};
use serde_json::{Map, Value};

use super::entries::{Entry, hash};
use crate::echo::Echo;
use crate::service::Service;

/// The key at the top of the file. It has a list of pairs, like the reasons of maintenance.
const KEY: &str = "consul_fields";

/// The stored echoes by the hashes of their services. They serialize as a part of the file's top.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Echoes(BTreeMap<u128, Echo>);

impl Echoes {
    /// Removes the echoes from the top of the file.
    pub(super) fn take(top: &mut Map<String, Value>) -> Self {
        let pairs = top.remove(KEY);
        let parse = |pair| {
            let (hash, echo) = <(String, Echo)>::deserialize(pair).ok()?;
            Some((u128::from_str_radix(&hash, 16).ok()?, echo))
        };
        Self(pairs.iter().filter_map(Value::as_array).flatten().filter_map(parse).collect())
    }

    /// Collects the echoes of these services. Of two equal definitions, the later one counts.
    pub(super) fn of<'a>(entries: impl Iterator<Item = &'a Entry>) -> Self {
        let mut echoes = BTreeMap::new();
        for entry in entries {
            let echo = entry.service.as_ref().map(|it| it.echo).unwrap_or_default();
            if echo != Echo::default() {
                echoes.extend(entry.hash().map(|hash| (hash, echo)));
            // Most agents have no echo, and need no hash.
            } else if !echoes.is_empty()
                && let Some(hash) = entry.hash()
            {
                echoes.remove(&hash);
            }
        }
        Self(echoes)
    }

    pub(super) fn restore(&self, mut service: Service) -> Service {
        if !self.0.is_empty() {
            service.echo = self.0.get(&hash(&service)).copied().unwrap_or_default();
        }
        service
    }
}

impl Serialize for Echoes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let pairs = Vec::from_iter(self.0.iter().map(|(hash, echo)| (Hex(*hash), echo)));
        to.collect_map((!pairs.is_empty()).then_some((KEY, pairs)))
    }
}

struct Hex(u128);

impl Serialize for Hex {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&format_args!("{:032x}", self.0))
    }
}
