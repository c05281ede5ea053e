//! Keeps the registered services in the data directory, as the file `services.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use swim_cluster::internal::file::{self, Readers};

use crate::service::Service;

/// Size limit of the file. It is above that of the most services with the longest fields.
const MAX_FILE: u64 = 64 << 20;

/// The part of a member's services that survives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Stored {
    /// The services that were registered at run time, by ID.
    pub(crate) services: BTreeMap<String, Service>,
    /// The IDs in maintenance, also those of configured services.
    pub(crate) maintenance: BTreeSet<String>,
}

pub(crate) fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("services.json")
}

/// Reads the file. A damaged one is kept under another name.
pub(crate) fn read(path: &Path) -> io::Result<Stored> {
    let mut bytes = Vec::new();
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Stored::default()),
        file => file?.take(MAX_FILE).read_to_end(&mut bytes)?,
    };
    let stored = serde_json::from_slice::<Stored>(&bytes).map_err(|error| error.to_string());
    let checked = stored.and_then(|stored| {
        stored.services.values().try_for_each(Service::validate).map_err(|it| it.to_string())?;
        Ok(stored)
    });
    checked.or_else(|why| {
        let damaged = path.with_extension("damaged");
        tracing::error!(
            "{} is damaged, and was moved to {}: {why}",
            path.display(),
            damaged.display()
        );
        fs::rename(path, damaged).map(|()| Stored::default())
    })
}

/// Replaces the file as a whole.
pub(crate) fn write(path: &Path, stored: &Stored) -> io::Result<()> {
    // The URL of a check may have a secret.
    file::replace(path, &serde_json::to_vec_pretty(stored)?, Readers::Owner)
}
