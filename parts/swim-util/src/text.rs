//! Formats names, ages and counts for people.

use std::borrow::Cow;
use std::time::Duration;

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
pub fn shortened(name: &str) -> String {
    let name = printable(name);
    let length = name.chars().count();
    if length <= MAX_NAME_LENGTH {
        return name.into_owned();
    }
    let start: String = name.chars().take(MAX_NAME_LENGTH - 11).collect();
    let end: String = name.chars().skip(length - 10).collect();
    format!("{start}\u{2026}{end}")
}

/// Returns true for the characters that [`printable`] escapes.
pub fn is_unprintable(char: char) -> bool {
    char.is_control()
        || matches!(char,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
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
pub fn age_of_ms(millis: u64) -> String {
    age(Duration::from_millis(millis))
}

/// Returns a number with its noun, such as `1 member` or `2 members`.
pub fn count(amount: usize, noun: &str) -> String {
    let plural = if amount == 1 { "" } else { "s" };
    format!("{amount} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
