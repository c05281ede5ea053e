//! The registered services, in a form in which a change of one copies none of the others.

use std::sync::{Arc, OnceLock};

use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;
use swim_kv::internal::{Position, SharedList};

use super::document;
use crate::check::Check;
use crate::hash::fnv1a;
use crate::service::Service;

/// Bytes of the longest text that an entry keeps. All texts together then take at most 8 MiB.
const MAX_KEPT_TEXT: usize = 2 << 10;

/// A stored service.
#[derive(Debug)]
pub(crate) struct Entry {
    /// The service, or why it cannot run. Such an entry is kept for a later release.
    pub(crate) service: Result<Arc<Service>, String>,
    /// The sum of [`Check::size`].
    pub(crate) size_of_checks: usize,
    /// The entry as it was read, if it cannot run.
    json: Option<Box<Value>>,
    /// Its text in the file, unless that is long. Each change writes the whole file.
    text: OnceLock<Option<Box<RawValue>>>,
    hash: OnceLock<u128>,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.service == other.service && self.json == other.json
    }
}

impl Eq for Entry {}

impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let Ok(service) = &self.service else { return self.json.serialize(to) };
        let short_text =
            || document::entry_text(service).filter(|it| it.get().len() <= MAX_KEPT_TEXT);
        match self.text.get_or_init(short_text) {
            Some(text) => text.serialize(to),
            None => service.serialize(to),
        }
    }
}

/// Returns a hash of the JSON of a service, which has its ID and lacks its echo.
pub(super) fn hash(service: &Service) -> u128 {
    fnv1a(&serde_json::to_string(service).unwrap_or_default())
}

impl Entry {
    pub(crate) fn new(mut service: Service) -> Self {
        service.checks.shrink_to_fit();
        let (size_of_checks, (text, hash)) =
            (service.checks.iter().map(Check::size).sum(), Default::default());
        Self { service: Ok(Arc::new(service)), size_of_checks, json: None, text, hash }
    }

    /// Creates an entry that cannot run.
    pub(super) fn invalid(json: Value, why: String) -> Self {
        let (json, (text, hash)) = (Some(Box::new(json)), Default::default());
        Self { service: Err(why), size_of_checks: 0, json, text, hash }
    }

    /// Returns the [`hash`] of its service, unless that cannot run.
    pub(super) fn hash(&self) -> Option<u128> {
        let service = self.service.as_ref().ok()?;
        Some(*self.hash.get_or_init(|| hash(service)))
    }
}

/// The entries by ID. A clone is O(1), and a change O(log n).
#[derive(Debug, Clone, Default)]
pub(crate) struct Entries {
    list: SharedList<(Arc<str>, Arc<Entry>)>,
    size_of_checks: usize,
}

impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.list.iter().eq(other.list.iter())
    }
}

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.iter())
    }
}

impl Entries {
    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// Returns the sum of [`Entry::size_of_checks`].
    pub(crate) fn size_of_checks(&self) -> usize {
        self.size_of_checks
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.list.iter().map(|(id, entry)| (&**id, &**entry))
    }

    fn search(&self, id: &str) -> Result<Position, Position> {
        self.list.search(|(listed, _)| (**listed).cmp(id))
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Arc<Entry>> {
        self.list.get(self.search(id).ok()?).map(|(_, entry)| entry)
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.search(id).is_ok()
    }

    /// Adds, replaces or removes an entry. An equal one stays, with the text that it keeps.
    pub(crate) fn set(&mut self, id: &str, entry: Option<Arc<Entry>>) {
        let old = self.get(id);
        if old == entry.as_ref() {
            return;
        }
        let size = |entry: Option<&Arc<Entry>>| entry.map_or(0, |it| it.size_of_checks);
        self.size_of_checks = self.size_of_checks + size(entry.as_ref()) - size(old);
        match (self.search(id), entry) {
            (Ok(at), Some(entry)) => self.list.get_mut(at).1 = entry,
            (Ok(at), None) => drop(self.list.remove(at)),
            (Err(at), Some(entry)) => self.list.insert(at, (id.into(), entry)),
            (Err(_), None) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{json, to_string_pretty};

    use super::*;

    fn service(id: &str, notes: usize) -> Service {
        let mut service = Service::new(id, 80);
        service.checks = vec![Check { notes: Some("\n".repeat(notes)), ..Check::tcp("a:1") }];
        service
    }

    #[test]
    fn size_of_checks_follows_each_change() {
        let mut entries = Entries::default();
        let changes = [("b", Some(9)), ("a", Some(1)), ("b", Some(2)), ("b", Some(2)), ("a", None)];
        for (id, notes) in changes.into_iter().chain([("c", None), ("b", None)]) {
            let entry = notes.map(|notes| Arc::new(Entry::new(service(id, notes))));
            entries.set(id, entry.clone());
            assert_eq!(entries.get(id), entry.as_ref());
            let sum: usize = entries.iter().map(|(_, it)| it.size_of_checks).sum();
            assert_eq!(entries.size_of_checks(), sum);
        }
    }

    #[test]
    fn kept_texts_give_the_same_file() {
        let (mut entries, mut plain) = (Entries::default(), BTreeMap::new());
        for (id, notes) in [("short", 3), ("long", MAX_KEPT_TEXT)] {
            entries.set(id, Some(Arc::new(Entry::new(service(id, notes)))));
            plain.insert(id, service(id, notes));
        }
        let file = to_string_pretty(&BTreeMap::from([("services", &entries)])).unwrap();
        assert_eq!(file, to_string_pretty(&BTreeMap::from([("services", plain)])).unwrap());
        let kept = entries.iter().map(|(id, it)| (id, it.text.get().unwrap().is_some()));
        assert_eq!(Vec::from_iter(kept), [("long", false), ("short", true)]);

        let invalid = Entry::invalid(json!({"later": [1]}), String::new());
        assert_eq!(json!(invalid), json!({"later": [1]}));
    }
}
