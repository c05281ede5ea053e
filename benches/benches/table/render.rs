//! Formats the figures as Markdown.

use crate::measure::{NAMED_FOCA, OURS, PEERS, Row};

/// Returns the table of all figures.
pub(crate) fn figures(rows: &[Row]) -> String {
    let mut text = String::from("Microseconds, unless the row has another unit. Medians.\n\n");
    text += &heading(&[&["operation", "members"][..], &OURS, PEERS].concat());
    for Row { name, members, figures, .. } in by_operation(rows).into_iter().flatten() {
        let mut cells = vec![name.clone(), members.to_string()];
        cells.extend((0..OURS.len() + PEERS.len()).map(|at| number(figures.get(at).copied())));
        text += &line(&cells);
    }
    text
}

/// Returns the table of `benches/README.md`, for all times that have a peer.
pub(crate) fn ratios(rows: &[Row], sizes: &[usize]) -> String {
    let mut text = format!(
        "Relative to the fastest peer among {} members, so swim is faster below 1. \
         Peers have their initials: {}.\n\n",
        slashed(sizes.iter().map(usize::to_string)),
        PEERS.join("; "),
    );
    let last = ["fastest peer", "agent, relative to foca with names"];
    text += &heading(&[&["operation"][..], &OURS, &last].concat());
    for rows in by_operation(rows).into_iter().filter(|rows| rows[0].is_time) {
        let peers: Option<Vec<_>> = rows.iter().copied().map(fastest_peer).collect();
        let Some(peers) = peers else { continue };
        let mut cells = vec![rows[0].name.clone()];
        for at in 0..OURS.len() {
            let ratios = rows.iter().zip(&peers).map(|(row, (_, peer))| row.figures[at] / peer);
            cells.push(slashed(ratios.map(ratio)));
        }
        cells.push(slashed(peers.iter().map(|(name, _)| name[..1].to_owned())));
        cells.push(slashed(rows.iter().map(|row| ratio(row.figures[1] / row.figures[NAMED_FOCA]))));
        text += &line(&cells);
    }
    text + "\n† Unequal work. benches/README.md explains that, and the columns.\n"
}

fn fastest_peer(row: &Row) -> Option<(&'static str, f64)> {
    let figures = row.figures[OURS.len()..].iter().copied();
    PEERS.iter().copied().zip(figures).min_by(|a, b| a.1.total_cmp(&b.1))
}

/// Returns the rows of each operation. All sizes have the same operations.
fn by_operation(rows: &[Row]) -> Vec<Vec<&Row>> {
    let smallest = rows.iter().filter(|row| row.members == rows[0].members);
    smallest.map(|first| rows.iter().filter(|row| row.name == first.name).collect()).collect()
}

fn heading(columns: &[&str]) -> String {
    format!("| {} |\n|---|{}\n", columns.join(" | "), "---:|".repeat(columns.len() - 1))
}

fn line(cells: &[String]) -> String {
    format!("| {} |\n", cells.join(" | "))
}

fn slashed(texts: impl Iterator<Item = String>) -> String {
    texts.collect::<Vec<_>>().join(" / ")
}

fn ratio(value: f64) -> String {
    match value {
        ..0.01 => format!("{value:.3}"),
        0.01..0.25 => format!("{value:.2}"),
        _ => format!("{value:.1}"),
    }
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
