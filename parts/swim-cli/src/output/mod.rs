//! Prints lines, tables and JSON.

pub(crate) mod cause;
pub mod failure;
pub(crate) mod instance;
pub mod journal;
pub(crate) mod length;
pub mod log_line;
pub(crate) mod member;
pub mod secrets;
mod stderr;
mod table;
pub(crate) mod trouble;
pub(crate) mod wrap;

use std::io::Write as _;

use anstyle::{AnsiColor, Style};
use serde::Serialize;
pub use swim_util::text::{
    age, age_of_ms, count, is_unprintable, printable, shortened, with_marks,
};

use crate::output::failure::Failure;
pub(crate) use crate::output::table::{Table, table};

/// Prints one line, or several.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut stdout = anstream::stdout().lock();
    writeln!(stdout, "{text}")?;
    Ok(stdout.flush()?)
}

/// Prints one line of JSON.
pub fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    print_json_text(&to_json(value)?)
}

/// Prints JSON with the same values, and with no character that controls a terminal.
pub(crate) fn print_json_text(json: &str) -> Result<(), Failure> {
    print(&escaped_json(json))
}

/// Escapes the characters that JSON permits in its strings, and that are not [`printable`].
pub(crate) fn escaped_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for char in json.chars() {
        // These three stand only between the values.
        if is_unprintable(char) && !matches!(char, '\n' | '\r' | '\t') {
            for unit in char.encode_utf16(&mut [0; 2]) {
                escaped.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            escaped.push(char);
        }
    }
    escaped
}

pub(crate) fn to_json(value: &impl Serialize) -> Result<String, Failure> {
    serde_json::to_string(value).map_err(|error| Failure::Failed(error.to_string()))
}

/// Escapes names, and separates them by commas.
pub(crate) fn names<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| printable(name)).collect::<Vec<_>>().join(", ")
}

/// Formats metadata as `key=value` pairs.
pub(crate) fn pairs<'a>(pairs: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let pair =
        |(key, value): (&String, &String)| format!("{}={}", printable(key), printable(value));
    pairs.into_iter().map(pair).collect::<Vec<_>>().join(" ")
}

/// Returns the colour of a state or of a kind of event.
pub(crate) fn style(state_or_kind: &str) -> Style {
    let color = match state_or_kind {
        "alive" | "joined" | "refuted" | "passing" => AnsiColor::Green,
        "suspect" | "suspected" | "probe_failed" | "warning" | "starting" => AnsiColor::Yellow,
        "dead" | "died" | "conflict" | "missed" | "critical" => AnsiColor::Red,
        "left" | "forgotten" | "gone" => AnsiColor::BrightBlack,
        _ => AnsiColor::Cyan,
    };
    color.on_default()
}

#[cfg(test)]
mod tests {
    use super::escaped_json;

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = serde_json::json!({ "\u{7f}": "\\\u{9b}2J\u{202e}\u{e0001}\n\u{e4}" });
        let text = escaped_json(&format!("{value:#}"));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), value);
        assert!(text.chars().all(|it| matches!(it, ' '..='~' | '\n' | '\u{e4}')), "{text}");
    }
}
