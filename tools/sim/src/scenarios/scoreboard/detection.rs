//! Scoreboard rows about detection time and false positives: the Lifeguard paper's grid, members
//! that pause, a silent host, a crash.

use std::time::Duration;

use super::super::lifeguard::{self, BASELINE, Runs};
use super::super::trial::or_never;
use super::{Board, Goal, ON_ENGINE};
use crate::experiments::{AnomalyOutcome, Crash, Disturbance, Held, Verdicts};
use crate::statistics::Sample;

pub(super) fn rows(board: &mut Board<'_>) {
    grid(board);
    held(board);
    failure(board, board.nodes(100));
    if let Some(nodes) = board.more_nodes(1_000, 100) {
        failure(board, nodes);
    }
}

fn bytes(outcome: &AnomalyOutcome) -> u64 {
    outcome.traffic.bytes()
}

fn grid(board: &mut Board<'_>) {
    let nodes = board.nodes(128);
    let settings = &board.settings_on_engine();
    let all = lifeguard::run("scoreboard: Lifeguard's grid", settings, nodes);
    let Some((swim, rest)) = all.split_first() else { return };
    // The baseline is a contender only if it was requested.
    let of = |name: &String| -> Option<&Runs> {
        if name == BASELINE { Some(swim) } else { rest.iter().find(|it| it.name == *name) }
    };
    let each = |value: &dyn Fn(&Runs) -> f64| -> Vec<Sample> {
        settings.contenders.iter().map(|name| of(name).map(value).into_iter().collect()).collect()
    };
    let share = |figure: fn(&AnomalyOutcome) -> u64| {
        each(&|it: &Runs| 100.0 * it.sum(None, figure) / swim.sum(None, figure))
    };
    let latency =
        |percent: f64| each(&|it: &Runs| it.latencies(|it| &it.first).percentile(percent));
    let what = format!("Lifeguard's grid, n = {nodes} {ON_ENGINE}");
    let figures = [
        ("false positives, % of SWIM", "1.53 Lifeguard", 0.2, 2, share(lifeguard::false_deaths)),
        ("by healthy members, % of SWIM", "1.89 Lifeguard", 0.5, 2, share(lifeguard::by_healthy)),
        ("first detection, median, s", "12.45 Lifeguard", 6.5, 2, latency(50.0)),
        ("first detection, 99 %, s", "17.90 Lifeguard", 9.0, 2, latency(99.0)),
        ("bytes, % of SWIM", "98 Lifeguard", 60.0, 1, share(bytes)),
    ];
    for (figure, published, most, decimals, ours) in figures {
        board.add_samples((&what, figure), (Goal::AtMost(most), decimals), ours);
        board.cite(published);
    }
}

fn held(board: &mut Board<'_>) {
    let nodes = board.nodes(128);
    let experiment = Held {
        nodes,
        slow: (nodes / 16) as usize,
        pause: Duration::from_secs(16),
        period: Duration::from_secs(32),
        length: board.settings.length,
        frozen: false,
    };
    let runs = board.run("scoreboard: held", nodes, &experiment);
    let seconds = board.settings.length.as_secs();
    let what = format!("{} of {nodes} pausing 16 s of 32 s, {seconds} s", experiment.slow);
    let dead = (&*what, "healthy declared dead");
    board.add(dead, (Goal::AtMost(60.0), 1), &runs, |it| it.false_deaths as f64);
    let by_healthy = (&*what, "by healthy members");
    board.add(by_healthy, (Goal::AtMost(0.0), 1), &runs, |it| it.false_deaths_by_healthy as f64);
    let sent = (&*what, "sent, B/s/node");
    board.add(sent, (Goal::AtMost(600.0), 0), &runs, |it| it.bytes);
}

fn failure(board: &mut Board<'_>, nodes: u32) {
    let limit = Duration::from_secs(120);
    let experiment = Crash { nodes, network: board.network(), crashed: 1, limit };
    let runs = board.run_often("scoreboard: silent host", nodes, &experiment);
    let what = format!("a host falls silent, n = {nodes}");
    let only = |times: &[f64]| or_never(times.first().copied());
    let first = (&*what, "dead at first, s");
    board.add(first, (Goal::AtMost(6.5), 2), &runs, |it| only(&it.first));
    let all = (&*what, "dead at all, s");
    board.add(all, (Goal::AtMost(7.0), 2), &runs, |it| only(&it.everywhere));
    let experiment =
        Verdicts { nodes, network: board.network(), disturbance: Disturbance::Crash(1) };
    let runs = board.run("scoreboard: crash", nodes, &experiment);
    let all = (&*format!("a process crashes, n = {nodes}"), "dead at all, s");
    board.add(all, (Goal::AtMost(1.0), 2), &runs, |it| or_never(it.all_know));
}
