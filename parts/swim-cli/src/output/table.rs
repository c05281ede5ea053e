//! Tables without lines. A terminal that is too narrow gets further, indented lines for a row, and
//! loses no cell.

use std::fmt;
use std::io::{IsTerminal as _, stdout};

use comfy_table::presets;
use ratatui::crossterm::terminal;

use crate::output::wrap::{self, width};

const SPACING: usize = 2;
/// The indent of the cells that have no room beside the others.
const INDENT: usize = 4;
/// The last column wraps within itself only if it has this width.
const MIN_WRAPPED_WIDTH: usize = 20;

/// Escaped cells below titles in capitals. `Display` fits them to the standard output.
pub(crate) struct Table {
    /// The titles come first.
    rows: Vec<Vec<String>>,
}

pub(crate) fn table<'a>(
    header: impl IntoIterator<Item = &'a str>,
    rows: Vec<impl Into<Vec<String>>>,
) -> Table {
    let header = header.into_iter().map(str::to_owned).collect();
    Table { rows: [header].into_iter().chain(rows.into_iter().map(Into::into)).collect() }
}

/// Returns the columns of the standard output, if it is a terminal that reports them.
pub(super) fn terminal_width() -> Option<usize> {
    let (columns, _) = stdout().is_terminal().then(terminal::size)?.ok()?;
    (columns > 0).then_some(columns.into())
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fitted(terminal_width()))
    }
}

impl Table {
    /// Formats the table for a terminal of this width, or with one line for each row for a pipe.
    pub(crate) fn fitted(&self, screen: Option<usize>) -> String {
        let all = self.rows[0].len();
        let Some(screen) = screen else { return self.aligned(all) };
        let beside = self.columns_within(screen).max(1);
        let start = self.widths().take(beside).map(|it| it + SPACING).sum();
        let room = screen.saturating_sub(start);
        let mut words = self.rows.iter().flat_map(|row| row[all - 1].split(' '));
        let wraps_last_column =
            beside + 1 == all && room >= MIN_WRAPPED_WIDTH && words.all(|it| width(it) <= room);
        let mut lines = Vec::new();
        if wraps_last_column {
            lines.extend(self.aligned(all).lines().map(|line| wrap::line(line, screen, start)));
        } else {
            for (at, (line, row)) in self.aligned(beside).lines().zip(&self.rows).enumerate() {
                lines.push(line.to_owned());
                if at > 0 {
                    lines.extend(self.labelled(row, beside, screen));
                }
            }
        }
        let lines = lines.iter().flat_map(|it| it.lines());
        Vec::from_iter(lines.map(|line| break_long_word(line, screen))).join("\n")
    }

    /// Returns how many of the first columns fit into a width.
    pub(super) fn columns_within(&self, screen: usize) -> usize {
        let mut end = 0;
        let fits = |column: &usize| {
            end += column + SPACING;
            end <= screen + SPACING
        };
        self.widths().take_while(fits).count()
    }

    fn widths(&self) -> impl Iterator<Item = usize> {
        let widest = |at: usize| self.rows.iter().map(|row| width(&row[at])).max();
        (0..self.rows[0].len()).filter_map(widest)
    }

    /// Formats the first columns, with one line for each row.
    fn aligned(&self, columns: usize) -> String {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING).set_header(&self.rows[0][..columns]);
        table.add_rows(self.rows[1..].iter().map(|row| &row[..columns]));
        for column in table.column_iter_mut() {
            column.set_padding((0, SPACING as u16));
        }
        table.trim_fmt()
    }

    /// Formats the cells from the column `first` on, each after its title. Empty ones are left out.
    fn labelled(&self, row: &[String], first: usize, screen: usize) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for (title, cell) in self.rows[0].iter().zip(row).skip(first) {
            if cell.is_empty() {
                continue;
            }
            let text = format!("{title} {cell}");
            let text = text.trim_start();
            match lines.last_mut() {
                Some(line) if width(line) + SPACING + width(text) <= screen => {
                    line.push_str(&format!("{:SPACING$}{text}", ""));
                }
                _ => lines.push(format!("{:INDENT$}{text}", "")),
            }
        }
        lines.iter().map(|line| wrap::line(line, screen, INDENT)).collect()
    }
}

/// Breaks a line with a word that is wider than the screen, after a comma if there is one.
fn break_long_word(line: &str, screen: usize) -> String {
    if width(line) <= screen {
        return line.to_owned();
    }
    let mut text = String::new();
    let mut column = 0;
    for part in line.split_inclusive(',') {
        for (at, char) in part.char_indices() {
            let char_width = width(char.encode_utf8(&mut [0; 4]));
            let is_kept_whole = at == 0 && INDENT + width(part) <= screen;
            let needed = if is_kept_whole { width(part) } else { char_width };
            if column > INDENT && column + needed > screen {
                text.push_str(&format!("\n{:INDENT$}", ""));
                column = INDENT;
            }
            text.push(char);
            column += char_width;
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(metadata: &str) -> Table {
        let rows = [["web-1", "alive", metadata], ["db", "dead", ""]];
        table(["NAME", "STATE", "METADATA"], rows.map(|row| row.map(str::to_owned)).into())
    }

    #[test]
    fn table_is_aligned_without_trailing_spaces() {
        let expected = "NAME   STATE  METADATA\nweb-1  alive  role=web\ndb     dead";
        for screen in [None, Some(22)] {
            assert_eq!(members("role=web").fitted(screen), expected);
        }
    }

    #[test]
    fn last_column_wraps_between_words() {
        let text = members("role=web zone=eu-central-1a").fitted(Some(40));
        let expected = ["web-1  alive  role=web", "              zone=eu-central-1a"];
        assert_eq!(Vec::from_iter(text.lines())[1..3], expected);
    }

    #[test]
    fn columns_without_room_follow_their_row() {
        let expected = "NAME   STATE\nweb-1  alive\n    METADATA role=web\n    zone=a\ndb     dead";
        assert_eq!(members("role=web zone=a").fitted(Some(24)), expected);
    }

    #[test]
    fn every_width_keeps_all_text() {
        let metadata = format!("tags=one,two,three {} (\u{6771}\u{4eac} x)", "x".repeat(90));
        for screen in 8..140 {
            let text = members(&metadata).fitted(Some(screen));
            assert!(text.lines().all(|line| width(line) <= screen), "{screen}:\n{text}");
            let squeezed = String::from_iter(text.split_whitespace());
            assert!(squeezed.contains(&metadata.replace(' ', "")), "{screen}:\n{text}");
        }
    }
}
