//! Scenarios as models for stateright.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use stateright::{Checker, HasDiscoveries, Model, Property};
use swim_core::Time;

use crate::cluster::{Action, Cluster, describe_step};
use crate::convergence::run_without_faults;
use crate::machine::probe_seeds;
use crate::properties::ConvergenceResult;
use crate::scenario::Scenario;

/// Maximum time for a cluster to converge.
const CONVERGENCE_LIMIT: Duration = Duration::from_secs(120);

/// Search of a scenario.
#[derive(Debug, Clone)]
pub(crate) struct Check {
    scenario: Scenario,
    seeds: Vec<u64>,
    /// Time at which the search stops. The check is here because stateright checks its own limit
    /// only between threads.
    deadline: Option<Instant>,
    timed_out: Arc<AtomicBool>,
    /// True after the search. Then the paths that it found are run again, without a time limit.
    finished: Arc<AtomicBool>,
}

/// Result of a search.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    /// Number of reached states, with repetitions.
    pub(crate) reached: usize,
    /// Number of different states.
    pub(crate) states: usize,
    /// Maximum number of actions on a shortest path.
    pub(crate) depth: usize,
    /// Duration of the search.
    pub(crate) took: Duration,
    /// True if the search was complete.
    pub(crate) exhausted: bool,
    /// Violated properties, each with a path to the violation, one line per step.
    pub(crate) broken: Vec<(&'static str, Vec<String>)>,
    /// Expected states that the search did not reach.
    pub(crate) unseen: Vec<&'static str>,
}

impl Check {
    /// Prepares the search of a scenario.
    pub(crate) fn new(scenario: Scenario) -> Self {
        let cluster = Cluster::new(&scenario);
        let seeds = cluster.machines().next().map(|first| probe_seeds(first, scenario.members));
        Self {
            seeds: seeds.unwrap_or_default(),
            scenario,
            deadline: None,
            timed_out: Arc::default(),
            finished: Arc::default(),
        }
    }

    /// Searches all states. Stops after `limit`, or when a property is violated.
    pub(crate) fn run(mut self, threads: usize, limit: Duration) -> Report {
        let (start, properties) = (Instant::now(), self.properties());
        self.deadline = start.checked_add(limit);
        let (timed_out, finished) = (self.timed_out.clone(), self.finished.clone());
        let checker = self.checker().threads(threads);
        let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
        finished.store(true, Ordering::Relaxed);
        let found = checker.discoveries();
        let mut broken = Vec::new();
        let mut unseen = Vec::new();
        for Property { expectation, name, .. } in properties {
            let path = found.get(name).map(|path| path.clone().into_vec());
            match (expectation, path) {
                (stateright::Expectation::Sometimes, None) => unseen.push(name),
                (stateright::Expectation::Sometimes, _) | (_, None) => {}
                (_, Some(path)) => {
                    let steps =
                        path.iter().map(|(cluster, action)| describe_step(cluster, *action));
                    broken.push((name, steps.collect()));
                }
            }
        }
        Report {
            reached: checker.state_count(),
            states: checker.unique_state_count(),
            depth: checker.max_depth(),
            took: start.elapsed(),
            exhausted: broken.is_empty() && !timed_out.load(Ordering::Relaxed),
            broken,
            unseen,
        }
    }

    fn horizon(&self) -> Time {
        Time::ZERO + self.scenario.horizon
    }

    /// Returns true if no packet is in flight and no clock may advance.
    fn is_final(&self, cluster: &Cluster) -> bool {
        cluster.flights().len() == 0 && self.nodes_with_timeouts(cluster).next().is_none()
    }

    fn nodes_with_timeouts<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = u32> + 'a {
        let awake = cluster.machines().filter(|machine| machine.me.0 < self.scenario.probing);
        let horizon = self.horizon();
        awake.filter(move |machine| cluster.may_wake(machine, horizon)).map(|machine| machine.me.0)
    }
}

/// Returns false if the run without faults ended with this error.
fn converges_without(cluster: &Cluster, wrong: impl Fn(&ConvergenceResult) -> bool) -> bool {
    !cluster.end.as_ref().is_some_and(wrong)
}

