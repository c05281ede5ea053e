//! The form of each service's [`Echo`] in `services.extended.json`.
//!
//! Release 0.12.0 refuses a service with further fields, and keeps this key even if it replaces the
//! service. So an echo is stored under a hash of its service, and applies only to that definition.

use std::collections::BTreeMap;

use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use crate::echo::Echo;
use crate::hash::fnv1a;
use crate::service::Service;

/// The key at the top of the file. It has a list of pairs, like the reasons of maintenance.
const KEY: &str = "consul_fields";

/// The stored echoes by the hashes of their services.
pub(super) struct Echoes(BTreeMap<String, Echo>);

fn hash(service: &Service) -> String {
    format!("{:032x}", fnv1a(&serde_json::to_string(service).unwrap_or_default()))
}

impl Echoes {
    pub(super) fn read(top: &Map<String, Value>) -> Self {
        let pairs = top.get(KEY).and_then(Value::as_array).into_iter().flatten();
        Self(pairs.filter_map(|it| <(String, Echo)>::deserialize(it).ok()).collect())
    }

    pub(super) fn restore(&self, mut service: Service) -> Service {
        if !self.0.is_empty() {
            service.echo = self.0.get(&hash(&service)).copied().unwrap_or_default();
        }
        service
    }
}

/// Writes the echoes of these services. Of two equal definitions, the later one counts.
pub(super) fn write<'a>(top: &mut Map<String, Value>, services: impl Iterator<Item = &'a Service>) {
    // Most services have no echo, and need no hash.
    let mut echoes: BTreeMap<&str, BTreeMap<String, Echo>> = BTreeMap::new();
    for service in services {
        if service.echo != Echo::default() || echoes.contains_key(service.id()) {
            echoes.entry(service.id()).or_default().insert(hash(service), service.echo);
        }
    }
    let pairs = echoes.into_values().flatten().filter(|(_, echo)| *echo != Echo::default());
    match Vec::from_iter(pairs) {
        pairs if pairs.is_empty() => top.remove(KEY),
        pairs => top.insert(KEY.to_owned(), json!(pairs)),
    };
}
