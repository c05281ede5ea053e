//! The errors and warnings about settings, each with its place.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use serde::Serialize;
use swim_cli::output::secrets;

/// Maximum number of errors and warnings. A file with more is no configuration file.
const MAX_PROBLEMS: usize = 1_000;
/// Maximum number of characters of a key or a value of the file in an error.
const MAX_SHOWN: usize = 60;

/// A flag, a variable, or a line of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Place {
    /// The path. Empty outside of the files.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) file: String,
    /// 0 outside of the files.
    pub(crate) line: usize,
    /// The flag, the variable, or the key with its tables. `None` if the text is not TOML.
    pub(crate) key: Option<String>,
    /// The value as written. `None` if it may be a secret.
    pub(crate) value: Option<String>,
}

impl Place {
    /// Returns the place of a flag, a variable or a default.
    pub(crate) fn of_key(key: &str) -> Self {
        Self::default().with_key(key)
    }

    pub(crate) fn of_line(file: &str, line: usize) -> Self {
        Self { file: file.to_owned(), line, ..Self::default() }
    }

    pub(crate) fn with_key(self, key: impl Into<String>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    pub(crate) fn without_value(self) -> Self {
        Self { value: None, ..self }
    }
}

/// One value as the operator wrote it.
#[derive(Debug, Clone)]
pub(crate) struct Given {
    pub(crate) text: OsString,
    pub(crate) place: Place,
}

/// The consequence of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    /// No agent can ever start with this setting.
    Invalid,
    /// A file, a directory or a port is not usable. A start then exits with 1, so that it is tried
    /// again: some platforms mount secrets late.
    Unavailable,
    /// The start fails, but the file may be right: a certificate is not valid at this time, or the
    /// host has no name yet.
    Untimely,
    /// The start fails, but the file may be right: a default does not fit, which a flag can
    /// replace.
    NeedsFlag,
    /// The agent starts, but the setting is probably a mistake.
    Warning,
}

/// An error or a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    #[serde(flatten)]
    pub(crate) place: Place,
    pub(crate) error: String,
    #[serde(skip)]
    pub(crate) severity: Severity,
}

/// The problems that were found, and where each setting was given.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The places of values that look like variables.
    variables: Vec<Place>,
    errors: Vec<Problem>,
    warnings: Vec<Problem>,
    places: BTreeMap<String, Place>,
    /// The lines that are not TOML, with their files.
    broken_lines: BTreeSet<(String, usize)>,
}

impl Report {
    pub(crate) fn add(&mut self, severity: Severity, mut place: Place, error: impl Into<String>) {
        // An encryption key may have been pasted in place of any value.
        let is_key = |value: &str| value.split(['"', '\'']).any(secrets::is_key);
        place.value = match place.value {
            Some(value) if is_key(&value) => None,
            Some(value) if place.line > 0 => Some(shortened(&value)),
            value => value,
        };
        // Warnings have their own limit, so that they cannot displace an error.
        let list =
            if severity == Severity::Warning { &mut self.warnings } else { &mut self.errors };
        if list.len() < MAX_PROBLEMS
            && !self.broken_lines.contains(&(place.file.clone(), place.line))
        {
            list.push(Problem { place, error: error.into(), severity });
        }
    }

    pub(crate) fn error(&mut self, place: Place, error: impl Into<String>) {
        self.add(Severity::Invalid, place, error);
    }

    /// Reports a line that is not TOML. Later errors of that line are dropped, because they follow
    /// from this one and may show a secret as a key.
    pub(crate) fn syntax_error(&mut self, file: &str, line: usize, error: String) {
        self.error(Place::of_line(file, line), error);
        self.broken_lines.insert((file.to_owned(), line));
    }

    pub(crate) fn warn(&mut self, place: Place, warning: impl Into<String>) {
        self.add(Severity::Warning, place, warning);
    }

    /// Returns the number of errors so far.
    pub fn error_count(&self) -> usize {
        self.errors.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.errors.len() >= MAX_PROBLEMS
    }

    /// Records where a setting was given, for errors that involve several settings.
    pub(crate) fn set_place(&mut self, key: &str, place: Place) {
        let place = if place.line == 0 { place.without_value() } else { place };
        self.places.insert(key.to_owned(), place);
    }

    /// Returns whether a setting was given, even with an invalid value.
    pub(crate) fn is_given(&self, key: &str) -> bool {
        self.places.contains_key(key)
    }

    /// Returns whether a setting was given, and has no error so far.
    pub(crate) fn is_valid(&self, key: &str) -> bool {
        let Some(place) = self.places.get(key) else { return false };
        self.errors.iter().all(|error| error.place.key != place.key)
    }

    /// Returns where a setting was given, or only its key if it has its default.
    pub(crate) fn place(&self, key: &str) -> Place {
        self.places.get(key).cloned().unwrap_or_else(|| Place::of_key(key))
    }

    /// Warns of a value that looks like a variable. An error at that place names the cause too.
    pub(crate) fn warn_of_variable(&mut self, place: Place) {
        let warning = "this looks like a variable or a template, but swim expands none and takes \
                       the text as it is";
        // The value may be a secret with such characters.
        self.warn(place.clone().without_value(), warning);
        self.variables.push(place);
    }

    /// Sorts the errors by file and line.
    pub(crate) fn finish(&mut self) {
        for Problem { place, error, .. } in &mut self.errors {
            let is_there = |it: &Place| {
                (&it.file, it.line) == (&place.file, place.line)
                    && (it.line > 0 || it.key == place.key)
            };
            if self.variables.iter().any(is_there) {
                *error += " (swim expands no variables or templates)";
            }
        }
        let is_full = self.is_full();
        self.errors.sort_by_cached_key(|it| (it.place.file.clone(), it.place.line));
        if is_full && let Some(last) = self.errors.last() {
            let place = Place::of_line(&last.place.file, last.place.line);
            let error = "further errors are not listed".to_owned();
            self.errors.push(Problem { place, error, severity: Severity::Invalid });
        }
    }

    /// Returns the problems that prevent a start.
    pub fn errors(&self) -> &[Problem] {
        &self.errors
    }

    pub(crate) fn warnings(&self) -> &[Problem] {
        &self.warnings
    }

    /// Describes each problem in one line.
    pub fn lines<'a>(&self, problems: impl IntoIterator<Item = &'a Problem>) -> Vec<String> {
        let describe = |Problem { place, error, .. }: &Problem| {
            let Place { file, line, key, value } = place;
            let setting = match (key, value) {
                (Some(key), Some(value)) if *line == 0 => {
                    format!("invalid value '{value}' for '{key}': ")
                }
                (Some(key), Some(value)) => format!("{key} = {value}: "),
                (Some(key), None) => format!("{key}: "),
                (None, _) => String::new(),
            };
            match line {
                0 => format!("{setting}{error}"),
                _ => format!("{file}:{line}: {setting}{error}"),
            }
        };
        problems.into_iter().map(describe).collect()
    }
}

/// Returns the start of the first line of a text.
pub(crate) fn shortened(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    match line.char_indices().nth(MAX_SHOWN) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None if line.len() < text.len() => format!("{line}..."),
        None => line.to_owned(),
    }
}
