//! Parts of commands for `/bin/sh`.

use std::path::Path;

/// Returns a path as one word.
pub(crate) fn quoted(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_str().expect("the path is text");
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a command that runs `command` in this directory, and never in another one.
pub(crate) fn shell_in(directory: &Path, command: &str) -> String {
    format!("cd {} || exit; {command}", quoted(directory))
}

/// Returns a command that waits for a condition, or until the test's process has ended.
pub(crate) fn shell_until(condition: &str) -> String {
    let test = std::process::id();
    format!("until {condition}; do kill -0 {test} || exit; sleep 0.05; done")
}

/// Returns the flag for a handler whose command runs in this directory.
pub(crate) fn handler(filter: &str, place: &Path, command: &str) -> String {
    format!("--event-handler={filter}={}", shell_in(place, command))
}

/// Returns what a command has written to a file so far.
pub(crate) fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}
