//! The metadata of the member, and settings that have slipped into a table of metadata.
//!
//! A setting at the end of a file belongs to the last table. As metadata it has no effect, and all
//! members receive its value.

use std::collections::BTreeMap;

use swim_cli::commands::meta;
use swim_cluster::Node;
use swim_cluster::swim_core::Member;

use crate::settings::document::Entry;
use crate::settings::report::{Place, Report, Severity};
use crate::settings::setting::{About, Input};
use crate::settings::{hints, kind};

/// Settings whose names are also common keys of metadata. These get only a warning.
const COMMON_KEYS: [&str; 4] = ["name", "cluster", "profile", "dns_domain"];

/// Pairs that are read from the files. No datagram holds as many, so the size is an error anyway.
const MAX_PAIRS: usize = 1 << 16;

/// Reads `[metadata]`, and adds the pairs of the flags.
pub(crate) fn read(input: &Input<'_>, report: &mut Report) -> BTreeMap<String, String> {
    let mut pairs: Vec<(String, String, Place)> = Vec::new();
    let mut seen = BTreeMap::new();
    for table in input.parts() {
        let is_error = |about: &About, _: &str| !COMMON_KEYS.contains(&about.key);
        let room = MAX_PAIRS - pairs.len();
        for (entry, value) in texts(table, input.table, is_error, report).into_iter().take(room) {
            pairs.push((entry.key.to_owned(), value.to_owned(), entry.place()));
            if let Some(first) = seen.insert(entry.key, entry.clone()) {
                entry.report_repeated(&first, report);
            }
        }
    }
    let pair = kind::text("K=V", meta::pair);
    for given in input.overrides {
        let parsed = pair.parse(given, report);
        pairs.extend(parsed.map(|(key, value)| (key, value, given.place.clone())));
    }
    // The size of all pairs is checked with the other settings, and reported at the largest.
    if let Some((.., place)) = pairs.iter().max_by_key(|(key, value, _)| key.len() + value.len()) {
        report.set_place("metadata", place.clone());
    }
    let mut metadata = BTreeMap::new();
    for (key, value, place) in pairs {
        if !key.starts_with(Member::RESERVED) {
            metadata.insert(key, value);
        } else if !report.is_full()
            && let Err(error) = Node::builder().name("n").metadata([(key, "")]).check()
        {
            report.error(place, error.to_string());
        }
    }
    metadata
}

/// Returns the entries of a table of metadata, and reports those that are no text or name a
/// setting. `is_error` selects the settings with their values that are no metadata. Others get a
/// warning.
pub(crate) fn texts<'a>(
    metadata: &Entry<'a>,
    table: &[&About],
    is_error: fn(&About, &str) -> bool,
    report: &mut Report,
) -> Vec<(Entry<'a>, &'a str)> {
    let mut texts = Vec::new();
    for entry in metadata.entries(report) {
        if ["encrypt", "encrypt_key"].contains(&entry.key) && metadata.has_header() {
            let why = "all members get this as metadata, and it encrypts nothing: use keyring_file";
            report.warn(entry.place(), why);
        }
        // Nothing can slip into a table in braces.
        if metadata.has_header()
            && let Some(hint) = hints::misplaced(entry.key, table)
        {
            let setting = table.iter().find(|about| about.has_key(&entry.key.replace('-', "_")));
            let is_rejected = match (entry.value().as_str(), setting) {
                // A key with dashes is more likely metadata than a misplaced setting.
                (Some(text), Some(about)) => is_error(about, text) && !entry.key.contains('-'),
                (Some(_), None) => false,
                (None, _) => true,
            };
            let severity = if is_rejected { Severity::Invalid } else { Severity::Warning };
            let why = format!(
                "this counts as metadata, but {hint}. For metadata of that name, \
                write the table as metadata = {{ {} = \"...\" }}",
                entry.key
            );
            report.add(severity, entry.place().without_value(), why);
            if is_rejected {
                continue;
            }
        }
        texts.extend(entry.text(report).map(|text| (entry, text)));
    }
    texts
}
