//! Scoreboard rows about traffic and false positives, idle and with packet loss, and about the
//! speed of the simulator.

use std::time::Duration;

use super::{Board, Goal, ON_ENGINE};
use crate::experiments::Loss;
use crate::network::{Network, Streams};
use crate::statistics::Sample;

pub(super) fn rows(board: &mut Board<'_>) {
    for (loss, most_bytes) in [(0.05, None), (0.1, None), (0.2, Some(500.0))] {
        under_loss(board, board.nodes(100), loss, most_bytes);
    }
    if let Some(nodes) = board.more_nodes(1_000, 100) {
        under_loss(board, nodes, 0.2, Some(1_200.0));
    }
    steady(board, &[32, 100, 1_000], "");
    steady(board, &[10_000], ON_ENGINE);
}

/// Returns a network with this loss rate, for streams too.
fn lossy(board: &Board<'_>, loss: f64) -> Network {
    let mut network = board.network();
    network.loss = loss;
    network.streams = Streams::OneShot;
    network
}

fn under_loss(board: &mut Board<'_>, nodes: u32, loss: f64, most_bytes: Option<f64>) {
    let experiment = Loss { nodes, network: lossy(board, loss), length: board.settings.length };
    let runs = board.run("scoreboard: loss", nodes, &experiment);
    let seconds = experiment.length.as_secs();
    let what = format!("{} % loss, n = {nodes}, {seconds} s", 100.0 * loss);
    let dead = (&*what, "live members declared dead");
    board.add(dead, (Goal::AtMost(0.0), 1), &runs, |it| it.false_deaths as f64);
    if let Some(most) = most_bytes {
        let sent = (&*what, "sent, B/s/node");
        board.add(sent, (Goal::AtMost(most), 0), &runs, |it| it.bytes());
    }
}

fn steady(board: &mut Board<'_>, sizes: &[u32], label: &str) {
    let sizes: Vec<u32> = sizes.iter().copied().filter(|n| *n <= board.most()).collect();
    let (mut datagrams, mut bytes) = (Vec::new(), Vec::new());
    for &nodes in &sizes {
        let length = board.settings.length.min(Duration::from_secs(60));
        let runs = board.run(
            "scoreboard: steady",
            nodes,
            &Loss { nodes, network: board.network(), length },
        );
        let mean = |figure: fn(&crate::experiments::LossOutcome) -> f64| -> Vec<Sample> {
            runs.iter().map(|runs| super::super::trial::sample(runs, figure)).collect()
        };
        datagrams.push(mean(|it| it.datagrams()));
        bytes.push(mean(|it| it.bytes()));
    }
    let what = match sizes[..] {
        [] => return,
        [nodes] => format!("idle, n = {nodes} {label}"),
        [least, .., most] => format!("idle, n = {least} to {most}, at most {label}"),
    };
    let what = what.trim_end();
    let figure = (what, "datagrams, 1/s/node");
    board.add_samples(figure, (Goal::AtMost(2.1), 2), greatest(datagrams));
    let figure = (what, "sent, B/s/node");
    board.add_samples(figure, (Goal::AtMost(150.0), 0), greatest(bytes));
}

/// Selects for each contender the sample with the greatest mean of all cluster sizes.
fn greatest(by_size: Vec<Vec<Sample>>) -> Vec<Sample> {
    by_size.into_iter().fold(Vec::new(), |greatest, samples| {
        if greatest.is_empty() {
            return samples;
        }
        let pairs = greatest.into_iter().zip(samples);
        pairs.map(|(one, other)| if other.mean() > one.mean() { other } else { one }).collect()
    })
}

/// Measures speed. These rows come last, so that no other run disturbs them.
pub(super) fn speed_rows(board: &mut Board<'_>) {
    speed(board, board.nodes(100), 200_000.0);
    if let Some(nodes) = board.more_nodes(1_000, 100) {
        speed(board, nodes, 150_000.0);
    }
    if board.most() >= 10_000 {
        largest(board);
    }
}

fn speed(board: &mut Board<'_>, nodes: u32, least: f64) {
    let experiment = Loss { nodes, network: board.network(), length: Duration::from_secs(60) };
    let runs = board.run_on_engine("scoreboard: speed", nodes, &experiment);
    let what = format!("simulating n = {nodes} {ON_ENGINE}");
    let figure = (&*what, "node-seconds per second and core");
    board.add(figure, (Goal::AtLeast(least), 0), &runs, |it| it.node_seconds / it.wall);
}

fn largest(board: &mut Board<'_>) {
    let (nodes, length) = (10_000, Duration::from_secs(60));
    let mut network = board.network();
    network.loss = 0.01;
    let runs = board.run("scoreboard: n = 10,000", nodes, &Loss { nodes, network, length });
    let what = &*format!("simulating 60 s of n = 10,000 at 1 % loss {ON_ENGINE}");
    let figure = (what, "wall time, s");
    board.add(figure, (Goal::AtMost(60.0), 0), &runs, |it| it.wall);
    // Largest run of all, so its memory is the maximum of the process.
    let figure = (what, "greatest memory, GB");
    let memory: Sample = greatest_memory().into_iter().collect();
    board.add_samples(figure, (Goal::AtMost(4.0), 1), vec![memory]);
}

/// Returns the maximum memory that this process held, in gigabytes. Linux only.
fn greatest_memory() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kilobytes: f64 = line.trim().trim_end_matches("kB").trim().parse().ok()?;
    Some(kilobytes * 1_024.0 / 1e9)
}
