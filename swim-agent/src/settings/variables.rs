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
            report.warn(
                Place::of_key(&name),
                format!("this variable is ignored: did you mean {meant}?"),
            );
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
    let is_name = |letter: char| letter.is_ascii_alphabetic() || letter == '_';
    let name_len = |rest: &str| rest.find(|it| !is_name(it)).unwrap_or(rest.len());
    let is_of_shell = |rest: &str| match rest.strip_prefix(['{', '(']) {
        Some(name) => name.starts_with(is_name),
        None => name_len(rest) > 1,
    };
    // A URL has two hex digits after the sign, and an IPv6 address the name of an interface.
    let is_of_system = |rest: &str| match rest.split_at(name_len(rest)) {
        (letter, after) if letter.len() == 1 => !after.starts_with(|it: char| it.is_ascii_digit()),
        (name, after) => name.len() > 2 && after.starts_with('%'),
    };
    let after = |sign| text.match_indices(sign).map(|(at, _)| &text[at + 1..]);
    after('$').any(is_of_shell)
        || after('%').any(is_of_system)
        || after('`').count() > 1
        || text.contains("{{") && text.contains("}}")
        || text.contains("<%=")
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