impl Model for Check {
    type State = Cluster;
    type Action = Action;

    fn init_states(&self) -> Vec<Cluster> {
        vec![Cluster::new(&self.scenario)]
    }

    fn actions(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        let is_late = self.deadline.is_some_and(|deadline| Instant::now() > deadline);
        if is_late && !self.finished.load(Ordering::Relaxed) {
            self.timed_out.store(true, Ordering::Relaxed);
            return;
        }
        for node in self.nodes_with_timeouts(cluster) {
            actions.extend(self.seeds.iter().map(|&seed| Action::Wake(node, seed)));
        }
        for at in 0..cluster.flights().len() {
            actions.push(Action::Deliver(at));
            if cluster.remaining_faults.losses > 0 {
                actions.push(Action::Lose(at));
            }
            if cluster.remaining_faults.duplicates > 0 {
                actions.push(Action::Duplicate(at));
            }
        }
        let goes_on = !self.is_final(cluster) || cluster.end.is_none();
        if cluster.remaining_faults.crashes > 0 && goes_on {
            actions.extend((0..self.scenario.members).map(Action::Crash));
        }
        if cluster.remaining_faults.firewalls > 0 && goes_on {
            actions.push(Action::Reject(self.scenario.members - 1));
        }
    }

    fn next_state(&self, cluster: &Cluster, action: Action) -> Option<Cluster> {
        let mut next = cluster.clone();
        next.act(action, self.scenario.mistake);
        if self.is_final(&next) {
            next.end = Some(run_without_faults(&next, CONVERGENCE_LIMIT, self.scenario.mistake));
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no live member is dead for good", |_, cluster: &Cluster| {
                converges_without(cluster, |end| end.accused)
            }),
            Property::always("every crash is detected", |_, cluster: &Cluster| {
                converges_without(cluster, |end| end.undetected)
            }),
            Property::always("views converge", |_, cluster: &Cluster| {
                converges_without(cluster, |end| end.differ)
            }),
            Property::always("packets come to an end", |_, cluster: &Cluster| {
                converges_without(cluster, |end| end.storm)
            }),
            Property::always("refutation wins", |_, cluster: &Cluster| {
                !cluster.observations.unrefuted
                    && converges_without(cluster, |end| end.observations.unrefuted)
            }),
            Property::always("no resurrection by outdated updates", |_, cluster: &Cluster| {
                !cluster.observations.resurrected
                    && converges_without(cluster, |end| end.observations.resurrected)
            }),
            Property::always("no invented incarnation", |_, cluster: &Cluster| {
                !cluster.observations.invented
                    && converges_without(cluster, |end| end.observations.invented)
            }),
            Property::always("no verdict within the tolerated pause", |_, cluster: &Cluster| {
                !cluster.observations.early_verdict
                    && converges_without(cluster, |end| end.observations.early_verdict)
            }),
            Property::always("no running member is declared crashed", |_, cluster: &Cluster| {
                let crashed = cluster.crashed();
                !cluster.observations.has_false_crash(crashed)
                    && converges_without(cluster, |end| end.observations.has_false_crash(crashed))
            }),
            Property::sometimes("refusals end a suspicion", |check: &Self, cluster: &Cluster| {
                let Scenario { hosts, budget, .. } = check.scenario;
                let is_possible = hosts.survive_crashes && budget.crashes > 0;
                // The prober ignores a nack that is too early by its clock, and the search advances
                // a clock only to a timeout. So the verdict comes in the run that follows.
                let end = cluster.end.map_or(cluster.observations, |end| end.observations);
                !is_possible || end.crash_verdicts != 0
            }),
            Property::sometimes("a live member is held dead", |_, cluster: &Cluster| {
                cluster.observations.accused
            }),
            Property::sometimes("an accusation is refuted", |_, cluster: &Cluster| {
                cluster.observations.refuted
            }),
            Property::sometimes("a crash is detected", |_, cluster: &Cluster| {
                cluster.observations.detected
            }),
        ]
    }
}
