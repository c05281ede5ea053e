//! Tables of typed cells, and their rendering in a terminal.

use std::fmt::Write as _;

use comfy_table::{CellAlignment, ContentLineStyle, LineStyle, TableStyle};

use super::number::{MISSING, decimals_of, fixed};
use crate::statistics::Sample;

/// Lines above, below and under the header; columns are separated only by spaces.
const STYLE: TableStyle = TableStyle::new()
    .top_border(LineStyle::none().fill('─').junction('─'))
    .header_lines(ContentLineStyle::none().junction(' '))
    .header_separator(LineStyle::none().fill('─').junction('─'))
    .content_lines(ContentLineStyle::none().junction(' '))
    .bottom_border(LineStyle::none().fill('─').junction('─'));

/// Table of results.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// Title of the table.
    pub title: String,
    /// Notes that a reader needs: parameters, definitions, caveats.
    pub notes: Vec<String>,
    /// Columns of the table.
    pub columns: Vec<Column>,
    /// Rows, with a cell for each column. Missing cells count as missing values; excess cells are
    /// not shown.
    pub rows: Vec<Vec<Cell>>,
}

/// Heading of a column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Column {
    /// Measured quantity.
    pub heading: String,
    /// Unit; empty if there is none.
    pub unit: String,
}

/// One value of a table. Numbers keep their precision in JSON, and are rounded to
/// `decimals` in text.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    /// Text.
    Text(String),
    /// Number; NaN is a missing one.
    Number {
        /// Value of the number.
        value: f64,
        /// Number of decimals to show.
        decimals: usize,
    },
    /// Mean with its confidence interval.
    Interval {
        /// Mean value.
        mean: f64,
        /// Half the width of the interval; NaN if there are too few measurements.
        half_width: f64,
        /// Number of decimals to show.
        decimals: usize,
    },
    /// Range from a smallest to a largest value, such as two percentiles.
    Range {
        /// Smallest value.
        low: f64,
        /// Largest value.
        high: f64,
        /// Number of decimals to show.
        decimals: usize,
    },
    /// Value that was not measured, or has no meaning here.
    Missing,
}

impl Table {
    /// Creates a table without notes and rows. Columns may be given as pairs of heading and unit.
    pub fn new(
        title: impl Into<String>,
        columns: impl IntoIterator<Item = impl Into<Column>>,
    ) -> Self {
        let columns = columns.into_iter().map(Into::into).collect();
        Self { title: title.into(), columns, ..Self::default() }
    }

    /// Adds a note.
    pub fn note(&mut self, note: impl Into<String>) -> &mut Self {
        self.notes.push(note.into());
        self
    }

    /// Adds a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = Cell>) -> &mut Self {
        let cells: Vec<_> = cells.into_iter().collect();
        debug_assert_eq!(cells.len(), self.columns.len(), "cells of a row of {}", self.title);
        self.rows.push(cells);
        self
    }

    /// Returns the table for a terminal: title, columns (numbers aligned to the right), notes.
    /// Lines are not wrapped.
    pub fn text(&self) -> String {
        let mut text = String::new();
        if !self.title.is_empty() {
            text.push_str(&self.title);
            text.push('\n');
        }
        if !self.columns.is_empty() {
            text.push_str(&self.grid());
            text.push('\n');
        }
        for note in &self.notes {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "  {note}");
        }
        text
    }

    fn grid(&self) -> String {
        let mut grid = comfy_table::Table::new();
        grid.load_style(STYLE);
        grid.set_header(self.columns.iter().map(|column| {
            let unit = if column.unit.is_empty() { "" } else { "\n" };
            format!("{}{unit}{}", column.heading, column.unit)
        }));
        grid.add_rows(self.rows.iter().map(|row| {
            self.cells(row).map(|cell| comfy_table::Cell::new(cell.text())).collect::<Vec<_>>()
        }));
        for (index, column) in grid.column_iter_mut().enumerate() {
            if self.is_numeric(index) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        grid.trim_fmt()
    }

    /// Returns the cells of `row`, one for each column.
    pub(super) fn cells<'a>(&self, row: &'a [Cell]) -> impl Iterator<Item = &'a Cell> + use<'a> {
        row.iter().chain(std::iter::repeat(&Cell::Missing)).take(self.columns.len())
    }

    /// Returns the cells of one column, without missing ones.
    pub(super) fn column(&self, index: usize) -> impl Iterator<Item = &Cell> {
        self.rows.iter().filter_map(move |row| row.get(index))
    }

    /// Returns true if a column has more numbers than text, and is aligned to the right.
    pub(super) fn is_numeric(&self, index: usize) -> bool {
        let (mut words, mut numbers) = (0, 0);
        for cell in self.column(index) {
            match cell {
                Cell::Text(_) => words += 1,
                Cell::Missing => {}
                Cell::Number { .. } | Cell::Interval { .. } | Cell::Range { .. } => numbers += 1,
            }
        }
        numbers > words
    }
}

