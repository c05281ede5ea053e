//! Measures each row of the table on all implementations.

use std::time::Duration;

use swim_benches::loopback::Loopback;
use swim_benches::member::{Agent, Swim, TaggedAgent};
use swim_benches::{Harness, Node, Operation, Stopwatch, cpu_time, packets};

use crate::foca::Foca;
#[cfg(feature = "memberlist")]
use crate::memberlist::Memberlist;
use crate::timing::{Run, median, medians, medians_of_long_runs};

/// The first columns of a row.
pub(crate) const OURS: [&str; 3] = ["`NodeCore`", "agent", "agent with metadata"];
/// The further columns. The second is [`NAMED_FOCA`].
pub(crate) const PEERS: &[&str] = &[
    Foca::<()>::NAME,
    Foca::<String>::NAME,
    #[cfg(feature = "memberlist")]
    Memberlist::NAME,
];

/// The place of foca with names among the figures of a row.
pub(crate) const NAMED_FOCA: usize = OURS.len() + 1;

/// Amount of measurements.
pub(crate) struct Effort {
    /// Cluster sizes.
    pub(crate) sizes: &'static [usize],
    /// Time for each figure.
    pub(crate) each: Duration,
}

/// One operation at one cluster size.
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) members: usize,
    /// The figures of [`OURS`] and [`PEERS`], as far as they were measured.
    pub(crate) figures: Vec<f64>,
    /// Whether the figures are microseconds. Otherwise the name has their unit.
    pub(crate) is_time: bool,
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
    let row =
        |name: &str, figures, is_time| Row { name: name.into(), members: n, figures, is_time };
    let mut put = |name: &str, figures| rows.push(row(name, figures, true));
    // Each row gets new nodes of `swim`, because their virtual time and their metadata would carry
    // over. The peers take too long to fill.
    let ours = || [subject::<Swim>(n), subject::<Agent>(n), subject::<TaggedAgent>(n)];
    let mut peers = [
        subject::<Foca<()>>(n),
        subject::<Foca<String>>(n),
        #[cfg(feature = "memberlist")]
        subject::<Memberlist>(n),
    ];

    let (wake_ups, bytes): (Vec<_>, Vec<_>) =
        ours().iter_mut().chain(&mut peers).map(|it| (it.wake_ups(), it.ping_bytes())).unzip();
    for operation in OPERATIONS {
        let mut ours = ours();
        let runs = ours.iter_mut().chain(&mut peers).map(|it| it.runner(operation));
        put(&row_name(operation), medians(each, runs.collect()));
    }
    drop(peers);
    put(&row_name(Operation::Learn), learning(each, n, true));
    put(&row_name(Operation::LearnAndGossip), learning(each, n, false));
    put("answer a ping with new metadata of 1 member", changes(each, n));
    put("an idle second of a new node", ours().map(|mut it| first_round(&mut *it, n)).into());
    rows.push(row("wake-ups in an idle second", wake_ups, false));
    rows.push(row("bytes of a ping with 8 updates", bytes, false));
    rows
}

fn row_name(operation: Operation) -> String {
    format!("{}{}", operation.label(), if operation.is_equal_work() { "" } else { " †" })
}

/// The [`Harness`] of any implementation.
trait Subject {
    fn runner(&mut self, operation: Operation) -> Run<'_>;
    /// Returns the wake-ups in an idle second.
    fn wake_ups(&mut self) -> f64;
    /// Returns the size of a ping with eight updates.
    fn ping_bytes(&mut self) -> f64;
}

impl<N: Node> Subject for Harness<N> {
    fn runner(&mut self, operation: Operation) -> Run<'_> {
        Box::new(move |times| self.run(operation, times))
    }

    fn wake_ups(&mut self) -> f64 {
        let before = self.node.wake_ups();
        self.run(Operation::IdleSecond, SECONDS);
        (self.node.wake_ups() - before) as f64 / SECONDS as f64
    }

    fn ping_bytes(&mut self) -> f64 {
        let updates: Vec<_> = (1..=8).map(|member| (member, 1)).collect();
        self.node.ping(1, &updates).len() as f64
    }
}

fn subject<N: Node + 'static>(n: usize) -> Box<dyn Subject> {
    Box::new(Harness::<N>::new(n))
}

/// Returns the microseconds in which each of [`OURS`] handles new metadata.
fn changes(each: Duration, n: usize) -> Vec<f64> {
    let mut swim = Harness::<Swim>::new(n);
    let mut agent = Harness::<Agent>::new(n);
    let mut tagged = Harness::<TaggedAgent>::new(n);
    let runs: Vec<Run<'_>> = vec![
        Box::new(|times| swim.change_members(times)),
        Box::new(|times| agent.change_members(times)),
        Box::new(|times| tagged.change_members(times)),
    ];
    medians(each, runs)
}

/// Returns the microseconds of an idle second while each probe goes to a new member, within the
/// first hour.
fn first_round(subject: &mut dyn Subject, n: usize) -> f64 {
    let mut run = subject.runner(Operation::IdleSecond);
    let seconds = (n as u64).min(3_600);
    let times = (seconds / 10).clamp(1, 60);
    median((0..seconds / times).map(|_| run(times).as_secs_f64() * 1e6 / times as f64).collect())
}

/// Returns the microseconds in which a new node of each implementation learns a view.
fn learning(each: Duration, n: usize, joins: bool) -> Vec<f64> {
    let runs = vec![
        learner::<Swim>(n, joins),
        learner::<Agent>(n, joins),
        learner::<TaggedAgent>(n, joins),
        learner::<Foca<()>>(n, joins),
        learner::<Foca<String>>(n, joins),
        // It always queues what it learns. With `joins`, the time would include sending all that.
        #[cfg(feature = "memberlist")]
        learner::<Memberlist>(n, false),
    ];
    medians_of_long_runs(each, runs)
}

fn learner<N: Node>(n: usize, joins: bool) -> Run<'static> {
    let view = N::view(n);
    Box::new(move |times| {
        let nodes = (0..times).map(|_| N::newcomer(n, joins));
        nodes.map(|mut node| cpu_time(|| node.learn(&view))).sum()
    })
}

/// Returns the time to run the tasks of memberlist-core when they have nothing to do.
#[cfg(feature = "memberlist")]
pub(crate) fn scheduler(effort: &Effort) -> f64 {
    let (stopwatch, mut node) = (Stopwatch::default(), Memberlist::newcomer(1, true));
    median_time(effort.each, |times| stopwatch.time(|| (0..times).for_each(|_| node.run())))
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

fn median_time(each: Duration, run: impl FnMut(u64) -> Duration) -> f64 {
    medians(each, vec![Box::new(run)])[0]
}
