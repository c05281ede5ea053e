//! Scenario `zone`: many members fail at once. How much later is that known than one failure?

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};

use super::trial::{Trial, or_never, run_all, sample, total};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::report::{Cell, Report, Table};
use crate::world::{Moment, Observer, World};

pub(super) static ZONE: Scenario = Scenario {
    name: "zone",
    about: "a tenth, a third or half of the hosts fall silent: time until all know, beside one host",
    min_nodes: 10,
    defaults: Defaults { nodes: &[100], seeds: 20, against: &[], seconds: 90 },
    quick: Defaults { nodes: &[20], seeds: 2, against: &[], seconds: 90 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length],
    run: |settings| zone(settings, "zone", false),
};

pub(super) static ZONE_CRASH: Scenario = Scenario {
    name: "zone-crash",
    about: "the same as `zone`, but the processes crash and their hosts refuse connections",
    run: |settings| zone(settings, "zone-crash", true),
    ..ZONE
};

/// Members of an idle cluster fail at the same moment, for good.
#[derive(Debug, Clone)]
pub struct Zone {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Number of members that fail.
    pub victims: u32,
    /// True if their names are adjacent, as with a prefix for each zone. Otherwise they are random.
    pub are_adjacent: bool,
    /// True if only the processes end. Otherwise their hosts fall silent.
    pub is_crash: bool,
    /// Maximum time until all know.
    pub limit: Duration,
}

/// Outcome of one run. Times are seconds from the failure.
#[derive(Debug, Clone, Copy, Default)]
pub struct ZoneOutcome {
    /// Until each victim was suspected or reported by some survivor.
    pub found: f64,
    /// Until each victim was suspected or reported by all survivors.
    pub spread: f64,
    /// Until all survivors had reported all victims.
    pub all_know: Option<f64>,
    /// Bytes that a survivor has sent until then, with headers.
    pub bytes: f64,
    /// Deaths reported of survivors.
    pub false_deaths: u64,
}

/// The times at which the survivors learn of the victims, by victim and survivor.
#[derive(Debug, Default)]
struct Log {
    accused: BTreeMap<(MemberIdx, MemberIdx), Time>,
    dead: BTreeMap<(MemberIdx, MemberIdx), Time>,
    false_deaths: u64,
}

impl<N: Node> Observer<N> for Log {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        for change in &io.changes {
            let is_dead = change.new == Some(MemberState::Dead);
            if moment.truth.is_running(change.member) {
                self.false_deaths += u64::from(is_dead);
                continue;
            }
            if is_dead || change.new == Some(MemberState::Suspect) {
                self.accused.entry((change.member, at)).or_insert(moment.now);
            }
            if is_dead {
                self.dead.entry((change.member, at)).or_insert(moment.now);
            }
        }
    }
}

const WARM_UP: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Experiment for Zone {
    type Outcome = ZoneOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> ZoneOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Log::default());
        world.add_converged(self.nodes);
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(WARM_UP + phase);
        let victims = if self.are_adjacent {
            let first = world.rng().below(self.nodes.into()) as u32;
            (first..first + self.victims).map(|node| node % self.nodes).collect()
        } else {
            world.rng().choose(self.victims as usize, self.nodes as usize)
        };
        let (start, before) = (world.now(), world.traffic());
        let end = if self.is_crash { World::kill } else { World::crash };
        victims.into_iter().for_each(|node| end(&mut world, MemberIdx(node)));

        let survivors = self.nodes - self.victims;
        let reports = (self.victims * survivors) as usize;
        let has_ended = world
            .run_until_holds(self.limit, CHECK_INTERVAL, |it| it.observer.dead.len() >= reports)
            .is_some();
        let log = &world.observer;
        let mut found = BTreeMap::new();
        for (&(victim, _), &at) in &log.accused {
            let first = found.entry(victim).or_insert(at);
            *first = at.min(*first);
        }
        let seconds = |last: Option<&Time>| last.map_or(0.0, |it| it.since(start).as_secs_f64());
        ZoneOutcome {
            found: seconds(found.values().max()),
            spread: seconds(log.accused.values().max()),
            all_know: has_ended.then(|| seconds(log.dead.values().max())),
            bytes: (world.traffic() - before).bytes() as f64 / f64::from(survivors),
            false_deaths: log.false_deaths,
        }
    }
}

const SHARES: [(&str, u32); 3] = [("a tenth", 10), ("a third", 3), ("half", 2)];

fn zone(settings: &Settings, name: &'static str, is_crash: bool) -> Report {
    let (mut labels, mut trials) = (Vec::new(), Vec::new());
    for (nodes, contender) in settings.clusters() {
        let groups = SHARES.into_iter().flat_map(|(label, divisor)| {
            [false, true].map(|are_adjacent| (label, nodes / divisor, are_adjacent))
        });
        for (label, victims, are_adjacent) in [("one", 1, false)].into_iter().chain(groups) {
            let (network, limit) = (settings.network(), settings.length);
            let experiment = Zone { nodes, network, victims, are_adjacent, is_crash, limit };
            labels.push(label);
            trials.push(Trial::new(nodes, contender.clone(), experiment));
        }
    }
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("victims", ""),
        ("names", ""),
        ("found", "s"),
        ("spread", "s"),
        ("all know", "s"),
        ("relative to one", ""),
        ("slowest run", "s"),
        ("sent", "kB/node"),
        ("false deaths", ""),
    ];
    let title = if is_crash { "Processes crash at once" } else { "Hosts fall silent at once" };
    let mut table = Table::new(title, columns);
    let mut for_one = f64::NAN;
    for ((trial, label), runs) in trials.iter().zip(labels).zip(run_all(settings, name, &trials)) {
        let times = sample(&runs, |it| or_never(it.all_know));
        if label == "one" {
            for_one = times.median();
        }
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            label.into(),
            if trial.experiment.are_adjacent { "adjacent" } else { "random" }.into(),
            Cell::number(sample(&runs, |it| it.found).median(), 1),
            Cell::number(sample(&runs, |it| it.spread).median(), 1),
            Cell::number(times.median(), 2),
            Cell::number(times.median() / for_one, 2),
            Cell::number(times.max(), 1),
            Cell::number(sample(&runs, |it| it.bytes / 1e3).median(), 0),
            total(&runs, |it| it.false_deaths),
        ]);
    }
    table.note(format!(
        "Medians of {}, and the sum of their false deaths. Found: some survivor suspects each \
         victim. Spread: all survivors do.",
        settings.runs()
    ));
    Report::new(name, vec![table])
}