impl Column {
    /// Creates a column with a `heading` and a `unit` ("" if it has none).
    pub fn new(heading: impl Into<String>, unit: impl Into<String>) -> Self {
        Self { heading: heading.into(), unit: unit.into() }
    }
}

impl Cell {
    /// Creates a cell with a count.
    pub fn count(count: u64) -> Self {
        Self::number(count as f64, 0)
    }

    /// Creates a cell with a number, shown with `decimals`.
    pub fn number(value: f64, decimals: usize) -> Self {
        Self::Number { value, decimals }
    }

    /// Creates a cell with a number, shown with three significant digits or all of its integer
    /// part.
    pub fn significant(value: f64) -> Self {
        Self::number(value, decimals_of(value, 3))
    }

    /// Creates a cell with the mean of a sample and its 95 % confidence interval.
    pub fn interval(sample: &Sample, decimals: usize) -> Self {
        Self::Interval { mean: sample.mean(), half_width: sample.half_width(), decimals }
    }

    /// Creates a cell with a range from `low` to `high`.
    pub fn range(low: f64, high: f64, decimals: usize) -> Self {
        Self::Range { low, high, decimals }
    }

    /// Returns the value as text.
    pub fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number { value, decimals } => fixed(*value, *decimals),
            Self::Interval { mean, half_width, decimals } => {
                interval(*mean, *half_width, *decimals)
            }
            Self::Range { low, high, .. } if low.is_nan() && high.is_nan() => MISSING.to_owned(),
            Self::Range { low, high, decimals } => {
                format!("{} to {}", fixed(*low, *decimals), fixed(*high, *decimals))
            }
            Self::Missing => MISSING.to_owned(),
        }
    }
}

impl<H: Into<String>, U: Into<String>> From<(H, U)> for Column {
    fn from((heading, unit): (H, U)) -> Self {
        Self::new(heading, unit)
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

/// Formats a mean with its interval. The mean of one run has a `?`, because it has no interval.
fn interval(mean: f64, half_width: f64, decimals: usize) -> String {
    if mean.is_nan() {
        MISSING.to_owned()
    } else if mean.is_infinite() {
        fixed(mean, decimals) // Not reached in at least one run, so there is no interval.
    } else if half_width.is_nan() {
        format!("{} ± ?", fixed(mean, decimals))
    } else {
        format!("{} ± {}", fixed(mean, decimals), fixed(half_width, decimals))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Creates a table with every kind of cell, and with everything that needs quotes.
    pub(in crate::report) fn every_kind() -> Table {
        let columns = [("protocol", ""), ("members", ""), ("detected", "s"), ("p5 to p95", "s")];
        let mut table = Table::new("Detection of a crash", columns);
        table.row([
            "swim, \"plain\"".into(),
            Cell::count(12_345),
            Cell::Interval { mean: 4.25, half_width: 0.5, decimals: 2 },
            Cell::range(1.0, 9.5, 1),
        ]);
        table.row([
            "a|b".into(),
            Cell::count(64),
            Cell::interval(&Sample::new(vec![3.0]), 2),
            Cell::Missing,
        ]);
        table.note("30 seeds; mean and its 95 % confidence interval");
        table
    }

    #[test]
    fn numbers_are_aligned_to_the_right() {
        let expected = "\
Detection of a crash
────────────────────────────────────────────────────
 protocol        members      detected    p5 to p95
                                     s            s
────────────────────────────────────────────────────
 swim, \"plain\"    12,345   4.25 ± 0.50   1.0 to 9.5
 a|b                  64      3.00 ± ?            –
────────────────────────────────────────────────────
  30 seeds; mean and its 95 % confidence interval
";
        assert_eq!(every_kind().text(), expected);
    }

    #[test]
    fn short_row_has_missing_values() {
        let mut table = every_kind();
        table.rows = vec![vec!["alone".into()]];
        assert_eq!(table.text().matches(MISSING).count(), 3);
    }

    #[test]
    fn mean_without_values_is_missing() {
        assert_eq!(Cell::interval(&Sample::default(), 2).text(), MISSING);
        let never = Sample::new(vec![1.0, f64::INFINITY]);
        assert_eq!(Cell::interval(&never, 2).text(), "∞");
        assert_eq!(Cell::range(f64::NAN, f64::NAN, 2).text(), MISSING);
    }

    #[test]
    fn numbers_have_three_significant_digits() {
        let cells = [1_234.56, 12.345, 0.012_345].map(|value| Cell::significant(value).text());
        assert_eq!(cells, ["1,235", "12.3", "0.0123"]);
    }

    #[test]
    fn column_is_numeric_if_most_cells_are() {
        let numeric: Vec<_> = (0..4).map(|index| every_kind().is_numeric(index)).collect();
        assert_eq!(numeric, [false, true, true, true]);
    }
}
