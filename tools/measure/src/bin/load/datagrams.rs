//! Measures an agent under load.

use std::time::Duration;

use bytes::BytesMut;
use swim_measure::{self as proc, format_figure};

use crate::sender::{Pace, Packets, Run, Sender};
use crate::target::{self, Target};

/// Offered datagrams per second, one rate after the other.
const RATES: [u64; 8] = [1_000, 10_000, 25_000, 50_000, 100_000, 200_000, 300_000, 400_000];
/// Share of unanswered datagrams above which the rate is not raised any more.
const MAX_LOSS: f64 = 0.001;

type Error = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug, clap::Parser)]
pub(crate) struct Arguments {
    /// Members that the agent knows
    #[arg(long, default_value_t = 1_000)]
    members: usize,
    /// Seconds at each rate
    #[arg(long, default_value_t = 1.0)]
    seconds: f64,
    /// Datagrams per second, one rate after the other until some are lost
    #[arg(long, value_delimiter = ',', default_values_t = RATES)]
    rates: Vec<u64>,
    /// Rounds at the speed of the answers, with all targets in turn; the median is shown
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Only measure at the speed of the answers
    #[arg(long)]
    full: bool,
    /// Updates in a ping that the agent knows already; one run for each value
    #[arg(long, value_delimiter = ',', default_values_t = [0, 8])]
    updates: Vec<usize>,
    /// Only measure targets whose name contains this text
    #[arg(long, default_value = "")]
    only: String,
}

impl Arguments {
    pub(crate) fn quick() -> Self {
        let (rates, updates) = (RATES.to_vec(), vec![0, 8]);
        let (rounds, full, only) = (1, false, String::new());
        Self { members: 100, seconds: 0.1, rates, rounds, full, updates, only }
    }
}

/// One kind of datagram.
struct Kind {
    name: String,
    packets: Vec<BytesMut>,
}

/// Result of one run against one target.
struct Row {
    run: Run,
    /// Processor time of the target's thread per answer, in microseconds.
    cpu: Option<f64>,
    drops: Option<u64>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<(), Error> {
    let sender = Sender::bind()?;
    let packets = Packets::new(sender.address());
    let targets = [
        target::std_echo()?,
        target::tokio_echo()?,
        target::transport_echo()?,
        target::agent(&sender, arguments.members)?,
    ];
    let kind = |&updates: &usize| Kind {
        name: if updates == 0 { "ping".to_owned() } else { format!("ping + {updates} known") },
        packets: packets.pings(updates, arguments.members),
    };
    let kinds: Vec<_> = arguments.updates.iter().map(kind).collect();
    println!("\nan agent that knows {} members, one thread\n", arguments.members);
    let targets: Vec<_> =
        targets.iter().filter(|target| target.name.contains(&arguments.only)).collect();
    if !arguments.full {
        raise_rates(&sender, &targets, &kinds, arguments)?;
    }
    if arguments.rounds > 0 {
        follow_answers(&sender, &targets, &kinds, arguments)?;
    }
    Ok(())
}

/// Raises the rate until datagrams are lost.
fn raise_rates(
    sender: &Sender,
    targets: &[&Target],
    kinds: &[Kind],
    arguments: &Arguments,
) -> Result<(), Error> {
    println!(
        "| target | datagram | offered/s | sent/s | answered/s | CPU us each | kernel drops |"
    );
    println!("|---|---|---|---|---|---|---|");
    for kind in kinds {
        for target in targets {
            for &rate in &arguments.rates {
                let row = measure(sender, target, kind, Pace::Rate(rate), arguments.seconds)?;
                let Run { sent, answered, time } = row.run;
                let per_second = |count: u64| count as f64 / time.as_secs_f64();
                println!(
                    "| {} | {} | {rate} | {:.0} | {:.0} | {} | {} |",
                    target.name,
                    kind.name,
                    per_second(sent),
                    per_second(answered),
                    format_figure(row.cpu, 2),
                    format_figure(row.drops.map(|drops| drops as f64), 0),
                );
                let lost = 1.0 - answered as f64 / sent.max(1) as f64;
                // The sender has reached its own limit.
                if lost > MAX_LOSS || per_second(sent) < 0.9 * rate as f64 {
                    break;
                }
            }
        }
    }
    println!();
    Ok(())
}

/// Sends as fast as datagrams are answered, to all targets in turn.
fn follow_answers(
    sender: &Sender,
    targets: &[&Target],
    kinds: &[Kind],
    arguments: &Arguments,
) -> Result<(), Error> {
    println!(
        "| as fast as it answers | datagram | answered/s | CPU us each | above the one before |"
    );
    println!("|---|---|---|---|---|");
    for kind in kinds {
        let mut rows: Vec<Vec<Row>> = targets.iter().map(|_| Vec::new()).collect();
        for _ in 0..arguments.rounds {
            for (target, rows) in targets.iter().zip(&mut rows) {
                rows.push(measure(sender, target, kind, Pace::Answers, arguments.seconds)?);
            }
        }
        let mut before = None;
        for (target, rows) in targets.iter().zip(&rows) {
            let rate = |row: &Row| row.run.answered as f64 / row.run.time.as_secs_f64();
            let cpu = median(rows.iter().filter_map(|row| row.cpu));
            let more = cpu.zip(before).map(|(cpu, before)| cpu - before);
            println!(
                "| {} | {} | {} | {} | {} |",
                target.name,
                kind.name,
                format_figure(median(rows.iter().map(rate)), 0),
                format_figure(cpu, 2),
                format_figure(more, 2),
            );
            before = cpu;
        }
    }
    Ok(())
}

fn measure(
    sender: &Sender,
    target: &Target,
    kind: &Kind,
    pace: Pace,
    seconds: f64,
) -> Result<Row, Error> {
    let (cpu, drops) = (target.thread.cpu(), proc::drops(target.address));
    let time = Duration::from_secs_f64(seconds);
    let run = sender.run(target.address, &kind.packets, pace, time)?;
    if run.answered == 0 {
        return Err(format!("{} answered none of {} datagrams", target.name, run.sent).into());
    }
    let cpu = target.thread.cpu().zip(cpu).map(|(now, then)| now - then);
    let drops = proc::drops(target.address).zip(drops).map(|(now, then)| now - then);
    let cpu = cpu.map(|cpu| cpu.as_secs_f64() * 1e6 / run.answered.max(1) as f64);
    Ok(Row { run, cpu, drops })
}

fn median(figures: impl Iterator<Item = f64>) -> Option<f64> {
    let mut figures: Vec<_> = figures.collect();
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied()
}
