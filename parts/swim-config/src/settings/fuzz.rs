//! A fuzz target: any text is a valid configuration, or gets errors with lines that exist.

use crate::settings::load_text;

/// Panics if a text breaks a promise about configuration files. Texts that may name other files are
/// skipped, because the result would depend on those files.
pub fn config_file(text: &str) {
    if ["_file", "tls_", "data_dir", "\r"].iter().any(|part| text.contains(part)) {
        return;
    }
    match (load_text(text), load_text(&text.replace('\n', "\r\n"))) {
        (Ok(one), Ok(other)) => {
            let (one, other) = (one.settings, other.settings);
            let changes = [one.changes_to_apply(&other), one.changes_for_restart(&other)].concat();
            assert!(changes.is_empty(), "other line ends change {changes:?}");
            one.node().check().expect("the node starts with valid settings");
        }
        (Err(one), Err(other)) => {
            assert_eq!(one.report, other.report, "other line ends change the errors");
            for problem in one.report.errors() {
                let is_placed = problem.place.line > 0 || problem.place.key.is_some();
                let is_in_text = problem.place.line <= text.matches('\n').count() + 1;
                assert!(is_placed && is_in_text, "no such place: {problem:?}");
                assert!(!problem.error.is_empty(), "an error has no text: {problem:?}");
            }
        }
        (one, other) => panic!("other line ends turn {one:?} into {other:?}"),
    }
}
