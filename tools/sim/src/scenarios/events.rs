//! Scenario `events`: delivery time and traffic of user events.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Stamp, Time};

use super::trial::{Trial, mean, or_never, pooled, run_all, total};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::report::{Cell, Report, Table};
use crate::statistics::Sample;
use crate::world::{Moment, Observer, World};

pub(super) static EVENTS: Scenario = Scenario {
    name: "events",
    about: "user events at 0.1 to 2,000 per second: delivery time, losses and traffic",
    min_nodes: 3,
    defaults: Defaults { nodes: &[5, 32, 1_000], seeds: 5, against: &[], seconds: 30 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 4 },
    flags: &[Flag::Nodes, Flag::Loss, Flag::Length, Flag::Profile],
    run: events,
};

/// Events sent by random members of an idle cluster, evenly spread over `length`.
#[derive(Debug, Clone)]
pub struct Events {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Number of events.
    pub count: u32,
    /// Time over which they are sent.
    pub length: Duration,
    /// Size of each event in bytes, headers included.
    pub bytes: u32,
    /// Maximum time to wait after the last event until all members have received all events.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct EventsOutcome {
    /// Events that nodes rejected because their queue was full.
    pub rejected: u64,
    /// Share of the other members that received an accepted event.
    pub delivered: f64,
    /// Seconds until half of the other members had received an event: the median of all events.
    pub half: Option<f64>,
    /// Seconds until all had: the median of all events.
    pub all: Option<f64>,
    /// Seconds until all had received the slowest event.
    pub slowest: Option<f64>,
    /// Seconds until all had received each accepted event. They are infinite for a lost one.
    pub times: Sample,
    /// Events that a node received twice.
    pub repeated: u64,
    /// Events that a node received after one that they had caused.
    pub disorder: u64,
    /// Number of times that a member suspected another.
    pub suspicions: u64,
    /// Number of times that a member declared another dead.
    pub deaths: u64,
    /// Bytes sent per second and node while events were sent, headers included.
    pub bytes: f64,
}

const WARM_UP: Duration = Duration::from_secs(15);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Progress of one event.
#[derive(Debug)]
struct Delivery {
    at: Time,
    /// The other members that received the event.
    receivers: HashSet<MemberIdx>,
    half: Option<f64>,
    all: Option<f64>,
}

/// Records received events, and the suspicions and deaths meanwhile.
#[derive(Debug, Default)]
struct DeliveryLog {
    others: u32,
    /// By the ID alone, because an event that has to wait gets a later Lamport time.
    deliveries: HashMap<u64, Delivery>,
    /// Latest event that each node received from each other node. The events of one node have an
    /// order.
    latest: HashMap<(MemberIdx, MemberIdx), Stamp>,
    origins: HashMap<u64, MemberIdx>,
    complete: usize,
    repeated: u64,
    disorder: u64,
    suspicions: u64,
    deaths: u64,
}

impl DeliveryLog {
    fn record(&mut self, now: Time, at: MemberIdx, stamp: Stamp) {
        let Some(&origin) = self.origins.get(&stamp.id) else { return };
        let Some(delivery) = self.deliveries.get_mut(&stamp.id) else { return };
        if !delivery.receivers.insert(at) {
            self.repeated += 1;
            return;
        }
        let before = self.latest.insert((at, origin), stamp);
        self.disorder += u64::from(before.is_some_and(|before| before >= stamp));
        let receivers = delivery.receivers.len() as u32;
        let seconds = now.since(delivery.at).as_secs_f64();
        if receivers == self.others.div_ceil(2) {
            delivery.half = Some(seconds);
        }
        if receivers == self.others {
            delivery.all = Some(seconds);
            self.complete += 1;
        }
    }

    /// Returns the figure at this percentile of all events, if enough events have it.
    fn percentile(&self, percent: usize, figure: impl Fn(&Delivery) -> Option<f64>) -> Option<f64> {
        let mut figures: Vec<f64> = self.deliveries.values().filter_map(figure).collect();
        figures.sort_by(f64::total_cmp);
        figures.get((self.deliveries.len() * percent).div_ceil(100).max(1) - 1).copied()
    }
}

impl<N: Node> Observer<N> for DeliveryLog {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        for stamp in &io.delivered_events {
            self.record(moment.now, at, *stamp);
        }
        let count = |state| io.changes.iter().filter(|it| it.new == Some(state)).count() as u64;
        self.suspicions += count(MemberState::Suspect);
        self.deaths += count(MemberState::Dead);
    }
}

