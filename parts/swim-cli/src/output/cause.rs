//! The cause of a member's event as text.
//!
//! The web page has the same words in `web/events.js`.

use std::io::{IsTerminal as _, stdout};

use crate::output::printable;

/// The words for each `reason` of the HTTP API. They are short, so that a line fits 80 columns.
const CAUSES: [(&str, &str); 13] = [
    ("probe_failed", "no answer to pings"),
    ("rumor", "learned by gossip"),
    ("anti_entropy", "learned from a member list"),
    ("suspicion_expired", "went silent"),
    ("crashed", "crashed"),
    ("first_hand", "it answered this agent"),
    ("refutation", "it refuted the report"),
    ("restarted", "it restarted"),
    ("own_word", "announced by itself"),
    ("removed", "removed with swim force-leave"),
    ("pruned", "removed with swim force-leave --prune"),
    ("reaped", "its entry was deleted"),
    ("conflict", "two agents use this name"),
];

/// The reader of a text. The text for scripts never changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    Person,
    Script,
}

impl Reader {
    pub(crate) fn of_stdout() -> Self {
        if stdout().is_terminal() { Self::Person } else { Self::Script }
    }

    /// Returns the escaped cause of an event of this kind.
    pub(crate) fn cause(self, kind: &str, reason: &str) -> String {
        if self == Self::Script {
            return printable(reason).into_owned();
        }
        // A death has only two causes, however the agent has learned of it.
        let is_silence = kind == "died" && reason != "crashed";
        let reason = if is_silence { "suspicion_expired" } else { reason };
        match CAUSES.iter().find(|(known, _)| *known == reason) {
            Some((_, words)) => (*words).to_owned(),
            None => printable(reason).replace('_', " "),
        }
    }
}

/// Returns the words after a cause that name its source, such as `, reported by n1`. `by` is
/// escaped already. If the agent refutes an accusation against itself, `by` is the accuser.
pub(crate) fn source(kind: &str, reason: &str, by: &str, is_own_refutation: bool) -> String {
    let words = match kind {
        "suspected" | "died" if reason != "crashed" => "suspected by",
        _ if is_own_refutation => "accused via",
        _ => "reported by",
    };
    format!(", {words} {by}")
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::Path;

    use super::*;

    #[test]
    fn death_is_a_crash_or_a_silence() {
        assert_eq!(Reader::Person.cause("died", "crashed"), "crashed");
        for reason in ["suspicion_expired", "rumor", "anti_entropy"] {
            assert_eq!(Reader::Person.cause("died", reason), "went silent");
            assert_eq!(Reader::Script.cause("died", reason), reason);
        }
    }

    #[test]
    fn unknown_reason_is_escaped() {
        assert_eq!(Reader::Person.cause("left", "new_one\x1b"), r"new one\u{1b}");
    }

    #[test]
    fn web_page_has_the_same_words() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        if package.join("Cargo.toml.orig").exists() {
            // The test harness would hide the output of `eprintln!`.
            let line =
                "SKIPPED: web_page_has_the_same_words: a package does not have the web page\n";
            return std::io::stderr().write_all(line.as_bytes()).unwrap();
        }
        let script = std::fs::read_to_string(package.join("../swim-admin/web/events.js")).unwrap();
        for (reason, words) in CAUSES {
            assert!(script.contains(&format!("  {reason}: '{words}',")), "{reason}");
        }
    }
}
