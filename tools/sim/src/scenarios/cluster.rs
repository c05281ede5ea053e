//! Scenario `cluster`: speed, mistakes and traffic of a cluster that an operator describes.

use std::time::Duration;

use swim_core::MemberState;
use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, run_all, sample};
use super::views::{Growth, Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::report::{Cell, Report, Table};
use crate::world::{Moment, Observer, Traffic, World};

pub(super) static CLUSTER: Scenario = Scenario {
    name: "cluster",
    about: "detection time, false positives and traffic for your cluster's size, loss and profile",
    min_nodes: 3,
    defaults: Defaults { nodes: &[100], seeds: 10, against: &[], seconds: 600 },
    quick: Defaults { nodes: &[16], seeds: 3, against: &[], seconds: 60 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: cluster,
};

/// Cluster that is idle for some time. Then a member crashes, and a new one joins.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Number of nodes.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Length of the idle time.
    pub length: Duration,
    /// Maximum time until all know of the crash, and of the join.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterOutcome {
    /// Suspicions of live members. A suspicion counts once, however many members share it.
    pub suspected: u64,
    /// Deaths declared of live members. A death counts once, however many members share it.
    pub declared_dead: u64,
    /// Traffic of the idle time.
    pub traffic: Traffic,
    /// Seconds from the crash until the first node declared the member dead.
    pub crash_first: Option<f64>,
    /// Seconds until all nodes did.
    pub crash_all: Option<f64>,
    /// Seconds from the join until the new member was alive in all views.
    pub join_all: Option<f64>,
    /// Seconds until all members were live in the view of the new one.
    pub joiner_all: Option<f64>,
}

/// Counts how often members are accused. An accusation counts once, however many members share it.
#[derive(Debug, Default)]
struct Accusations {
    /// Number of views in which each member is suspect, and dead.
    views: Vec<[u32; 2]>,
    /// Number of times that each kind of accusation began.
    counts: [u64; 2],
}

impl<N: Node> Observer<N> for Accusations {
    fn node_called(&mut self, _: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        for change in io.changes.iter().filter(|change| change.member != at) {
            let index = change.member.0 as usize;
            if self.views.len() <= index {
                self.views.resize(index + 1, [0; 2]);
            }
            for (kind, state) in [MemberState::Suspect, MemberState::Dead].into_iter().enumerate() {
                let views = &mut self.views[index][kind];
                match (change.old == Some(state), change.new == Some(state)) {
                    (false, true) => {
                        self.counts[kind] += u64::from(*views == 0);
                        *views += 1;
                    }
                    (true, false) => *views = views.saturating_sub(1),
                    _ => {}
                }
            }
        }
    }
}

type Observers = (Accusations, (UpdateReach, Growth));

const WARM_UP: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl Experiment for Cluster {
    type Outcome = ClusterOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> ClusterOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Observers::default());
        world.add_converged(self.nodes);
        world.run_for(WARM_UP);
        let accused = world.observer.0.counts;
        let before = world.traffic();
        world.run_for(self.length);
        let traffic = world.traffic() - before;
        let [suspected, declared_dead] =
            [0, 1].map(|kind| world.observer.0.counts[kind] - accused[kind]);
        let (crash_first, crash_all) = self.crash(&mut world);
        let (join_all, joiner_all) = self.join(&mut world);
        ClusterOutcome {
            suspected,
            declared_dead,
            traffic,
            crash_first,
            crash_all,
            join_all,
            joiner_all,
        }
    }
}

impl Cluster {
    fn crash<N: Node>(&self, world: &mut World<N, Observers>) -> (Option<f64>, Option<f64>) {
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(phase);
        // Node 0 must not crash, because the new member joins through it.
        let victim = MemberIdx(1 + world.rng().below(u64::from(self.nodes) - 1) as u32);
        let (now, others) = (world.now(), self.nodes as usize - 1);
        world.observer.1.0.follow(victim, Kind::Gone, now);
        world.crash(victim);
        world.run_until_holds(self.limit, CHECK_INTERVAL, |world| {
            world.observer.1.0.seconds().len() >= others
        });
        let reach = &world.observer.1.0;
        (reach.seconds().first().copied(), reach.seconds_until(100, others))
    }

    fn join<N: Node>(&self, world: &mut World<N, Observers>) -> (Option<f64>, Option<f64>) {
        let (now, newcomer) = (world.now(), MemberIdx(self.nodes));
        let others = self.nodes as usize - 1;
        world.observer.1.0.follow(newcomer, Kind::Alive, now);
        world.observer.1.1.follow(newcomer, others + 1, now);
        world.start(newcomer);
        world.join(newcomer, &[MemberIdx(0)]);
        world.run_until_holds(self.limit, CHECK_INTERVAL, |world| {
            let (reach, growth) = &world.observer.1;
            reach.seconds().len() >= others && growth.all.is_some()
        });
        let (reach, growth) = &world.observer.1;
        (reach.seconds_until(100, others), growth.all)
    }
}

/// Maximum time until all members know of the crash, and of the join.
const LIMIT: Duration = Duration::from_secs(300);
const DAY: f64 = 86_400.0;

