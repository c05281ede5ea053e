//! The table at the end of a run: operations in rows, and implementations in columns.

use std::fmt;

/// The place of a result in the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    section: String,
    row: String,
    column: String,
    is_peer: bool,
    is_equal_work: bool,
}

impl Cell {
    /// Creates a place. Sections, rows and columns are printed in the order of their first results.
    pub fn new(section: &str, row: &str, column: &str) -> Self {
        Self {
            section: section.into(),
            row: row.into(),
            column: column.into(),
            is_peer: false,
            is_equal_work: true,
        }
    }

    /// Makes this cell the peer of its row: the other times are also shown relative to it. The row
    /// gets a mark unless the peer does equal work.
    #[must_use]
    pub fn peer(self, is_equal_work: bool) -> Self {
        Self { is_peer: true, is_equal_work, ..self }
    }

    fn place(&self) -> [&str; 3] {
        [&self.section, &self.row, &self.column]
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Figure {
    Seconds(f64),
    Bytes(usize),
}

impl fmt::Display for Figure {
    /// Writes times with three digits, which is already more than their precision.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (value, unit) = match *self {
            Self::Bytes(bytes) => return write!(f, "{bytes} B"),
            Self::Seconds(seconds) if seconds < 999.5e-9 => (seconds * 1e9, "ns"),
            Self::Seconds(seconds) if seconds < 999.5e-6 => (seconds * 1e6, "µs"),
            Self::Seconds(seconds) => (seconds * 1e3, "ms"),
        };
        let decimals = match value {
            ..9.995 => 2,
            9.995..99.95 => 1,
            _ => 0,
        };
        write!(f, "{value:.decimals$} {unit}")
    }
}

#[derive(Debug, Default)]
pub(crate) struct Table {
    results: Vec<(Cell, Figure)>,
}

impl Table {
    /// Adds a result. It hides an earlier one in the same cell.
    pub(crate) fn set(&mut self, cell: Cell, figure: Figure) {
        self.results.push((cell, figure));
    }

    pub(crate) fn get(&self, cell: &Cell) -> Option<Figure> {
        let result = self.results.iter().rfind(|(other, _)| other.place() == cell.place());
        result.map(|&(_, figure)| figure)
    }

    fn cells(&self) -> impl Iterator<Item = &Cell> {
        self.results.iter().map(|(cell, _)| cell)
    }

    /// Returns the texts of a section by line, beginning with its heading.
    fn lines(&self, section: &str) -> Vec<Vec<String>> {
        let cells = || self.cells().filter(|cell| cell.section == section);
        let columns = distinct(cells().map(|cell| &cell.column));
        let mut heading = vec![match cells().find(|cell| cell.is_peer) {
            Some(peer) => format!("{section} (relative to {})", peer.column),
            None => section.to_owned(),
        }];
        heading.extend(columns.iter().map(|&column| column.to_owned()));
        let mut lines = vec![heading];
        for row in distinct(cells().map(|cell| &cell.row)) {
            let peer = cells().find(|cell| cell.is_peer && cell.row == row);
            let mark = if peer.is_none_or(|peer| peer.is_equal_work) { "" } else { " †" };
            let mut line = vec![format!("{row}{mark}")];
            for &column in &columns {
                let peer = peer.filter(|peer| peer.column != column);
                line.push(self.text(&Cell::new(section, row, column), peer));
            }
            lines.push(line);
        }
        lines
    }

    fn text(&self, cell: &Cell, peer: Option<&Cell>) -> String {
        match (self.get(cell), peer.and_then(|peer| self.get(peer))) {
            (Some(figure @ Figure::Seconds(own)), Some(Figure::Seconds(other))) => {
                format!("{figure} ({:.2})", own / other)
            }
            (Some(figure), _) => figure.to_string(),
            (None, _) => "-".into(),
        }
    }
}

impl fmt::Display for Table {
    /// Writes nothing if there are no results.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.results.is_empty() {
            return Ok(());
        }
        writeln!(f, "\nMedians of this run, for one operation. Less is better.")?;
        let sections = distinct(self.cells().map(|cell| &cell.section));
        let sections: Vec<_> = sections.iter().map(|section| self.lines(section)).collect();
        let width = |column: usize| {
            let texts = sections.iter().flatten().filter_map(|line| line.get(column));
            texts.map(|text| text.chars().count()).max().unwrap_or(0)
        };
        for lines in &sections {
            writeln!(f)?;
            for line in lines {
                write!(f, "{:1$}", line[0], width(0))?;
                for (column, text) in line.iter().enumerate().skip(1) {
                    write!(f, "   {text:>0$}", width(column))?;
                }
                writeln!(f)?;
            }
        }
        if self.cells().any(|cell| !cell.is_equal_work) {
            writeln!(f, "\n† Unequal work: see \"Read the results\" in benches/README.md.")?;
        }
        Ok(())
    }
}

/// Returns each text once, in the order of first appearance.
fn distinct<'a>(texts: impl Iterator<Item = &'a String>) -> Vec<&'a str> {
    let mut found = Vec::new();
    for text in texts {
        if !found.contains(&text.as_str()) {
            found.push(text);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn implementations_stand_side_by_side() {
        let mut table = Table::default();
        table.set(Cell::new("CODEC", "decode", "swim"), Figure::Seconds(999.6e-9));
        table.set(Cell::new("CODEC", "size", "swim"), Figure::Bytes(320));
        table.set(Cell::new("TRANSPORT", "join", "QUIC"), Figure::Seconds(0.123));
        table.set(Cell::new("CODEC", "decode", "mine"), Figure::Seconds(45.67e-9));
        let expected = "
Medians of this run, for one operation. Less is better.

CODEC          swim      mine
decode      1.00 µs   45.7 ns
size          320 B         -

TRANSPORT      QUIC
join         123 ms
";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn peer_gives_ratios_and_marks_unequal_work() {
        let mut table = Table::default();
        for row in ["ping", "probe", "change"] {
            table.set(Cell::new("P", row, "swim"), Figure::Seconds(2e-6));
        }
        table.set(Cell::new("P", "ping", "foca").peer(true), Figure::Seconds(8e-6));
        table.set(Cell::new("P", "probe", "foca").peer(false), Figure::Seconds(1e-6));
        let expected = r#"
Medians of this run, for one operation. Less is better.

P (relative to foca)             swim      foca
ping                   2.00 µs (0.25)   8.00 µs
probe †                2.00 µs (2.00)   1.00 µs
change                        2.00 µs         -

† Unequal work: see "Read the results" in benches/README.md.
"#;
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn run_without_results_prints_no_table() {
        assert_eq!(Table::default().to_string(), "");
    }
}
