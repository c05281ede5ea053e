//! Scenario `load`: the figures of the SWIM paper (Das, Gupta, Motivala 2002, section 5) next to
//! the results of its analysis.

use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::trial::{Trial, mean, or_never, pooled, run_all};
use super::views::{Kind, UpdateReach};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::report::{Cell, Report, Table};
use crate::world::World;

pub(super) static LOAD: Scenario = Scenario {
    name: "load",
    about: "message load, first detection and infection time, next to the SWIM paper's analysis",
    min_nodes: 4,
    defaults: Defaults {
        nodes: &[8, 16, 24, 32, 40, 48, 56],
        seeds: 200,
        against: &["swim2002"],
        seconds: 40,
    },
    quick: Defaults { nodes: &[8, 16], seeds: 4, against: &["swim2002"], seconds: 10 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Length],
    run: load,
};

/// Some idle periods, and then a crash.
#[derive(Debug, Clone)]
pub struct Load {
    /// Number of nodes before the crash.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Length of a protocol period.
    pub period: Duration,
    /// Number of periods over which the load is measured; 40 in the paper.
    pub periods: u32,
}

/// Outcome of one run, with times in periods.
#[derive(Debug, Clone, Default)]
pub struct LoadOutcome {
    /// Datagrams sent by each member in each period.
    pub sent: Vec<f64>,
    /// Time from the crash until the first member suspected it.
    pub first: Option<f64>,
    /// Time from then until half of the others did.
    pub half: Option<f64>,
    /// Time from then until all did.
    pub all: Option<f64>,
}

const WARM_UP: u32 = 10;
/// Maximum number of periods until the suspicion has spread. The suspicion must not expire before.
const LIMIT: u32 = 60;

impl Experiment for Load {
    type Outcome = LoadOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> LoadOutcome {
        let mut world = World::new(seed, self.network.clone(), make, UpdateReach::default());
        world.add_converged(self.nodes);
        world.run_for(self.period * WARM_UP);
        let mut outcome = LoadOutcome { sent: self.sent(&mut world), ..LoadOutcome::default() };
        let phase = self.period.mul_f64(world.rng().unit());
        world.run_for(phase);
        let victim = MemberIdx(world.rng().below(self.nodes.into()) as u32);
        let now = world.now();
        world.observer.follow(victim, Kind::Suspected, now);
        world.crash(victim);
        let others = self.nodes as usize - 1;
        let check_interval = self.period / 10;
        world.run_until_holds(self.period * LIMIT, check_interval, |world| {
            world.observer.seconds().len() >= others
        });
        let reach = &world.observer;
        let periods = |seconds: f64| seconds / self.period.as_secs_f64();
        outcome.first = reach.seconds().first().map(|first| periods(*first));
        let after_first = |reached: Option<f64>| Some(periods(reached?) - outcome.first?);
        outcome.half = after_first(reach.seconds_until(50, others));
        outcome.all = after_first(reach.seconds_until(100, others));
        outcome
    }
}

impl Load {
    fn sent<N: Node>(&self, world: &mut World<N, UpdateReach>) -> Vec<f64> {
        let datagrams = |world: &World<N, UpdateReach>| -> Vec<u64> {
            let of = |node| world.traffic_of(MemberIdx(node)).datagrams;
            (0..self.nodes).map(of).collect()
        };
        let mut sent = Vec::new();
        let mut before = datagrams(world);
        for _ in 0..self.periods {
            world.run_for(self.period);
            let after = datagrams(world);
            sent.extend(after.iter().zip(&before).map(|(after, before)| (after - before) as f64));
            before = after;
        }
        sent
    }
}

/// Infection times that the paper's analysis predicts, in periods (sections 3 and 4).
struct Expected {
    half: f64,
    all: f64,
}

impl Expected {
    /// Computes the times from the logistic curve: of n members, `n / (1 + (n - 1) e^(-(2 - 1/n)
    /// t))` are infected after t periods. "All" means all but one.
    fn of(nodes: u32) -> Self {
        // One member has crashed.
        let n = f64::from(nodes - 1);
        let rate = 2.0 - 1.0 / n;
        Self { half: (n - 1.0).ln() / rate, all: 2.0 * (n - 1.0).ln() / rate }
    }
}

fn load(settings: &Settings) -> Report {
    let period = settings.profile.period();
    let periods = settings.length.as_secs() as u32;
    let trial = |(nodes, contender)| {
        Trial::new(nodes, contender, Load { nodes, network: settings.network(), period, periods })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("sent, mean", "1/period"),
        ("sent, deviation", "1/period"),
        ("first suspected", "periods"),
        ("50 % suspect it", "periods"),
        ("expected", "periods"),
        ("all suspect it", "periods"),
        ("expected for all but one", "periods"),
    ];
    let mut table = Table::new("Figures of the SWIM paper", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "load", &trials)) {
        let sent = pooled(&runs, |it| &it.sent);
        let expected = Expected::of(trial.nodes);
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::number(sent.mean(), 3),
            Cell::number(sent.standard_deviation(), 2),
            trial.suspicions(mean(&runs, 2, |it| or_never(it.first))),
            trial.suspicions(mean(&runs, 2, |it| or_never(it.half))),
            Cell::number(expected.half, 2),
            trial.suspicions(mean(&runs, 2, |it| or_never(it.all))),
            Cell::number(expected.all, 2),
        ]);
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "Periods of {} s, {periods} of them idle, then a crash. Infection times from the first \
         suspicion.",
        period.as_secs_f64()
    ));
    table.note(
        "The SWIM paper: 2.0 sent per period, deviation about 1; with free-running periods the \
         first failed ping is sent after 1.0 period on average, and detected at its end. ∞ also \
         where members learn of the death without a suspicion.",
    );
    Report::new("load", vec![table])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_infection_times_follow_the_logistic_curve() {
        let expected = Expected::of(57);
        assert!((expected.half - 2.02).abs() < 0.01, "{}", expected.half);
        assert!((expected.all - 4.04).abs() < 0.01, "{}", expected.all);
    }
}
