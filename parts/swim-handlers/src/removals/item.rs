//! A key or an instance that a handler has received, with what the event of its removal needs.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use swim_cluster::Members;
use swim_cluster::kv::{Copies, Snapshot};

use crate::trigger::{KeyChange, ServiceChange, Trigger};

/// Identifies a key or an instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Name {
    pub(super) member: String,
    /// The key, or the ID of the instance.
    pub(super) id: String,
    /// `None` for a key.
    pub(crate) service: Option<String>,
}

impl Name {
    pub(crate) fn of(trigger: &Trigger) -> Option<Self> {
        let (member, id, service) = match trigger {
            Trigger::Key(it) => (&it.member, &it.key, None),
            Trigger::Service(it) => (&it.member, &it.id, Some(it.service.clone())),
            _ => return None,
        };
        Some(Self { member: member.clone(), id: id.clone(), service })
    }

    /// Returns the name that sorts before all instances with this member and ID.
    pub(crate) fn in_first_service(&self) -> Self {
        Self { service: Some(String::new()), ..self.clone() }
    }

    pub(crate) fn has_id_of(&self, other: &Self) -> bool {
        self.member == other.member && self.id == other.id
    }
}

/// One line of the file.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) name: Name,
    /// The instance as JSON. It is empty for a key, because values are never stored.
    instance: String,
}

impl Item {
    pub(super) fn of(trigger: &Trigger) -> Option<Self> {
        let instance = match trigger {
            Trigger::Service(it) => it.json.clone(),
            _ => String::new(),
        };
        Some(Self { name: Name::of(trigger)?, instance })
    }

    /// Returns about its bytes in memory, where the name is also the key of a map.
    pub(super) fn size(&self) -> usize {
        2 * (size_of::<Self>() + self.name.member.len() + self.name.id.len()) + self.instance.len()
    }

    /// Returns false if it exists, or if the latest keys of its member are unknown.
    pub(super) fn is_removed(&self, members: &Members, copies: &Copies) -> bool {
        let Name { member, id, service } = &self.name;
        let is_stale = match service {
            Some(_) => copies.has_stale_reserved_keys(member),
            None => copies.is_stale(member),
        };
        if is_stale {
            return false;
        }
        let Some(keys) = copies.of(member) else { return true };
        match (service, members.views().get(member).filter(|it| it.state().is_live())) {
            (None, _) => keys.get(id).is_none(),
            #[cfg(feature = "catalog")]
            (Some(service), Some(member)) => {
                swim_catalog::internal::find_instance(member, keys, id)
                    .is_none_or(|it| it.service != *service || it.location.port().is_none())
            }
            (Some(_), _) => true,
        }
    }

    pub(super) fn removal(&self, copies: &Copies) -> Trigger {
        let Name { member, id, service } = self.name.clone();
        let Some(service) = service else {
            let version = copies.of(&member).map_or(0, Snapshot::version);
            return Trigger::Key(Box::new(KeyChange { member, version, key: id, change: None }));
        };
        let mut fields: Map<String, Value> =
            serde_json::from_str(&self.instance).unwrap_or_default();
        let address = fields.get("address").and_then(Value::as_str).unwrap_or_default().to_owned();
        let status = ServiceChange::GONE;
        fields.insert("status".to_owned(), status.into());
        let json = Value::Object(fields).to_string();
        Trigger::Service(Box::new(ServiceChange { service, id, member, address, status, json }))
    }
}
