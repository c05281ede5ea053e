//! Measures medians of many batches. The implementations take turns, so that other load on the
//! machine affects all.

use std::time::{Duration, Instant};

use swim_benches::datagram::Swim;
use swim_benches::limits::{Loopback, Names};
use swim_benches::{Harness, Node, Operation, RandomMembers, Stopwatch};

use crate::foca::Foca;
use crate::goals::{self, Values};
use crate::memberlist::Memberlist;

/// Amount of measurements.
pub(crate) struct Effort {
    /// Cluster sizes.
    pub(crate) sizes: &'static [usize],
    /// Time for each figure.
    pub(crate) each: Duration,
}

/// One row of figures, one of each implementation for each size; in microseconds unless its name
/// has another unit.
pub(crate) struct Figures {
    pub(crate) name: String,
    pub(crate) goal: Values,
    pub(crate) foca: Vec<Option<f64>>,
    pub(crate) al8n: Vec<Option<f64>>,
    pub(crate) ours: Vec<Option<f64>>,
}

/// Operations in this order, because the last one leaves updates in the queue that would disturb
/// the others.
const OPERATIONS: [Operation; 9] = [
    Operation::Ping,
    Operation::PingKnown,
    Operation::PingFresh,
    Operation::Probe,
    Operation::FailedProbe,
    Operation::Gossip,
    Operation::GossipNothing,
    Operation::IdleSecond,
    Operation::PingFreshBusy,
];
/// Time in which wake-ups are counted, in seconds.
const SECONDS: u64 = 60;

/// Returns all figures.
pub(crate) fn all(effort: &Effort) -> Vec<Figures> {
    let mut table = Table::default();
    for &n in effort.sizes {
        eprintln!("{n} members");
        of_size(&mut table, effort.each, n);
    }
    table.0
}

/// Rows in the order in which they were first named.
#[derive(Default)]
struct Table(Vec<Figures>);

impl Table {
    /// Adds the figures of foca, al8n and ours.
    fn put(&mut self, name: &str, goal: Values, [foca, al8n, ours]: [Option<f64>; 3]) {
        let at = self.0.iter().position(|row| row.name == name).unwrap_or_else(|| {
            let (foca, al8n, ours) = Default::default();
            self.0.push(Figures { name: name.into(), goal, foca, al8n, ours });
            self.0.len() - 1
        });
        self.0[at].foca.push(foca);
        self.0[at].al8n.push(al8n);
        self.0[at].ours.push(ours);
    }
}

fn of_size(table: &mut Table, each: Duration, n: usize) {
    let (mut foca, mut ours) = (None, None);
    let [foca_learned, ours_learned] = learning(
        each,
        [&mut || learn::<Foca>(n, true, &mut foca), &mut || learn::<Swim>(n, true, &mut ours)],
    );
    let (mut foca, mut ours) = foca.zip(ours).expect("each has learned at least once");
    let mut al8n = Harness::<Memberlist>::new(n);
    // Measured first, because many changes make version numbers longer.
    let bytes = [foca.fresh_ping().1, al8n.fresh_ping().1, ours.fresh_ping().1];
    let bytes = bytes.map(|ping| Some(ping.len() as f64));
    table.put("bytes of a ping with 8 updates", goals::BYTES, bytes);
    let passed_on = [None, None, Some(bytes_passed_on(&mut ours))];
    table.put("bytes of the same, passed on with ages", goals::BYTES, passed_on);
    // Measured before the last operation, which leaves a queue that is slow to empty.
    let al8n_wake_ups = wake_ups(&mut al8n);
    for operation in OPERATIONS {
        let (name, goal) = (operation.name(), goals::of(operation));
        let foca = &mut |times| foca.run(operation, times);
        let al8n = &mut |times| al8n.run(operation, times);
        if operation == Operation::GossipNothing {
            let [foca, al8n] = medians(each, [foca, al8n]).map(Some);
            table.put(&format!("{name} (ours has none)"), goal, [foca, al8n, None]);
        } else {
            let ours = &mut |times| ours.run(operation, times);
            table.put(name, goal, medians(each, [foca, al8n, ours]).map(Some));
        }
    }
    let waiting = [Some(foca.node.waiting() as f64), None, Some(ours.node.waiting() as f64)];
    table.put("updates in the queue meanwhile", goals::OPEN, waiting);
    let before = ours.node.other_wake_ups();
    let wake_ups = [wake_ups(&mut foca), al8n_wake_ups, wake_ups(&mut ours)].map(Some);
    assert_eq!(ours.node.other_wake_ups(), before, "an empty queue causes no wake-ups");
    table.put("wake-ups in an idle second", goals::OPEN, wake_ups);
    let learned = [Some(foca_learned), None, Some(ours_learned)];
    table.put("learn a view, per member", goals::LEARN, learned);
    drop((foca, al8n, ours));
    let [foca, ours] = learning(
        each,
        [&mut || learn::<Foca>(n, false, &mut None), &mut || learn::<Swim>(n, false, &mut None)],
    );
    let learned = [Some(foca), None, Some(ours)];
    table.put("learn a view and gossip it, per member", goals::OPEN, learned);
    let (took, bytes) = exchange(each, n);
    table.put("equal views compared, both sides", goals::EXCHANGE, [None, None, Some(took)]);
    table.put("bytes of that", goals::EXCHANGE_BYTES, [None, None, Some(bytes)]);
    let look_ups = [None, None, Some(look_ups(each, n))];
    table.put("limit: 8 names looked up in std's map", goals::OPEN, look_ups);
}

