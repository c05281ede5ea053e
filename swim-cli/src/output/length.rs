//! Shortens long names in a table, unless the terminal has room for them.

use std::io::{IsTerminal as _, stdout};

use ratatui::crossterm::terminal;
use ratatui::text::Span;

use crate::output::{printable, shortened};

/// The length of the long texts in a table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    Whole,
    Shortened,
}

impl Length {
    /// Returns an escaped name.
    pub(crate) fn name(self, name: &str) -> String {
        match self {
            Self::Whole => printable(name).into_owned(),
            Self::Shortened => shortened(name),
        }
    }
}

/// Returns the shortened table for a pipe, or if only that one fits into the terminal.
pub(crate) fn fitting(table: impl Fn(Length) -> String) -> String {
    let size = stdout().is_terminal().then(terminal::size).and_then(Result::ok);
    fitting_into(size.map(|(width, _)| width.into()), table)
}

fn fitting_into(width: Option<usize>, table: impl Fn(Length) -> String) -> String {
    let short = table(Length::Shortened);
    let Some(width) = width else { return short };
    let fits = |table: &str| table.lines().all(|line| Span::raw(line).width() <= width);
    let whole = table(Length::Whole);
    if fits(&short) && !fits(&whole) { short } else { whole }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_whole_if_the_terminal_has_room() {
        let name = "ip-10-100-200-123.eu-central-1.compute.internal";
        let shown = |width| fitting_into(width, |length| length.name(name));
        assert_eq!(shown(Some(name.len())), name);
        assert_eq!(shown(Some(name.len() - 1)), shortened(name));
        assert_eq!(shown(Some(30)), name, "the line wraps anyway");
        assert_eq!(shown(None), shortened(name));
    }
}
