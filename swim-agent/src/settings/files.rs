//! Reads the configuration files that `--config` names, one by one or by their directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use swim_cluster::internal::file;
use swim_cluster::utf8_text;

use crate::settings::consul;
use crate::settings::report::{Place, Report};

/// Size limit of one file in MiB. That is room for 30,000 seeds or 10,000 handlers.
const MAX_MEBIBYTES: u64 = 1;
/// The same for all files together.
const MAX_TOTAL_MEBIBYTES: usize = 8;
const MAX_FILES: usize = 10_000;

pub(super) struct ConfigFile {
    /// The path, for messages.
    pub(super) name: String,
    /// Its lines end with line feeds.
    pub(super) text: String,
}

impl ConfigFile {
    pub(super) fn new(name: String, text: &str) -> Self {
        // TOML keeps a carriage return in a string of several lines, where it would break a command.
        Self { name, text: text.replace("\r\n", "\n").replace('\r', "\n") }
    }

    fn read(path: &Path) -> io::Result<Self> {
        Ok(Self::new(path.display().to_string(), utf8_text(&file::read(path, MAX_MEBIBYTES)?)?))
    }
}

/// Returns the files in the order of the flags. A file that is named twice counts once.
pub(super) fn read(given: &[PathBuf], report: &mut Report) -> Vec<ConfigFile> {
    let fail = |path: &Path, why: String, report: &mut Report| {
        report.error(Place::default(), format!("{}: {why}", path.display()));
    };
    let mut paths = Vec::new();
    for path in given {
        match if path.is_dir() { list(path, report) } else { Ok(vec![path.clone()]) } {
            Ok(found) => paths.extend(found),
            Err(error) => fail(path, error.to_string(), report),
        }
    }
    let mut seen = BTreeSet::new();
    paths.retain(|path| seen.insert(fs::canonicalize(path).unwrap_or_else(|_| path.clone())));
    let (mut files, mut bytes) = (Vec::new(), 0);
    for path in paths {
        match ConfigFile::read(&path) {
            Ok(file) => {
                bytes += file.text.len();
                files.push(file);
            }
            Err(error) => fail(&path, error.to_string(), report),
        }
        if files.len() > MAX_FILES || bytes > MAX_TOTAL_MEBIBYTES << 20 {
            let limit = format!("{MAX_FILES} files with {MAX_TOTAL_MEBIBYTES} MiB in all");
            fail(&path, format!("the configuration exceeds the limit of {limit}"), report);
            return Vec::new();
        }
    }
    if let (None, [path, ..]) = (files.first(), given)
        && report.error_count() == 0
    {
        report.warn(
            Place::default(),
            format!("{}: the directory has no file *.toml", path.display()),
        );
    }
    files
}

/// Returns the configuration files of a directory, sorted by name.
fn list(directory: &Path, report: &mut Report) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // Editors and Kubernetes begin the names of their own files with a dot.
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        if !is_hidden && selects(&entry.path(), report) {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

/// Returns whether a file of a directory is read. Warns if its author may expect that in vain.
fn selects(path: &Path, report: &mut Report) -> bool {
    // A pipe would block. A broken link counts, so that it gets an error.
    if fs::metadata(path).is_ok_and(|it| !it.is_file()) {
        return false;
    }
    match path.extension().and_then(|it| it.to_str()) {
        // A file of Consul gets an error too, because its services would be missing.
        Some("toml" | "hcl") => true,
        Some("json")
            if ConfigFile::read(path).is_ok_and(|it| consul::is_its_file(&it.name, &it.text)) =>
        {
            true
        }
        Some("json") => {
            let why = "ignored, because swim reads only files *.toml";
            report.warn(Place::default(), format!("{}: {why}", path.display()));
            false
        }
        _ => false,
    }
}