impl Experiment for Events {
    type Outcome = EventsOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> EventsOutcome {
        let log = DeliveryLog { others: self.nodes - 1, ..DeliveryLog::default() };
        let mut world = World::new(seed, self.network.clone(), make, log);
        world.add_converged(self.nodes);
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(WARM_UP + phase);
        (world.observer.suspicions, world.observer.deaths) = (0, 0);
        let (before, mut rejected) = (world.traffic(), 0);
        for _ in 0..self.count {
            rejected += u64::from(!self.send_event(&mut world));
            world.run_for(self.length / self.count.max(1));
        }
        let sent = world.traffic() - before;
        world.run_until_holds(self.limit, CHECK_INTERVAL, |world| {
            world.observer.complete == world.observer.deliveries.len()
        });
        let log = &world.observer;
        let received: usize = log.deliveries.values().map(|it| it.receivers.len()).sum();
        let expected = log.deliveries.len() as f64 * f64::from(log.others);
        let node_seconds = f64::from(self.nodes) * self.length.as_secs_f64();
        EventsOutcome {
            rejected,
            delivered: received as f64 / expected,
            half: log.percentile(50, |delivery| delivery.half),
            all: log.percentile(50, |delivery| delivery.all),
            slowest: log.percentile(100, |delivery| delivery.all),
            times: log.deliveries.values().map(|delivery| or_never(delivery.all)).collect(),
            repeated: log.repeated,
            disorder: log.disorder,
            suspicions: log.suspicions,
            deaths: log.deaths,
            bytes: sent.bytes() as f64 / node_seconds,
        }
    }
}

impl Events {
    /// Lets a random member send an event; false if the member rejects it.
    fn send_event<N: Node>(&self, world: &mut World<N, DeliveryLog>) -> bool {
        let origin = MemberIdx(world.rng().below(self.nodes.into()) as u32);
        let at = world.now();
        let Some(stamp) = world.send_event(origin, self.bytes) else { return false };
        world.observer.origins.insert(stamp.id, origin);
        world
            .observer
            .deliveries
            .insert(stamp.id, Delivery { at, receivers: HashSet::new(), half: None, all: None });
        true
    }
}

/// Rates in events per second.
const RATES: [f64; 4] = [0.1, 10.0, 200.0, 2_000.0];
/// Size of an event with its headers, in bytes.
const BYTES: u32 = 64;
const LIMIT: Duration = Duration::from_secs(60);
/// Maximum of events times members in a run, which bounds its memory.
const MAX_DELIVERIES: f64 = 3e6;

fn events(settings: &Settings) -> Report {
    let of_rate = |rate: f64| {
        let trial = move |(nodes, contender)| {
            let (network, length, limit) = (settings.network(), settings.length, LIMIT);
            let count = ((rate * length.as_secs_f64()) as u32).max(1);
            Trial::new(
                nodes,
                contender,
                Events { nodes, network, count, length, bytes: BYTES, limit },
            )
        };
        settings.clusters().map(trial)
    };
    let feasible = |trial: &Trial<Events>| {
        f64::from(trial.experiment.count) * f64::from(trial.nodes) <= MAX_DELIVERIES
    };
    let trials: Vec<_> = RATES.into_iter().flat_map(of_rate).filter(feasible).collect();
    let columns = [
        ("nodes", ""),
        ("events", "1/s"),
        ("refused", ""),
        ("heard", "%"),
        ("half heard it", "s"),
        ("all heard it", "s"),
        ("all, median", "s"),
        ("all, 99 %", "s"),
        ("slowest", "s"),
        ("twice", ""),
        ("out of order", ""),
        ("suspicions", ""),
        ("deaths", ""),
        ("sent", "B/s/node"),
    ];
    let mut table = Table::new("Events", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "events", &trials)) {
        let times = pooled(&runs, |it| it.times.values());
        table.row([
            Cell::count(trial.nodes.into()),
            Cell::number(
                f64::from(trial.experiment.count) / trial.experiment.length.as_secs_f64(),
                1,
            ),
            total(&runs, |it| it.rejected),
            mean(&runs, 3, |it| 100.0 * it.delivered),
            mean(&runs, 2, |it| or_never(it.half)),
            mean(&runs, 2, |it| or_never(it.all)),
            Cell::number(times.median(), 2),
            Cell::number(times.percentile(99.0), 2),
            mean(&runs, 2, |it| or_never(it.slowest)),
            total(&runs, |it| it.repeated),
            total(&runs, |it| it.disorder),
            total(&runs, |it| it.suspicions),
            total(&runs, |it| it.deaths),
            mean(&runs, 0, |it| it.bytes),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "Events of {BYTES} bytes by random members over {} s. Heard it: the mean of each run's \
         median. Median and 99 %: of the events of all runs. ∞: not within {} s after the last.",
        settings.length.as_secs_f64(),
        LIMIT.as_secs()
    ));
    Report::new("events", vec![table])
}
