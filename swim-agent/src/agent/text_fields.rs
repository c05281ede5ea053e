//! Formats the message and the fields of a line of the text log.
//!
//! Any of them may contain text of users or of other members. It stays readable in every script,
//! but cannot control a terminal, or pass for a field.

use std::fmt;

use swim_admin::flags;
use swim_cli::output::{printable, with_marks};
use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::Writer;

/// The field in which an event of the libraries names a setting. The log shows its flag instead.
pub(super) const SETTING: &str = "setting";

pub(super) struct TextFields;

impl<'a> FormatFields<'a> for TextFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut parts = Parts::default();
        fields.record(&mut parts);
        writer.write_str(&parts.0.join(" "))
    }
}

#[derive(Default)]
struct Parts(Vec<String>);

impl Visit for Parts {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.push(part(field.name(), value));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &with_marks(&format!("{value:?}")));
    }
}

fn part(name: &str, value: &str) -> String {
    match name {
        // A message may quote a name, or the output of a check.
        "message" if value.split_whitespace().any(looks_like_field) => quoted(value),
        "message" => printable(value).into_owned(),
        SETTING => flags::hint(Some(value)).trim_start().to_owned(),
        _ if is_plain_word(value) => format!("{name}={value}"),
        _ => format!("{name}={}", quoted(value)),
    }
}

/// Fields have names in lower case, unlike `"CN=a"` or a URL.
fn looks_like_field(word: &str) -> bool {
    let is_no_part_of_name = |it: char| it.is_ascii_uppercase() || matches!(it, '/' | '-');
    word.split_once('=').is_some_and(|(name, _)| !name.contains(is_no_part_of_name))
}

fn is_plain_word(text: &str) -> bool {
    let is_special = |it: char| it.is_whitespace() || matches!(it, '=' | '"' | '\\');
    // A combining mark at the start would change the look of the `=` before it.
    let has_plain_start =
        text.starts_with(|it: char| it.is_ascii() || it.escape_debug().len() == 1);
    has_plain_start && !text.contains(is_special) && printable(text) == text
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", printable(&text.replace('\\', r"\\").replace('"', "\\\"")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_cannot_pass_for_a_field() {
        for (name, value, expected) in [
            ("reason", "disk", "reason=disk"),
            ("reason", "", r#"reason="""#),
            ("reason", "client=root", r#"reason="client=root""#),
            ("reason", "a\u{a0}b", "reason=\"a\u{a0}b\""),
            ("reason", "\u{338}a", "reason=\"\u{338}a\""),
            ("reason", r#"a\" by=b"#, r#"reason="a\\\" by=b""#),
            ("reason", "a\n\u{202e}", r#"reason="a\n\u{202e}""#),
            ("message", "check fails: \"a\"\n", r#"check fails: "a"\n"#),
            ("message", r#""CN=a" of http://a/?b=c"#, r#""CN=a" of http://a/?b=c"#),
            ("message", "check fails: a\" by=b", r#""check fails: a\" by=b""#),
        ] {
            assert_eq!(part(name, value), expected);
        }
    }
}
