//! Reads the configuration files that `--config` names, one by one or by their directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use swim_cluster::internal::file;
use swim_cluster::utf8_text;

use crate::settings::consul;
use crate::settings::document::{VALUES_PER_TABLE, count_values};
use crate::settings::report::{Place, Report};

/// Size limit of one file in MiB. That is room for 30,000 seeds or 10,000 handlers.
const MAX_MEBIBYTES: u64 = 1;
/// The same for all files together.
const MAX_TOTAL_MEBIBYTES: usize = 8;
const MAX_FILES: usize = 10_000;
/// Bounds the memory of the parser. That is room for 4,096 services with 8 checks of 5 keys each.
const MAX_VALUES: usize = 600_000;

pub(super) struct ConfigFile {
    /// The path, for messages.
    pub(super) name: String,
    /// Its lines end with line feeds.
    pub(super) text: String,
}

impl ConfigFile {
    pub(super) fn new(name: String, text: &str) -> Self {
        // TOML keeps a carriage return in a string of several lines, where it would break a command.
        Self { name, text: text.replace("\r\n", "\n") }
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
        let listed = if path.is_dir() { list(path, report) } else { Ok(vec![path.clone()]) };
        match listed {
            Ok(found) => paths.extend(found),
            Err(error) => fail(path, error.to_string(), report),
        }
    }
    let mut seen = BTreeSet::new();
    paths.retain(|path| seen.insert(fs::canonicalize(path).unwrap_or_else(|_| path.clone())));
    let (mut files, mut bytes, mut values) = (Vec::new(), 0, 0);
    for path in paths {
        match ConfigFile::read(&path) {
            Ok(file) => {
                bytes += file.text.len();
                values += count_values(&file.text);
                files.push(file);
            }
            Err(error) => fail(&path, error.to_string(), report),
        }
        if files.len() > MAX_FILES || bytes > MAX_TOTAL_MEBIBYTES << 20 {
            let limit = format!("{MAX_FILES} files with {MAX_TOTAL_MEBIBYTES} MiB in all");
            fail(&path, format!("the configuration exceeds the limit of {limit}"), report);
            return Vec::new();
        }
        if values > MAX_VALUES {
            let limit = format!("{MAX_VALUES} values, where a table counts as {VALUES_PER_TABLE}");
            fail(&path, format!("the configuration exceeds the limit of {limit}"), report);
            return Vec::new();
        }
    }
    if files.is_empty()
        && report.error_count() == 0
        && let Some(path) = given.first()
    {
        let why = format!("{}: the directory has no file *.toml", path.display());
        report.warn(Place::default(), why);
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
    let is_of_consul = |file: ConfigFile| consul::is_its_file(&file.name, &file.text);
    match path.extension().and_then(|it| it.to_str()) {
        // A file of Consul gets an error too, because its services would be missing.
        Some("toml" | "hcl") => true,
        Some("json") if ConfigFile::read(path).is_ok_and(is_of_consul) => true,
        _ if looks_like_configuration(path) => {
            let why = "ignored, because swim reads only files *.toml";
            report.warn(Place::default(), format!("{}: {why}", path.display()));
            false
        }
        _ => false,
    }
}

/// Returns whether the name or the first line of a file suggests settings. Backups, and files such
/// as tokens and scripts, lie in the directory on purpose.
fn looks_like_configuration(path: &Path) -> bool {
    const FORMATS: [&str; 8] = ["toml", "conf", "cfg", "ini", "json", "hcl", "yaml", "yml"];
    const BACKUPS: [&str; 10] =
        ["bak", "old", "orig", "save", "tmp", "disabled", "example", "dpkg-", "rpm", "ucf-"];
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if extension.ends_with(['~', '#']) || BACKUPS.iter().any(|it| extension.starts_with(it)) {
        return false;
    }
    let begins_like_toml = |file: ConfigFile| {
        let mut lines = file.text.lines().map(str::trim);
        let first = lines.find(|it| !it.is_empty() && !it.starts_with('#')).unwrap_or_default();
        let is_word = |text: &str| !text.is_empty() && !text.contains(' ');
        let is_pair = first.split_once(" = ").is_some_and(|(key, _)| is_word(key.trim_end()));
        let is_header = first.strip_prefix('[').is_some_and(is_word);
        is_pair || is_header
    };
    FORMATS.contains(&extension.as_str()) || ConfigFile::read(path).is_ok_and(begins_like_toml)
}
