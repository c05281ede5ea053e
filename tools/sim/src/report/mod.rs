//! Reports: tables for a terminal, or as JSON.

mod json;
mod number;
mod progress;
mod table;

use serde::Serialize;

pub use progress::run_seeds;
pub use table::{Cell, Column, Table};

/// Results of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// Name of the scenario.
    pub name: String,
    /// Tables.
    pub tables: Vec<Table>,
}

impl Report {
    /// Creates a report.
    pub fn new(name: impl Into<String>, tables: Vec<Table>) -> Self {
        Self { name: name.into(), tables }
    }

    /// Returns the tables for a terminal, separated by an empty line.
    pub fn text(&self) -> String {
        self.tables.iter().map(Table::text).collect::<Vec<_>>().join("\n")
    }

    /// Returns indented JSON: `name`, and `tables` with an object for each row.
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).expect("all keys are text") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_json_have_all_tables() {
        let report = Report::new("crash", vec![table::tests::every_kind(); 2]);
        for output in [report.text(), report.json()] {
            assert_eq!(output.matches("Detection of a crash").count(), 2);
        }
    }
}
