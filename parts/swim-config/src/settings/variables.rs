//! Warns of variables and templates in values, which swim does not expand, and of misspelled
//! environment variables.

use std::env;

use toml::de::DeValue;

use crate::settings::document::Entry;
use crate::settings::report::{Place, Report};
use crate::settings::setting::Sources;

/// Keys whose texts are for a shell, which expands them.
const COMMANDS: [&str; 4] = ["event_handlers", "command", "args", "script"];

pub(super) fn warn(sources: &Sources<'_>, report: &mut Report) {
    let flags = sources.overrides.iter().filter(|(key, _)| !COMMANDS.contains(key));
    for given in flags.flat_map(|(_, all)| all) {
        if has_variable(&given.text.to_string_lossy()) {
            report.warn_of_variable(given.place.clone());
        }
    }
    for entry in &sources.entries {
        warn_of_entry(entry, report);
    }
    let letters = |name: &str| name.replace('_', "").to_uppercase();
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        let mut known = sources.table.iter().filter_map(|about| about.variable.as_deref());
        if let Some(meant) = known.find(|it| *it != name && letters(it) == letters(&name)) {
            let why = format!("this variable is ignored: did you mean {meant}?");
            report.warn(Place::of_key(&name), why);
        }
    }
}

fn warn_of_entry(entry: &Entry<'_>, report: &mut Report) {
    let is_command = COMMANDS.contains(&entry.key) && !entry.name.contains("metadata.");
    let parts = match entry.value() {
        DeValue::String(text) if !is_command && has_variable(text) => {
            return report.warn_of_variable(entry.place());
        }
        DeValue::Table(_) => entry.entries(report),
        _ => entry.elements().unwrap_or_default(),
    };
    for part in parts {
        warn_of_entry(&part, report);
    }
}

/// Returns whether a text begins like a variable. A random secret may have one further on.
pub(super) fn is_placeholder(text: &str) -> bool {
    text.starts_with(['$', '%', '{', '<']) && has_variable(text)
}

/// Returns whether a text has a variable of a shell, of Kubernetes, systemd, Windows or a template.
fn has_variable(text: &str) -> bool {
    let after = |sign| text.match_indices(sign).map(|(at, _)| &text[at + 1..]);
    let has_backticks = text.matches('`').count() > 1;
    let has_template = text.contains("{{") && text.contains("}}") || text.contains("<%=");
    after('$').any(is_dollar_variable)
        || after('%').any(is_percent_variable)
        || has_backticks
        || has_template
}

/// Returns whether the text after a `$` makes it a variable: `${A}`, `$(A)` or `$HOME`.
fn is_dollar_variable(text: &str) -> bool {
    let in_brackets = text.strip_prefix(['{', '(']);
    let (name, _) = split_name(in_brackets.unwrap_or(text));
    if in_brackets.is_some() { !name.is_empty() } else { name.len() > 1 }
}

/// Returns whether the text after a `%` makes it a variable: `%H` of systemd or `%NAME%` of
/// Windows. `%C3` in a URL and `%eth0` in an IPv6 address are none.
fn is_percent_variable(text: &str) -> bool {
    let (name, rest) = split_name(text);
    let is_of_systemd = name.len() == 1 && !rest.starts_with(|it: char| it.is_ascii_digit());
    let is_of_windows = name.len() > 2 && rest.starts_with('%');
    is_of_systemd || is_of_windows
}

/// Splits a text after its leading letters and underscores.
fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|it: char| !it.is_ascii_alphabetic() && it != '_');
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_differ_from_prices_and_patterns() {
        let of_shells = ["${HOSTNAME}", "a-$(POD_IP)", "$HOME/swim", "$env:NAME", "`hostname`"];
        let others = ["%H", "%S/swim", "%COMPUTERNAME%", "{{ name }}", "<%= @name %>"];
        for text in of_shells.into_iter().chain(others) {
            assert!(has_variable(text), "{text}");
        }
        for text in ["", "5$", "$5", "/${1}", "$a", "{a}", "$ä", "5%", "%C3%AB%2F", "fe80::1%eth0"]
        {
            assert!(!has_variable(text), "{text}");
        }
    }
}
