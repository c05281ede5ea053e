//! Runs a plan on the in-memory network, with real data directories.
//!
//! A process that will sleep has a runtime of its own, and all others share one. The runtimes take
//! turns in short steps.

mod clients;
mod foreign;
mod host;
mod process;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::task::JoinHandle;

use super::history::{History, Log, Name, Question};
use super::plan::{Members, Plan};
use crate::plan::Millis;
use host::{Clock, Disk};
use process::Process;

/// Time from a change to the first sample. Each further one is half as late again.
const FIRST_SAMPLE: Millis = 300;
/// Time after which an agent that stops is killed. No plan starts its host again so soon.
const STOP_LIMIT: Millis = 700;
/// The turn of one runtime, and thus the round trip between two of them.
const STEP: Millis = 50;

/// The maps have the indexes of the lives as keys.
struct Cluster<'a> {
    plan: &'a Plan,
    now: Millis,
    network: Network,
    running: BTreeMap<usize, Process>,
    stopped: BTreeMap<usize, JoinHandle<Log>>,
    foreign: Vec<Node>,
    shared_clock: Clock,
    own_clocks: BTreeMap<usize, Clock>,
    disk: Disk,
}

pub(super) fn run(plan: Plan) -> History {
    // The network gives a delayed packet its time of arrival by the clock of the sender.
    assert!(plan.sleeps.is_empty() || plan.delay == 0, "runtimes share no clock");
    let mut cluster = Cluster {
        plan: &plan,
        now: 0,
        network: Network::new(),
        running: BTreeMap::new(),
        stopped: BTreeMap::new(),
        foreign: Vec::new(),
        shared_clock: Clock::new(0),
        own_clocks: BTreeMap::new(),
        disk: Disk::new(),
    };
    let changes = plan.changes();
    for (turn, &now) in sample_times(&changes).union(&changes).enumerate() {
        cluster.run_until(now);
        if changes.contains(&now) {
            cluster.apply_changes();
        } else {
            cluster.sample(&questions(&plan, now, turn));
        }
    }
    let (logs, traffic) = (cluster.take_logs(), cluster.network.total_traffic());
    drop(cluster);
    History { plan, logs, traffic }
}

impl Cluster<'_> {
    fn run_until(&mut self, end: Millis) {
        let is_awake = |index: usize| {
            let life = &self.plan.lives[index];
            self.now <= life.time.end + STOP_LIMIT && self.plan.sleep_at(life, self.now).is_none()
        };
        let own = self.own_clocks.iter().filter(|(index, _)| is_awake(**index));
        let clocks = Vec::from_iter(own.map(|(_, clock)| clock).chain([&self.shared_clock]));
        let step = if clocks.len() == 1 { end } else { STEP };
        loop {
            self.now = end.min(self.now + step);
            clocks.iter().for_each(|clock| clock.run_until(self.now));
            if self.now == end {
                return;
            }
        }
    }

    fn sample(&mut self, questions: &[Question]) {
        for (index, process) in &mut self.running {
            if self.plan.sleep_at(&self.plan.lives[*index], self.now).is_none() {
                let clock = self.own_clocks.get(index).unwrap_or(&self.shared_clock);
                clock.run(process.sample(questions));
            }
        }
    }

    fn apply_changes(&mut self) {
        let (plan, now) = (self.plan, self.now);
        set_cuts(plan, &self.network, now);
        if let Some(cluster) = plan.foreign.as_ref().filter(|it| it.forming.start == now) {
            self.foreign = self.shared_clock.run(foreign::start(cluster, &self.network));
        }
        for sleep in plan.sleeps.iter().filter(|it| it.time.end == now) {
            let index = self.running.keys().find(|it| plan.lives[**it].host == sleep.host);
            let clock = self.own_clocks.get_mut(index.unwrap()).unwrap();
            clock.wake(sleep.kind, now - sleep.time.start);
        }
        for (index, life) in plan.lives.iter().enumerate() {
            if life.time.start == now && plan.sleeps_of(life).next().is_some() {
                self.own_clocks.insert(index, Clock::new(now));
            }
            let clock = self.own_clocks.get(&index).unwrap_or(&self.shared_clock);
            if life.time.start == now {
                let process = clock.run(Process::start(plan, index, &self.network, &self.disk));
                self.running.insert(index, process);
            } else if life.time.end == now {
                let process = self.running.remove(&index).unwrap();
                let stop = process.stop(life.ending, Duration::from_millis(STOP_LIMIT));
                self.stopped.insert(index, clock.spawn(stop));
            }
            for removal in plan.removals.iter().filter(|it| it.at == now && it.host == life.host) {
                if let Some(process) = self.running.get_mut(&index) {
                    clock.run(process.force_leave(removal.member));
                }
            }
        }
    }

    fn take_logs(&mut self) -> Vec<Log> {
        let stopped = std::mem::take(&mut self.stopped).into_iter();
        let clock = |index| self.own_clocks.get(&index).unwrap_or(&self.shared_clock);
        stopped.map(|(index, log)| clock(index).run(log).unwrap()).collect()
    }
}

/// Returns times that get rarer while the cluster is calm, and one just before each change.
fn sample_times(changes: &BTreeSet<Millis>) -> BTreeSet<Millis> {
    let mut times = BTreeSet::new();
    for (change, next) in changes.iter().zip(changes.iter().skip(1)) {
        // The offset varies, so that no moment after a change is missed by all plans.
        let first = FIRST_SAMPLE + change % FIRST_SAMPLE;
        let offsets = std::iter::successors(Some(first), |offset| Some(offset * 3 / 2));
        times.extend(offsets.map(|offset| change + offset).take_while(|time| time < next));
        times.insert(next - 1);
    }
    times
}

/// Questions take much of a plan's time, so most of them take turns.
fn questions(plan: &Plan, now: Millis, turn: usize) -> [Question; 4] {
    let started = plan.lives.iter().filter(|it| it.time.start <= now);
    let members: Members = started.map(|it| it.member).collect();
    let only = |turn| Name::Only(*members.iter().nth(turn % members.len()).unwrap());
    let consul = [Question::Passing(Name::Web), Question::Passing(only(turn / 3)), Question::Nodes];
    [Question::Services, Question::Dns(Name::Web), Question::Dns(only(turn)), consul[turn % 3]]
}

fn set_cuts(plan: &Plan, network: &Network, now: Millis) {
    let hosts: BTreeMap<_, _> = plan.lives.iter().map(|it| (it.address, it)).collect();
    network.heal_all();
    let forming = plan.foreign.as_ref().filter(|it| it.forming.contains(&now));
    for one in hosts.values() {
        for (_, address) in forming.iter().flat_map(|it| &it.members) {
            network.cut(one.address, *address);
        }
        for other in hosts.values() {
            if plan.is_silent(one.address, now) || plan.is_cut(one, other, now) {
                network.cut(one.address, other.address);
            }
        }
    }
}
