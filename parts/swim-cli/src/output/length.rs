//! Shortens long names in a table, unless the terminal has room for them.

use crate::output::table::terminal_width;
use crate::output::{Table, printable, shortened};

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

/// Formats the shortened table for a pipe, or if more of its columns fit into the terminal.
pub(crate) fn fitting(table: impl Fn(Length) -> Table) -> String {
    fitting_into(terminal_width(), table)
}

fn fitting_into(screen: Option<usize>, table: impl Fn(Length) -> Table) -> String {
    let short = table(Length::Shortened);
    let Some(width) = screen else { return short.fitted(None) };
    let whole = table(Length::Whole);
    let is_short_better = short.columns_within(width) > whole.columns_within(width);
    if is_short_better { short.fitted(screen) } else { whole.fitted(screen) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_whole_if_the_terminal_has_room() {
        let name = "ip-10-100-200-123.eu-central-1.compute.internal";
        let table = |length: Length| crate::output::table(["NAME"], vec![[length.name(name)]]);
        let shown = |width| fitting_into(width, table).replace("NAME", "").replace(['\n', ' '], "");
        assert_eq!(shown(Some(name.len())), name);
        assert_eq!(shown(Some(name.len() - 1)), shortened(name));
        assert_eq!(shown(Some(30)), name, "the line wraps anyway");
        assert_eq!(shown(None), shortened(name));
    }
}
