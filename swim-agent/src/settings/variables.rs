//! Warns of variables and templates in values, which swim does not expand.

use toml::de::DeValue;

use crate::settings::document::Entry;
use crate::settings::report::{Report, has_variable};
use crate::settings::setting::Sources;

/// Keys whose values are for a shell or for another program, which may expand them.
const FOREIGN: [&str; 6] = ["event_handlers", "command", "args", "script", "body", "headers"];
const WARNING: &str = "this looks like a variable or a template, but swim expands none and takes \
                       the text as it is";

/// The warnings show no value, because it may be a secret with such characters.
pub(super) fn warn(sources: &Sources<'_>, report: &mut Report) {
    let flags = sources.overrides.iter().filter(|(key, _)| !FOREIGN.contains(key));
    for given in flags.flat_map(|(_, all)| all) {
        if has_variable(&given.text.to_string_lossy()) {
            report.warn(given.place.clone().without_value(), WARNING);
        }
    }
    for entry in &sources.entries {
        warn_of_entry(entry, report);
    }
}

fn warn_of_entry(entry: &Entry<'_>, report: &mut Report) {
    let parts = match entry.value() {
        _ if FOREIGN.contains(&entry.key) => return,
        DeValue::String(text) if has_variable(text) => {
            return report.warn(entry.place().without_value(), WARNING);
        }
        DeValue::Table(_) => entry.entries(report),
        _ => entry.elements().unwrap_or_default(),
    };
    for part in parts {
        warn_of_entry(&part, report);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_differ_from_prices_and_patterns() {
        for text in ["${HOSTNAME}", "a-$(POD_IP)", "$HOME/swim", "{{ name }}", "<%= @name %>"] {
            assert!(has_variable(text), "{text}");
        }
        for text in ["", "$", "5$", "$5", "^a$", "/new/${1}", "$a", "{a}", "$ä"] {
            assert!(!has_variable(text), "{text}");
        }
    }
}
