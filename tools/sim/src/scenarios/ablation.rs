//! Measures what each mechanism contributes: the same runs without it.

use std::time::Duration;

use super::trial::{Trial, mean, or_never, pooled, run_all, sample};
use super::{Anomalies, Churn, Crash, Fault, Held, Loss, Partition, Rapid, UdpBlocked};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::{Contender, ENGINE, WITHOUT};
use crate::network::{Blocked, Latency, Network, Streams};
use crate::nodes::swim::MECHANISMS;
use crate::report::{Cell, Report, Table};

pub(super) static ABLATION: Scenario = Scenario {
    name: "ablation",
    about: "what is each mechanism worth? The same runs with one of them taken away",
    min_nodes: 16,
    defaults: Defaults { nodes: &[128], seeds: 10, against: &[], seconds: 240 },
    quick: Defaults { nodes: &[32], seeds: 1, against: &[], seconds: 64 },
    flags: &[Flag::Nodes, Flag::Length],
    run: ablation,
};

/// A corner of Lifeguard's grid: durations and intervals in milliseconds.
const CORNER: [(u64, u64); 4] = [(2_048, 64), (8_192, 1_024), (16_384, 64), (16_384, 4_096)];

/// Crashes are cheap and their times vary: so many times as many.
const CRASHES: u64 = 10;

fn network() -> Network {
    Network::new(Latency::Fixed(Duration::from_millis(1)))
}

fn contenders(nodes: u32) -> Vec<Contender> {
    let without = MECHANISMS.iter().map(|(name, _)| format!("{WITHOUT}{name}"));
    let names = std::iter::once(ENGINE.to_owned()).chain(without);
    names.filter_map(|name| Contender::named(&name, nodes)).collect()
}

fn ablation(settings: &Settings) -> Report {
    let nodes = settings.nodes.first().copied().unwrap_or(128);
    let contenders = contenders(nodes);
    let columns = [
        ("without", ""),
        ("false deaths, slow members", ""),
        ("sent", "B/s/node"),
        ("false deaths, held members", ""),
        ("sent", "B/s/node"),
        ("crash known to one", "s"),
        ("99 %", "s"),
        ("to all", "s"),
        ("20 % loss: suspicions", ""),
        ("sent", "B/s/node"),
        ("split healed", "s"),
    ];
    let mut table = Table::new("One mechanism less", columns);
    let rows: Vec<Vec<Cell>> = [
        names(&contenders),
        slow(settings, nodes, &contenders),
        held(settings, nodes, &contenders, false),
        crash(settings, nodes, &contenders),
        loss(settings, nodes, &contenders),
        split(settings, nodes, &contenders),
    ]
    .into_iter()
    .reduce(|rows, more| rows.into_iter().zip(more).map(|(a, b)| [a, b].concat()).collect())
    .unwrap_or_default();
    for row in rows {
        table.row(row);
    }
    table.note(format!("{}; {nodes} nodes; equal seeds in every row.", settings.runs()));
    table.note(
        "Slow: a corner of Lifeguard's grid with 1 member of 8. Held: 1 of 16, 16 s of every 32 s. \
         Split: into halves for 400 s.",
    );
    let tables = vec![table, special_situations(settings, nodes, &contenders)];
    Report::new("ablation", tables)
}

/// The situations that single mechanisms were made for.
fn special_situations(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Table {
    let columns = [
        ("without", ""),
        ("UDP blocked at one, 20 % loss: crash known", "s"),
        ("false deaths", ""),
        ("sent", "B/s/node"),
        ("80 % egress loss: healthy blamed", ""),
        ("all marked", "s"),
        ("80 % ingress loss: healthy blamed", ""),
        ("all marked", "s"),
        ("paused hosts: false deaths", ""),
        ("sent", "B/s/node"),
        ("a crash and a join every 5 s: sent", "B/s/node"),
    ];
    let mut table = Table::new("One mechanism less, where one was made for", columns);
    let blocked = udp_blocked(settings, nodes, contenders);
    let egress = one_way_loss(settings, nodes, contenders, Fault::EgressLoss);
    let ingress = one_way_loss(settings, nodes, contenders, Fault::IngressLoss);
    let paused = held(settings, nodes, contenders, true);
    let churn = churn(settings, nodes, contenders);
    for (at, name) in names(contenders).into_iter().enumerate() {
        let cells = [&name, &blocked[at], &egress[at], &ingress[at], &paused[at], &churn[at]];
        table.row(cells.into_iter().flatten().cloned().collect::<Vec<_>>());
    }
    table.note(
        "Blamed: declared dead or marked as badly connected. Marked: members with loss, held degraded \
         everywhere. Paused: processes of 1 of 16 stand still for 16 s of every 32 s.",
    );
    table
}

fn udp_blocked(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let mut network = network();
    network.loss = 0.2;
    let limit = Duration::from_secs(120);
    let experiment =
        UdpBlocked { nodes, network, blocked: Blocked::AtOne, limit, length: settings.length };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment.clone())).collect();
    let row = |runs: &Vec<super::UdpBlockedOutcome>| {
        vec![
            mean(runs, 1, |it| or_never(it.crash)),
            mean(runs, 1, |it| it.false_deaths as f64),
            mean(runs, 0, |it| it.bytes),
        ]
    };
    run_all(settings, "UDP blocked", &trials).iter().map(row).collect()
}

