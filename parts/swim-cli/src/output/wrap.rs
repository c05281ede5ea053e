//! Breaks long lines between words, for a terminal.

use anstream::adapter::strip_str;
use ratatui::text::Span;

/// The indent of the further lines of an event, or of an entry of a list.
pub(crate) const ENTRY_INDENT: usize = 6;

/// Breaks a line between words, and indents the rest. A text in parentheses, such as a cause, stays
/// on one line if it fits there.
///
/// A word that starts within the indent is never moved. So a label of that width stays on one line
/// with the start of its value, where scripts behind `ssh -t` look for it.
pub(crate) fn line(line: &str, columns: usize, indent: usize) -> String {
    let mut text = String::new();
    let mut column = 0;
    for phrase in phrases(line) {
        let fits = indent + width(phrase.trim_end()) <= columns;
        let parts = if fits { vec![phrase] } else { phrase.split_inclusive(' ').collect() };
        for part in parts {
            let visible = width(part.trim_end());
            if visible > 0 && column > indent && column + visible > columns {
                text.truncate(text.trim_end().len());
                text.push('\n');
                text.push_str(&" ".repeat(indent));
                column = indent;
            }
            text.push_str(part);
            column += width(part);
        }
    }
    text
}

/// Breaks lines with labels of this width, and the indented entries between them.
pub(crate) fn fields(text: &str, columns: usize, label_width: usize) -> String {
    let indent = |it: &str| if it.starts_with(' ') { ENTRY_INDENT } else { label_width };
    Vec::from_iter(text.lines().map(|it| line(it, columns, indent(it)))).join("\n")
}

/// Splits a line after each space that is not in parentheses.
fn phrases(line: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0_usize;
    let mut ends = Vec::new();
    for (at, char) in line.char_indices() {
        match char {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            ' ' if depth == 0 => ends.push(at + 1),
            _ => {}
        }
    }
    ends.push(line.len());
    let mut start = 0;
    ends.into_iter().map(move |end| &line[std::mem::replace(&mut start, end)..end])
}

pub(super) fn width(text: &str) -> usize {
    Span::raw(strip_str(text).to_string()).width()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parentheses_break_only_if_too_long() {
        assert_eq!(line("n2 died  (went silent)", 16, 2), "n2 died\n  (went silent)");
        assert_eq!(line("n2 died  (went silent)", 14, 2), "n2 died  (went\n  silent)");
    }

    #[test]
    fn value_starts_beside_its_label() {
        assert_eq!(fields("a label  too-long word", 12, 9), "a label  too-long\n         word");
    }

    #[test]
    fn width_is_counted_in_columns() {
        let colored = "\x1b[31mdied\x1b[0m n2";
        assert_eq!(line(colored, 7, 0), colored);
        assert_eq!(line("died \u{6771}\u{4eac}", 7, 0), "died\n\u{6771}\u{4eac}");
    }
}
