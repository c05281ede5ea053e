//! Errors about unknown keys, which say where the key belongs or what was probably meant.

use crate::settings::document::Entry;
use crate::settings::report::{Report, shortened};
use crate::settings::setting::About;
use crate::settings::{consul, serf};

/// Least similarity of a misspelled key and the key that is suggested, from 0 to 1.
const MIN_SIMILARITY: f64 = 0.6;

/// Reports a key that is not among those `expected` in its table. Its value may be a secret.
pub(crate) fn report_unknown(
    entry: &Entry<'_>,
    expected: &[&str],
    table: &[&About],
    report: &mut Report,
) {
    if report.is_full() {
        return;
    }
    let key = shortened(entry.key);
    let plain = spelled_as_key(&key);
    let is_in_table = entry.name != key;
    let hint = if let Some(right) = expected.iter().find(|it| **it == plain) {
        format!(": did you mean `{right}`?")
    } else if let Some(hint) = misplaced(&key, table) {
        // `tls_cert` is the agent's own certificate, and `tls_cert_file` that of a check.
        match expected.iter().find(|it| it.strip_suffix("_file") == Some(&*key)) {
            Some(local) => format!(" here: did you mean `{local}`? Otherwise {hint}"),
            None => format!(" here, but {hint}"),
        }
    } else if !is_in_table && let Some(instead) = serf::replacement(&plain) {
        format!(", which is a key of Serf: {instead}")
    } else if !is_in_table && let Some(instead) = consul::replacement(&plain) {
        format!(", which is a key of Consul: {instead}")
    } else if table.iter().any(|about| about.is_flag_only && about.key == plain) {
        format!(": only the flag --{} sets it", plain.replace('_', "-"))
    } else if !is_in_table && let Some(about) = table.iter().find(|it| is_other_name(&key, it)) {
        format!(": did you mean `{}`?", about.key)
    } else if let Some(similar) = most_similar(&key, expected) {
        format!(": did you mean `{similar}`?")
    } else if is_in_table {
        format!(", expected one of {}", expected.join(", "))
    } else {
        ": `swim agent --help` lists the settings".to_owned()
    };
    report.error(entry.place().without_value(), format!("unknown field `{key}`{hint}"));
}

/// Returns where a key belongs, if it is that of a setting.
pub(crate) fn misplaced(key: &str, table: &[&About]) -> Option<String> {
    let (given, key) = (key, &*key.replace('-', "_"));
    let it = if given == key { "it".to_owned() } else { format!("it as `{key}`") };
    if table.iter().any(|about| about.has_key(key) && about.header.is_none()) {
        return Some(format!("it is a setting: write {it} above the first [table]"));
    }
    let header = table.iter().find(|about| about.inner_keys.contains(&key))?.header?;
    Some(format!("it is a setting of {header}: write {it} in that table"))
}

/// Returns whether a key is the flag or the variable of a setting.
fn is_other_name(key: &str, about: &About) -> bool {
    let mut names = about.flag.iter().chain(&about.variable);
    !about.is_flag_only && names.any(|name| spelled_as_key(name) == spelled_as_key(key))
}

/// Returns the key for the spelling of a flag or a variable, such as `--data-dir` or `SWIM_DATA_DIR`.
fn spelled_as_key(text: &str) -> String {
    let text = text.strip_prefix("SWIM_").unwrap_or(text);
    text.trim_start_matches('-').to_lowercase().replace('-', "_")
}

fn most_similar<'a>(key: &str, expected: &[&'a str]) -> Option<&'a str> {
    let key = spelled_as_key(key);
    let rated = expected.iter().map(|it| (similarity(&key, it), *it));
    let (similarity, best) = rated.max_by(|one, other| one.0.total_cmp(&other.0))?;
    (similarity >= MIN_SIMILARITY).then_some(best)
}

/// An equal last word does not count, because many unrelated keys end in `_interval` or `_file`.
fn similarity(one: &str, other: &str) -> f64 {
    match one.rsplit_once('_').zip(other.rsplit_once('_')) {
        Some(((one, last), (other, same))) if last == same => similarity(one, other),
        _ => strsim::normalized_damerau_levenshtein(one, other),
    }
}
