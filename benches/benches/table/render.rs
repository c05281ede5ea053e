//! Formats the figures as Markdown.

use std::fmt::Write as _;

use crate::measure::Figures;

/// Returns the table of all figures, and the growth of each.
pub(crate) fn markdown(figures: &[Figures], sizes: &[usize]) -> String {
    let mut text = String::from(
        "Microseconds, medians. foca has version 2.0. al8n is memberlist-core 0.8 on tokio, \
         without exchanges of full views.\n\n\
         | operation | n | foca | al8n | goal | ours | ours / goal | foca / ours |\n\
         |---|---:|---:|---:|---:|---:|---:|---:|\n",
    );
    for row in figures {
        for (at, &n) in sizes.iter().enumerate() {
            let (foca, al8n, ours) = (row.foca[at], row.al8n[at], row.ours[at]);
            let goal = row.goal[at];
            let _ = writeln!(
                text,
                "| {} | {n} | {} | {} | {} | {} | {} | {} |",
                row.name,
                number(foca),
                number(al8n),
                number(goal),
                number(ours),
                number(ratio(ours, goal)),
                number(ratio(foca, ours)),
            );
        }
    }
    text.push_str(
        "\nGrowth: the exponent of n that fits the figures best; 0 is flat, 1 is linear.\n\n\
         | operation | foca | al8n | ours |\n|---|---:|---:|---:|\n",
    );
    for row in figures {
        let growth = |values: &[Option<f64>]| number(exponent(sizes, values));
        let (foca, al8n, ours) = (growth(&row.foca), growth(&row.al8n), growth(&row.ours));
        let _ = writeln!(text, "| {} | {foca} | {al8n} | {ours} |", row.name);
    }
    text
}

fn ratio(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    Some(a? / b?)
}

/// Formats a value with three digits, which is already more than the precision of the figures.
fn number(value: Option<f64>) -> String {
    match value {
        None => "-".into(),
        Some(value) if value.abs() < 9.995 => format!("{value:.2}"),
        Some(value) if value.abs() < 99.95 => format!("{value:.1}"),
        Some(value) => format!("{value:.0}"),
    }
}

/// Fits ln value over ln n by least squares; `None` with fewer than two values.
fn exponent(sizes: &[usize], values: &[Option<f64>]) -> Option<f64> {
    let points: Vec<(f64, f64)> = sizes
        .iter()
        .zip(values)
        .filter_map(|(&n, value)| Some(((n as f64).ln(), value.filter(|&v| v > 0.0)?.ln())))
        .collect();
    let count = points.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let spread: f64 = points.iter().map(|point| (point.0 - x).powi(2)).sum();
    let common: f64 = points.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
    (points.len() > 1).then(|| common / spread)
}
