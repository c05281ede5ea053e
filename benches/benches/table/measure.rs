//! Measures medians of many batches. The implementations take turns, so that other load on the
//! machine affects all.

use std::time::{Duration, Instant};

use swim_benches::loopback::Loopback;
use swim_benches::member::{Agent, Swim, TaggedAgent};
use swim_benches::{Harness, Node, Operation, Stopwatch, packets};

use crate::foca::Foca;
use crate::memberlist::Memberlist;

/// Amount of measurements.
pub(crate) struct Effort {
    /// Cluster sizes.
    pub(crate) sizes: &'static [usize],
    /// Time for each figure.
    pub(crate) each: Duration,
}

/// One operation at one cluster size.
pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) members: usize,
    /// The figures of `NodeCore`, the agent without and with metadata, foca and al8n, as far as
    /// they were measured. They are microseconds, unless the name has another unit.
    pub(crate) figures: Vec<f64>,
}

/// Operations in this order, because the last one leaves updates in the queue that would disturb
/// the others.
const OPERATIONS: [Operation; 8] = [
    Operation::Ping,
    Operation::PingKnown,
    Operation::PingFresh,
    Operation::Probe,
    Operation::FailedProbe,
    Operation::Gossip,
    Operation::IdleSecond,
    Operation::PingFreshBusy,
];
/// Time in which wake-ups are counted, in seconds.
const SECONDS: u64 = 60;

/// Returns all figures.
pub(crate) fn all(effort: &Effort) -> Vec<Row> {
    effort.sizes.iter().flat_map(|&n| of_size(effort.each, n)).collect()
}

fn of_size(each: Duration, n: usize) -> Vec<Row> {
    eprintln!("{n} members");
    let mut rows = Vec::new();
    let mut put = |name, figures: &[f64]| {
        rows.push(Row { name, members: n, figures: figures.to_vec() });
    };
    // Each row gets new nodes of `swim`, because their virtual time and their metadata would carry
    // over. The others take too long to fill.
    let ours =
        || (Harness::<Swim>::new(n), Harness::<Agent>::new(n), Harness::<TaggedAgent>::new(n));
    let (mut foca, mut al8n) = (Harness::<Foca>::new(n), Harness::<Memberlist>::new(n));

    let (mut swim, mut agent, mut tagged) = ours();
    let counts = [
        wake_ups(&mut swim),
        wake_ups(&mut agent),
        wake_ups(&mut tagged),
        wake_ups(&mut foca),
        wake_ups(&mut al8n),
    ];
    put("wake-ups in an idle second", &counts);
    let pings = [
        swim.fresh_ping(),
        agent.fresh_ping(),
        tagged.fresh_ping(),
        foca.fresh_ping(),
        al8n.fresh_ping(),
    ];
    put("bytes of a ping with 8 updates", &pings.map(|(_, ping)| ping.len() as f64));
    let changes: [Run<'_>; 3] = [
        &mut |times| swim.change_members(times),
        &mut |times| agent.change_members(times),
        &mut |times| tagged.change_members(times),
    ];
    put("ping + 1 member with new metadata", &medians(each, changes));

    let first_rounds = [
        first_round::<Swim>(n),
        first_round::<Agent>(n),
        first_round::<TaggedAgent>(n),
        median_time(each, |times| foca.run(Operation::IdleSecond, times)),
    ];
    put("idle second of a new node", &first_rounds);

    for operation in OPERATIONS {
        (swim, agent, tagged) = ours();
        let runs: [Run<'_>; 5] = [
            &mut |times| swim.run(operation, times),
            &mut |times| agent.run(operation, times),
            &mut |times| tagged.run(operation, times),
            &mut |times| foca.run(operation, times),
            &mut |times| al8n.run(operation, times),
        ];
        put(operation.name(), &medians(each, runs));
    }
    drop((swim, agent, tagged, foca, al8n));
    put("learn a view, per member", &learning(each, n, true));
    put("learn a view and gossip it, per member", &learning(each, n, false));
    rows
}

