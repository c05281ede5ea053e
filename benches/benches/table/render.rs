//! Formats the figures as Markdown.

use std::fmt::Write as _;

use crate::measure::Row;

/// Returns the table of all rows. Those of one operation stand together.
pub(crate) fn markdown(rows: &[Row]) -> String {
    let mut text = String::from(
        "Microseconds, medians. `NodeCore` has its defaults, and `agent` is `NodeCore` as the \
         program runs it. In `tagged`, each member also has five pairs of metadata. foca has \
         version 2.0. al8n is memberlist-core 0.8 on tokio, without exchanges of full views.\n\n\
         | operation | members | NodeCore | agent | tagged | foca | al8n \
         | foca / NodeCore | foca / agent | foca / tagged |\n\
         |---|---:|---:|---:|---:|---:|---:|---:|---:|---:|\n",
    );
    let mut sorted: Vec<&Row> = rows.iter().collect();
    sorted.sort_by_key(|row| rows.iter().position(|first| first.name == row.name));
    for Row { name, members, figures } in sorted {
        let times = [0, 1, 2, 3, 4].map(|at| number(figures.get(at).copied())).join(" | ");
        let ratios = [0, 1, 2].map(|at| number(figures.get(3).map(|foca| foca / figures[at])));
        let _ = writeln!(text, "| {name} | {members} | {times} | {} |", ratios.join(" | "));
    }
    text
}

/// Formats a value with three digits, which is already more than the precision of the figures.
fn number(value: Option<f64>) -> String {
    match value {
        None => "-".into(),
        Some(value) if value < 9.995 => format!("{value:.2}"),
        Some(value) if value < 99.95 => format!("{value:.1}"),
        Some(value) => format!("{value:.0}"),
    }
}
