//! Reads the list of known failures, which the run with real agents uses too.

use std::collections::{BTreeMap, BTreeSet};

use regex_automata::meta::Regex;
use serde::Deserialize;

use crate::history::Violation;

/// From the root of the workspace. The top of the file explains its entries.
pub(crate) const PATH: &str = "tools/lab/strain/known_failures.toml";
/// The circumstance that marks the entries of this test.
pub(crate) const VIRTUAL_TIME: &str = "virtual time";

#[derive(Deserialize)]
pub(crate) struct KnownFailure {
    kinds: Vec<String>,
    during: Vec<String>,
    text: String,
}

impl KnownFailure {
    pub(crate) fn matches(&self, violation: &Violation, circumstances: &BTreeSet<String>) -> bool {
        self.kinds.iter().any(|kind| kind == violation.kind)
            && self.during.iter().all(|any| any.split('|').any(|it| circumstances.contains(it)))
            && Regex::new(&self.text).expect("a valid pattern").is_match(&violation.text)
    }
}

/// Returns the entries of this test by their names.
pub(crate) fn load() -> BTreeMap<String, KnownFailure> {
    let path = format!("{}/../../{PATH}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect(PATH);
    let mut entries: BTreeMap<String, KnownFailure> = toml::from_str(&text).expect(PATH);
    entries.retain(|_, entry| entry.during.iter().any(|it| it == VIRTUAL_TIME));
    entries
}