/// Returns the microseconds of an idle second while each probe goes to a new member, within the
/// first hour. The work of foca does not depend on its age.
fn first_round<N: Node>(n: usize) -> f64 {
    let seconds = n.min(3_600) as u64;
    let run = |_| Harness::<N>::new(n).run(Operation::IdleSecond, seconds).as_secs_f64();
    median((0..TURNS).map(run).collect()) * 1e6 / seconds as f64
}

/// Returns the time to run the tasks of al8n's memberlist when they have nothing to do.
pub(crate) fn scheduler(effort: &Effort) -> f64 {
    let (stopwatch, mut al8n) = (Stopwatch::default(), Memberlist::newcomer(1, true));
    median_time(effort.each, |times| stopwatch.time(|| (0..times).for_each(|_| al8n.run())))
}

/// Returns the kernel's time to send and receive a ping with this number of updates: a lower limit
/// for every implementation.
pub(crate) fn kernel(effort: &Effort, updates: usize) -> f64 {
    let (stopwatch, mut loopback) = (Stopwatch::default(), Loopback::default());
    let ping = packets::ping(1, &[(1, 1); 8][..updates]);
    median_time(effort.each, |times| {
        stopwatch.time(|| (0..times).for_each(|_| loopback.send_and_receive(&ping)))
    })
}

/// Runs a number of times, and returns the time without preparations.
type Run<'a> = &'a mut dyn FnMut(u64) -> Duration;

/// Number of turns of each implementation. A turn is long enough to fill the processor's cache.
const TURNS: u32 = 5;

/// Returns the microseconds of one run of each implementation: medians of batches. Each
/// implementation has the time `each`.
fn medians<const N: usize>(each: Duration, mut runs: [Run<'_>; N]) -> [f64; N] {
    let times = runs.each_mut().map(|run| batch_size(each, run));
    let mut batches = [const { Vec::new() }; N];
    for turn in 1..=TURNS {
        for ((run, times), took) in runs.iter_mut().zip(times).zip(&mut batches) {
            let start = Instant::now();
            while took.len() < turn as usize || start.elapsed() < each / TURNS {
                took.push(run(times).as_secs_f64() * 1e6 / times as f64);
            }
        }
    }
    batches.map(median)
}

/// Returns how many runs take about a hundredth of `each`.
fn batch_size(each: Duration, run: Run<'_>) -> u64 {
    run(1);
    let (start, times) = (Instant::now(), 8);
    run(times);
    let one = start.elapsed() / times as u32;
    (each.as_nanos() / 100 / one.as_nanos().max(1)).clamp(1, 65_536) as u64
}

fn median_time(each: Duration, mut run: impl FnMut(u64) -> Duration) -> f64 {
    let [median] = medians(each, [&mut run]);
    median
}

/// Returns the microseconds per member in which a new node learns a view.
fn learn<N: Node>(n: usize, joins: bool) -> f64 {
    Harness::<N>::learned(n, joins).1.as_secs_f64() * 1e6 / n as f64
}

/// Returns the medians of [`learn`]. Unlike in [`medians`], a run may take many seconds, and then
/// misses its further turns.
fn learning(each: Duration, n: usize, joins: bool) -> [f64; 4] {
    let runs = [learn::<Swim>, learn::<Agent>, learn::<TaggedAgent>, learn::<Foca>];
    let mut results = [const { (Duration::ZERO, Vec::new()) }; 4];
    for turn in 1..=TURNS {
        for (run, (spent, took)) in runs.iter().zip(&mut results) {
            while *spent < each * turn / TURNS {
                let start = Instant::now();
                took.push(run(n, joins));
                *spent += start.elapsed();
            }
        }
    }
    results.map(|(_, took)| median(took))
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn wake_ups<N: Node>(harness: &mut Harness<N>) -> f64 {
    let before = harness.node.wake_ups();
    harness.run(Operation::IdleSecond, SECONDS);
    (harness.node.wake_ups() - before) as f64 / SECONDS as f64
}
