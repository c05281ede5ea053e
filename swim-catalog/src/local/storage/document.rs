//! Reads and writes a file of services as plain JSON, so that damage costs only the damaged parts.

use std::path::Path;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Map, Value};
use swim_cluster::internal::file::{self, Readers};

/// Size limit of a file, in MiB. Release 0.3.0 reads no more.
const MAX_MEBIBYTES: u64 = 64;

/// The key of the reason of the host's maintenance, at the top of `services.extended.json`.
pub(super) const HOST_MAINTENANCE: &str = "host_maintenance";

/// The parts of a file that could be read.
#[derive(Debug, Default)]
pub(super) struct Document {
    pub(super) services: Map<String, Value>,
    pub(super) maintenance: Vec<String>,
    /// The other keys at the top.
    pub(super) rest: Map<String, Value>,
    /// Why other parts could not be read.
    pub(super) damage: Option<String>,
}

impl Document {
    /// Reads a file. A missing one is empty.
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let bytes = match file::read(path, MAX_MEBIBYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            bytes => bytes.map_err(|error| named(path, error))?,
        };
        Ok(match serde_json::from_slice(&bytes) {
            Ok(Value::Object(top)) => Self::from_object(top),
            Ok(_) => Self::salvage(&bytes, "it is no JSON object".to_owned()),
            Err(error) => Self::salvage(&bytes, error.to_string()),
        })
    }

    fn from_object(mut rest: Map<String, Value>) -> Self {
        let mut document = Self::default();
        match rest.remove("services") {
            Some(Value::Object(services)) => document.services = services,
            Some(_) => document.damage = Some("`services` is no object".to_owned()),
            None => {}
        }
        let ids = match rest.remove("maintenance") {
            Some(Value::Array(ids)) => ids,
            other => Vec::from_iter(other),
        };
        for id in ids {
            match id {
                Value::String(id) => document.maintenance.push(id),
                _ => document.damage = Some("`maintenance` is no list of IDs".to_owned()),
            }
        }
        Self { rest, ..document }
    }

    /// Finds the intact entries of a file that is no JSON. [`write`] begins a line with four spaces
    /// and a text only for the ID of a service, and for an ID in maintenance.
    fn salvage(bytes: &[u8], why: String) -> Self {
        let mut document = Self { damage: Some(why), ..Self::default() };
        let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"\n    \""));
        for (id, rest) in starts.filter_map(|at| first_value::<String>(&bytes[at..])) {
            match rest {
                [b':', rest @ ..] => {
                    document.services.extend(first_value(rest).map(|(entry, _)| (id, entry)));
                }
                [b',' | b'\n', ..] => document.maintenance.push(id),
                _ => {}
            }
        }
        let key = format!("\n  \"{HOST_MAINTENANCE}\":");
        if let Some(at) = bytes.windows(key.len()).position(|it| it == key.as_bytes()) {
            let reason = first_value::<String>(&bytes[at + key.len()..]).unwrap_or_default().0;
            document.rest.insert(HOST_MAINTENANCE.to_owned(), reason.into());
        }
        document
    }

    /// Treats the entries with more than this many levels of lists and objects as damaged.
    pub(super) fn limit_depth(&mut self, levels: usize) {
        let before = self.services.len();
        self.services.retain(|_, entry| depth(entry) <= levels);
        if self.services.len() < before {
            self.damage = Some("an entry is nested too deeply".to_owned());
        }
    }

    /// Keeps a damaged file under a second name, and returns the problem.
    pub(super) fn keep_if_damaged(&self, path: &Path) -> io::Result<Option<String>> {
        let Some(why) = &self.damage else { return Ok(None) };
        let kept = path.with_extension("damaged");
        let _ = fs::remove_file(&kept);
        // A link needs no room on a full disk, but some file systems have no links.
        let linked = fs::hard_link(path, &kept).or_else(|_| fs::copy(path, &kept).map(drop));
        linked.map_err(|error| named(&kept, error))?;
        let (path, kept) = (path.display(), kept.display());
        Ok(Some(format!("{path} was damaged, and is kept as {kept}. Entries may be lost: {why}")))
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(list) => 1 + list.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Returns the JSON value at the start, and the bytes after it.
fn first_value<T: DeserializeOwned>(bytes: &[u8]) -> Option<(T, &[u8])> {
    let mut values = Deserializer::from_slice(bytes).into_iter();
    let value = values.next()?.ok()?;
    Some((value, &bytes[values.byte_offset()..]))
}

/// Replaces a file as a whole.
pub(super) fn write(path: &Path, contents: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec_pretty(contents)?;
    if bytes.len() as u64 > MAX_MEBIBYTES << 20 {
        let why = format!("the file would exceed its limit of {MAX_MEBIBYTES} MiB");
        return Err(named(path, io::Error::other(why)));
    }
    // A check may have a secret.
    file::replace(path, &bytes, Readers::Owner).map_err(|error| named(path, error))
}

/// Adds the path to an error, unless that would hide that it is unconfirmed.
fn named(path: &Path, error: io::Error) -> io::Error {
    match file::is_unconfirmed(&error) {
        true => error,
        false => io::Error::new(error.kind(), format!("{}: {error}", path.display())),
    }
}