/// Returns the time to look up eight names: a lower limit for eight updates by name.
fn look_ups(each: Duration, n: usize) -> f64 {
    let (stopwatch, mut random, names) =
        (Stopwatch::default(), RandomMembers::default(), Names::new(n));
    median_time(each, |times| {
        let some = names.some(&mut random, 8 * times as usize);
        stopwatch.time(|| _ = std::hint::black_box(names.look_up(&some)))
    })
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
    let ping = Swim::without_members(0).ping(1, &[(1, 1); 8][..updates]);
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

/// Replaces `node` by one that learned a view. Returns the microseconds per member.
fn learn<N: Node>(n: usize, joins: bool, node: &mut Option<Harness<N>>) -> f64 {
    *node = None;
    let (learned, took) = Harness::learned(n, joins);
    *node = Some(learned);
    took.as_secs_f64() * 1e6 / n as f64
}

/// Returns the median result of each run. Unlike in [`medians`], a run may take many seconds, and
/// then misses its further turns.
fn learning(each: Duration, mut runs: [&mut dyn FnMut() -> f64; 2]) -> [f64; 2] {
    let mut results = [const { (Duration::ZERO, Vec::new()) }; 2];
    for turn in 1..=TURNS {
        for (run, (spent, took)) in runs.iter_mut().zip(&mut results) {
            while *spent < each * turn / TURNS {
                let start = Instant::now();
                took.push(run());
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
    harness.run(Operation::IdleSecond, SECONDS);
    let before = harness.node.wake_ups();
    harness.run(Operation::IdleSecond, SECONDS);
    (harness.node.wake_ups() - before) as f64 / SECONDS as f64
}

/// Returns the size of a ping with eight updates from other members that were sent once before.
/// Such updates carry their ages.
fn bytes_passed_on(harness: &mut Harness<Swim>) -> f64 {
    harness.drain();
    let (from, ping) = harness.fresh_ping();
    harness.node.receive(from, &ping);
    harness.node.gossip();
    harness.node.tick();
    harness.node.wire().last.len() as f64
}

/// Returns the time and the bytes to compare equal views.
fn exchange(each: Duration, n: usize) -> (f64, f64) {
    let (mut one, mut other) = Swim::with_equal_views(n);
    let stopwatch = Stopwatch::default();
    let took = median_time(each, |times| {
        stopwatch.time(|| (0..times).for_each(|_| compare_views(&mut one, &mut other)))
    });
    let before = one.wire().bytes;
    compare_views(&mut one, &mut other);
    (took, (one.wire().bytes - before) as f64)
}

fn compare_views(one: &mut Swim, other: &mut Swim) {
    let sent = other.wire().datagrams;
    one.start_sync();
    other.receive(0, &one.wire().last);
    assert_eq!(other.wire().datagrams, sent, "equal views need no answer");
}
