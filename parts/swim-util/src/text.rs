//! Formats names, ages and counts for people.

use std::borrow::Cow;
use std::time::Duration;

use crate::spelling::{can_be_spelling, is_spelling};

/// Escapes text from another machine, so that it cannot control this terminal or mislead the
/// reader. This affects control characters, line separators, invisible characters, and characters
/// that change the writing direction. A joiner stays where a word or an emoji needs it.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unprintable) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for (at, char) in text.char_indices() {
        if is_unprintable(char) && !is_spelling(&text[..at], char, &text[at + char.len_utf8()..]) {
            escaped.extend(char.escape_default());
        } else {
            escaped.push(char);
        }
    }
    Cow::Owned(escaped)
}

/// Undoes the escapes of combining marks and joiners in a message. `{:?}` and `escape_debug` write
/// them, which garbles Hindi, Thai and accents. Pass the result to [`printable`].
pub fn with_marks(message: &str) -> Cow<'_, str> {
    let (mut restored, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(found) = message[at..].find('\\') {
        let (start, rest) = (at + found, &message[at + found + 1..]);
        at = start + 1 + usize::from(rest.starts_with('\\'));
        // A mark needs a character before it, or it would change the look of a quote.
        let has_base = message[..start].ends_with(|it: char| !it.is_whitespace() && it != '"');
        if has_base && let Some((mark, length)) = escaped_mark(rest) {
            restored.push_str(&message[copied..start]);
            restored.push(mark);
            at += length;
            copied = at;
        }
    }
    if copied == 0 { Cow::Borrowed(message) } else { Cow::Owned(restored + &message[copied..]) }
}

/// Reads a text such as `u{301}` after a backslash. Returns its character and its length.
fn escaped_mark(text: &str) -> Option<(char, usize)> {
    let digits = text.strip_prefix("u{")?;
    let digits = &digits[..digits.bytes().take(7).position(|it| it == b'}')?];
    let char = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
    // The standard library has no test for marks. It also escapes odd spaces and private characters.
    let is_private = matches!(char, '\u{e000}'..='\u{f8ff}' | '\u{f0000}'..);
    let is_other = char.is_ascii() || char.is_whitespace() || is_private || is_unprintable(char);
    let is_mark = char.escape_debug().len() > 1 && !is_other;
    (is_mark || can_be_spelling(char)).then_some((char, digits.len() + "u{}".len()))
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

/// Returns true for the characters that [`printable`] escapes, unless they are spelling.
pub fn is_unprintable(char: char) -> bool {
    char.is_control()
        || matches!(char,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
            | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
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
    fn every_script_stays_as_it_was_written() {
        for text in [
            "डिस्क बदलना",
            "เปลี่ยนดิสก์",
            "re\u{301}seau vie\u{323}\u{302}t",
            "שָׁלוֹם",
            "می\u{200c}خواهم",
            "ශ්\u{200d}රී",
            "1\u{fe0f}\u{20e3} 👩🏽\u{200d}💻 ❤\u{fe0f}\u{200d}🔥",
            "🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
        ] {
            assert_eq!(printable(text), text);
            assert_eq!(printable(&with_marks(&format!("{text:?}"))), format!("\"{text}\""));
        }
    }

    #[test]
    fn hidden_differences_stay_escaped() {
        let flag = "🏴\u{e0067}\u{e0062}\u{e007f}";
        for text in ["we\u{200d}b", "a\u{200c}", "💻\u{200d}a", "a\u{e0067}", "\u{3164}", flag] {
            assert_eq!(printable(text), text.escape_debug().to_string());
        }
        for text in ["a\u{202e}", "a\u{a0}", "a\u{1b}", "a\u{e000}", "\u{301}", "we\u{200d}b"] {
            assert_eq!(printable(&with_marks(&format!("{text:?}"))), format!("{text:?}"));
        }
        for text in [r"a\\u{301}", r"a\u{41}", r"a\u{d800}", r"a\u{é}", r"a\u{301", "a\\", r"a\é"]
        {
            assert_eq!(with_marks(text), text);
        }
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
