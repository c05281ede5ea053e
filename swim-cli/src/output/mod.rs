//! Prints tables, ages and escaped text.

pub mod failure;
pub(crate) mod instance;
pub mod journal;
pub mod log_line;
pub(crate) mod member;
pub mod secrets;
mod stderr;
pub(crate) mod trouble;

use std::borrow::Cow;
use std::io::Write as _;
use std::time::Duration;

use anstyle::{AnsiColor, Style};
use comfy_table::{Row, Table, presets};
use serde::Serialize;

use crate::output::failure::Failure;

/// Prints one line, or several.
pub fn print(text: &str) -> Result<(), Failure> {
    let mut stdout = anstream::stdout().lock();
    writeln!(stdout, "{text}")?;
    Ok(stdout.flush()?)
}

/// Prints one line of JSON.
pub fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    print(&to_json(value)?)
}

pub(crate) fn to_json(value: &impl Serialize) -> Result<String, Failure> {
    serde_json::to_string(value).map_err(|error| Failure::Failed(error.to_string()))
}

/// Escapes text from another machine, so that it cannot control this terminal or mislead the
/// reader. This affects control characters, line separators, invisible characters, and characters
/// that change the writing direction.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unprintable) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for char in text.chars() {
        if is_unprintable(char) {
            escaped.extend(char.escape_default());
        } else {
            escaped.push(char);
        }
    }
    Cow::Owned(escaped)
}

/// Maximum number of characters of a name in a table.
const MAX_NAME_LENGTH: usize = 40;

/// Escapes a name for a table, and shortens a long name in the middle. Generated names often differ
/// only at the end.
pub(crate) fn shortened(name: &str) -> String {
    let name = printable(name);
    let length = name.chars().count();
    if length <= MAX_NAME_LENGTH {
        return name.into_owned();
    }
    let start: String = name.chars().take(MAX_NAME_LENGTH - 11).collect();
    let end: String = name.chars().skip(length - 10).collect();
    format!("{start}\u{2026}{end}")
}

fn is_unprintable(char: char) -> bool {
    char.is_control()
        || matches!(char,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Formats a table without lines. Columns are two spaces apart, and the header is in capitals.
pub(crate) fn table(header: impl Into<Row>, rows: Vec<impl Into<Row>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    table.add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

/// Formats a duration in its two largest units.
pub fn age(age: Duration) -> String {
    let seconds = age.as_secs();
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{minutes}m {}s", seconds % 60),
        3_600..86_400 => format!("{hours}h {minutes}m"),
        _ => format!("{days}d {hours}h"),
    }
}

/// Formats a number of milliseconds as [`age`] does.
pub(crate) fn age_of_ms(millis: u64) -> String {
    age(Duration::from_millis(millis))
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

/// Returns a number with its noun, such as `1 member` or `2 members`.
pub(crate) fn count(amount: usize, noun: &str) -> String {
    let plural = if amount == 1 { "" } else { "s" };
    format!("{amount} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{age, printable, shortened, table};

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("node-1 \u{e9}"), "node-1 \u{e9}");
        assert_eq!(printable("a\x1b[2Jb\nc"), "a\\u{1b}[2Jb\\nc");
        assert_eq!(printable("\u{202e}gnp.exe\u{200b}"), "\\u{202e}gnp.exe\\u{200b}");
    }

    #[test]
    fn long_name_is_shortened_in_the_middle() {
        assert_eq!(shortened(&"n".repeat(40)), "n".repeat(40));
        let short = shortened(&format!("{}-0123456789", "n".repeat(200)));
        assert_eq!(short, format!("{}\u{2026}0123456789", "n".repeat(29)));
    }

    #[test]
    fn ages_have_two_units() {
        let printed = [0, 59, 61, 3_725, 90_061].map(|secs| age(Duration::from_secs(secs)));
        assert_eq!(printed, ["0s", "59s", "1m 1s", "1h 2m", "1d 1h"]);
    }

    #[test]
    fn table_is_aligned_without_trailing_spaces() {
        let rows = vec![["a".to_owned(), "b".to_owned()], ["long".to_owned(), String::new()]];
        assert_eq!(table(["NAME", "X"], rows), "NAME  X\na     b\nlong");
    }
}
