//! `Serialize` for the data that readers get, such as for a debug page.

use serde::ser::{Serialize, SerializeMap, SerializeStruct, Serializer};

use crate::copies::Copies;
use crate::snapshot::Snapshot;

/// In JSON: `{"version":3,"is_stale":false,"entries":{"load":"0.7","raw":[255,0]}}`.
///
/// A value is text if it is UTF-8 and the format is human-readable. Otherwise it is bytes.
impl Serialize for Snapshot {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Snapshot", 3)?;
        fields.serialize_field("version", &self.version())?;
        fields.serialize_field("is_stale", &self.is_stale())?;
        fields.serialize_field("entries", &Entries(self))?;
        fields.end()
    }
}

/// A map from the name of each member to its [`Snapshot`].
impl Serialize for Copies {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Binary formats need the length first.
        let mut map = serializer.serialize_map(Some(self.iter().count()))?;
        for (member, snapshot) in self.iter() {
            map.serialize_entry(member, snapshot)?;
        }
        map.end()
    }
}

struct Entries<'a>(&'a Snapshot);

impl Serialize for Entries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(key, value)| (key, Value(value))))
    }
}

struct Value<'a>(&'a [u8]);

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match str::from_utf8(self.0) {
            Ok(text) if serializer.is_human_readable() => serializer.serialize_str(text),
            _ => serializer.serialize_bytes(self.0),
        }
    }
}