fn churn(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let every = Duration::from_secs(5);
    let experiment = Churn { nodes, network: network(), every, length: settings.length };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment.clone())).collect();
    let row = |runs: &Vec<super::ChurnOutcome>| vec![mean(runs, 0, |it| it.bytes)];
    run_all(settings, "churn", &trials).iter().map(row).collect()
}

fn one_way_loss(
    settings: &Settings,
    nodes: u32,
    contenders: &[Contender],
    fault: Fault,
) -> Vec<Vec<Cell>> {
    let faulty = (nodes / 32).max(1) as usize;
    let experiment = Rapid { nodes, faulty, fault, network: network(), length: settings.length };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment.clone())).collect();
    let row = |runs: &Vec<super::RapidOutcome>| {
        vec![
            mean(runs, 1, |it| it.false_deaths as f64 + it.healthy_marked as f64),
            mean(runs, 1, |it| or_never(it.all_marked)),
        ]
    };
    run_all(settings, fault.name(), &trials).iter().map(row).collect()
}

fn names(contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let name = |it: &Contender| it.name.strip_prefix(WITHOUT).unwrap_or("nothing").to_owned();
    contenders.iter().map(|it| vec![name(it).into()]).collect()
}

fn slow(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let slow = (nodes / 8) as usize;
    let cell = |(duration, interval): (u64, u64)| Anomalies {
        nodes,
        slow,
        duration: Duration::from_millis(duration),
        interval: Some(Duration::from_millis(interval)),
    };
    let corner = |it: &Contender| CORNER.map(|at| Trial::new(nodes, it.clone(), cell(at)));
    let trials: Vec<_> = contenders.iter().flat_map(corner).collect();
    let runs = run_all(settings, "slow members", &trials);
    let row = |runs: &[Vec<super::AnomalyOutcome>]| {
        let runs = runs.concat();
        // Each run goes on for two minutes and the rest of an anomaly.
        let rate = |bytes: u64| bytes as f64 / f64::from(nodes) / 130.0;
        let sent = mean(&runs, 0, |it| rate(it.traffic.bytes()));
        vec![mean(&runs, 2, |it| it.false_deaths as f64), sent]
    };
    runs.chunks(CORNER.len()).map(row).collect()
}

fn held(settings: &Settings, nodes: u32, contenders: &[Contender], frozen: bool) -> Vec<Vec<Cell>> {
    let experiment = Held {
        nodes,
        slow: (nodes / 16) as usize,
        pause: Duration::from_secs(16),
        period: Duration::from_secs(32),
        length: settings.length,
        frozen,
    };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment)).collect();
    let row = |runs: &Vec<super::HeldOutcome>| {
        vec![mean(runs, 1, |it| it.false_deaths as f64), mean(runs, 0, |it| it.bytes)]
    };
    run_all(settings, if frozen { "paused hosts" } else { "held members" }, &trials)
        .iter()
        .map(row)
        .collect()
}

fn crash(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let limit = Duration::from_secs(120);
    let experiment = Crash { nodes, network: network(), crashed: 1, limit };
    let of = |it: &Contender| {
        let it = it.clone();
        let experiment = experiment.clone();
        (0..CRASHES)
            .map(move |salt| Trial { salt, ..Trial::new(nodes, it.clone(), experiment.clone()) })
    };
    let trials: Vec<_> = contenders.iter().flat_map(of).collect();
    let runs = run_all(settings, "crash", &trials);
    let row = |runs: &[Vec<super::CrashOutcome>]| {
        let runs = runs.concat();
        let first = pooled(&runs, |it| &it.first);
        let all = pooled(&runs, |it| &it.everywhere);
        vec![
            Cell::interval(&first, 2),
            Cell::number(first.percentile(99.0), 2),
            Cell::interval(&all, 2),
        ]
    };
    runs.chunks(CRASHES as usize).map(row).collect()
}

fn loss(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let mut network = network();
    (network.loss, network.streams) = (0.2, Streams::OneShot);
    let experiment = Loss { nodes, network, length: settings.length };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment.clone())).collect();
    let row = |runs: &Vec<super::LossOutcome>| {
        vec![mean(runs, 0, |it| it.suspicions as f64), mean(runs, 0, |it| it.bytes())]
    };
    run_all(settings, "loss", &trials).iter().map(row).collect()
}

fn split(settings: &Settings, nodes: u32, contenders: &[Contender]) -> Vec<Vec<Cell>> {
    let length = Duration::from_secs(if settings.quick { 60 } else { 400 });
    let experiment =
        Partition { nodes, network: network(), length, limit: Duration::from_secs(120) };
    let trials: Vec<_> =
        contenders.iter().map(|it| Trial::new(nodes, it.clone(), experiment.clone())).collect();
    let row = |runs: &Vec<super::PartitionOutcome>| {
        vec![Cell::interval(&sample(runs, |it| or_never(it.healed)), 1)]
    };
    run_all(settings, "split", &trials).iter().map(row).collect()
}