fn cluster(settings: &Settings) -> Report {
    let trial = |(nodes, contender)| {
        let (network, length, limit) = (settings.network(), settings.length, LIMIT);
        Trial::new(nodes, contender, Cluster { nodes, network, length, limit })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let outcomes = run_all(settings, "cluster", &trials);
    let tables = vec![
        speed(settings, &trials, &outcomes),
        mistakes(settings, &trials, &outcomes),
        price(settings, &trials, &outcomes),
    ];
    Report::new("cluster", tables)
}

type Outcomes = [Vec<ClusterOutcome>];

/// Returns the first cells of each row.
fn of(trial: &Trial<Cluster>) -> impl Iterator<Item = Cell> {
    [Cell::count(trial.nodes.into()), trial.contender.name.clone().into()].into_iter()
}

fn speed(settings: &Settings, trials: &[Trial<Cluster>], outcomes: &Outcomes) -> Table {
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("crash known to one", "s"),
        ("to all", "s"),
        ("to all, slowest run", "s"),
        ("newcomer known to all", "s"),
        ("it knows all", "s"),
    ];
    let mut table = Table::new("Detection and join time", columns);
    for (trial, runs) in trials.iter().zip(outcomes) {
        let all = sample(runs, |it| or_never(it.crash_all));
        table.row(of(trial).chain([
            mean(runs, 1, |it| or_never(it.crash_first)),
            Cell::interval(&all, 1),
            Cell::number(all.max(), 1),
            mean(runs, 2, |it| or_never(it.join_all)),
            mean(runs, 3, |it| or_never(it.joiner_all)),
        ]));
    }
    settings.note_conditions(&mut table);
    table
}

fn mistakes(settings: &Settings, trials: &[Trial<Cluster>], outcomes: &Outcomes) -> Table {
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("wrongly suspected", "1/day"),
        ("wrongly declared dead", "1/day"),
        ("at most", "1/day"),
    ];
    let mut table = Table::new("False positives", columns);
    for (trial, runs) in trials.iter().zip(outcomes) {
        let days = settings.length.as_secs_f64() * runs.len() as f64 / DAY;
        let total =
            |figure: fn(&ClusterOutcome) -> u64| runs.iter().map(figure).sum::<u64>() as f64;
        let dead = total(|it| it.declared_dead);
        table.row(of(trial).chain([
            trial.suspicions(Cell::significant(total(|it| it.suspected) / days)),
            Cell::significant(dead / days),
            Cell::significant(most(dead) / days),
        ]));
    }
    table.note(format!(
        "Whole cluster; an event counts once for all observers; {} runs of {} s. At most: \
         with 95 % confidence.",
        settings.seeds.end - settings.seeds.start,
        settings.length.as_secs_f64()
    ));
    table
}

/// Upper 95 % confidence bound of the mean of a Poisson distribution after `count` events: exact
/// (-ln 0.05) for 0, else Byar's approximation.
fn most(count: f64) -> f64 {
    if count == 0.0 {
        return -(0.05_f64.ln());
    }
    let next = count + 1.0;
    next * (1.0 - 1.0 / (9.0 * next) + 1.645 / (3.0 * next.sqrt())).powi(3)
}

fn price(settings: &Settings, trials: &[Trial<Cluster>], outcomes: &Outcomes) -> Table {
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("datagrams", "1/s/node"),
        ("sent", "B/s/node"),
        ("of it by stream", "B/s/node"),
        ("all nodes", "kbit/s"),
    ];
    let mut table = Table::new("Traffic", columns);
    for (trial, runs) in trials.iter().zip(outcomes) {
        let seconds = settings.length.as_secs_f64();
        let rate = |count: u64| count as f64 / seconds / f64::from(trial.nodes);
        table.row(of(trial).chain([
            mean(runs, 2, |it| rate(it.traffic.datagrams)),
            mean(runs, 0, |it| rate(it.traffic.bytes())),
            mean(runs, 0, |it| rate(it.traffic.stream_bytes + it.traffic.stream_headers)),
            mean(runs, 0, |it| it.traffic.bytes() as f64 * 8.0 / 1e3 / seconds),
        ]));
    }
    table.note("Idle cluster; IP, UDP and TCP headers included.");
    table
}

#[cfg(test)]
mod tests {
    use swim_core::Reason;
    use swim_core::engine::{Cause, Change};

    use super::{most, *};
    use crate::nodes::foca::{FocaNode, lan_config};
    use crate::world::Truth;

    /// Reports one change at one node.
    fn report(accusations: &mut Accusations, at: u32, old: MemberState, new: MemberState) {
        let mut io = Io::new();
        let cause = Cause { by: None, reason: Reason::Rumor };
        let (old, new) = (Some(old), Some(new));
        io.changes.push(Change {
            member: MemberIdx(9),
            old,
            hidden: false,
            new,
            incarnation: 0,
            cause,
        });
        let moment = Moment { now: swim_core::Time::ZERO, truth: &Truth::default() };
        let at = MemberIdx(at);
        accusations.node_called(moment, at, &FocaNode::new(&lan_config(2), at, 1, 1), &io);
    }

    #[test]
    fn accusation_counts_once_until_all_have_dropped_it() {
        use MemberState::{Alive, Dead, Suspect};
        let mut accusations = Accusations::default();
        for at in [1, 2, 3] {
            report(&mut accusations, at, Alive, Suspect);
        }
        report(&mut accusations, 1, Suspect, Alive);
        report(&mut accusations, 1, Alive, Suspect);
        assert_eq!(accusations.counts, [1, 0]);
        report(&mut accusations, 1, Suspect, Dead);
        report(&mut accusations, 2, Suspect, Alive);
        report(&mut accusations, 3, Suspect, Alive);
        report(&mut accusations, 2, Alive, Suspect);
        assert_eq!(accusations.counts, [2, 1]);
        report(&mut accusations, 9, Alive, Suspect);
        assert_eq!(accusations.counts, [2, 1], "a member's own view is no accusation");
    }

    #[test]
    fn upper_bound_matches_published_tables() {
        for (count, bound) in [(0.0, 2.996), (1.0, 4.744), (5.0, 10.513), (20.0, 29.062)] {
            assert!((most(count) - bound).abs() < 0.02 * bound, "{count}: {}", most(count));
        }
    }
}
