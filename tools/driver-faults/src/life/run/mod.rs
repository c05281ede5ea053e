//! Runs a plan on the in-memory network, with real data directories.

mod clients;
mod host;
mod process;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_cluster::swim_transport::Network;
use swim_cluster::swim_transport::internal::blocking::REPEATABLE_RUNTIME;
use tokio::runtime::Builder;
use tokio::time::sleep_until;

use super::history::{History, Name, Question};
use super::plan::{Ending, Life, Members, Plan};
use crate::plan::Millis;
use host::Disk;
use process::Process;

/// Time from a change to the first sample. Each further one is half as late again.
const FIRST_SAMPLE: Millis = 300;
/// Time after which an agent that stops is killed. No plan starts its host again so soon.
const STOP_LIMIT: Duration = Duration::from_millis(700);

pub(super) fn run(plan: Plan) -> History {
    let disk = Disk::new();
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime.name(REPEATABLE_RUNTIME).enable_time().start_paused(true).build();
    runtime.unwrap().block_on(run_on(plan, &disk))
}

async fn run_on(plan: Plan, disk: &Disk) -> History {
    let (network, start, changes) = (Network::new(), host::start_clock(), plan.changes());
    let (mut running, mut stopped) = (BTreeMap::<usize, Process>::new(), BTreeMap::new());
    for (turn, &now) in sample_times(&changes).union(&changes).enumerate() {
        sleep_until(start + Duration::from_millis(now)).await;
        if !changes.contains(&now) {
            let questions = questions(&plan, now, turn);
            for process in running.values_mut() {
                process.sample(&questions).await;
            }
            continue;
        }
        set_cuts(&plan, &network, now);
        for (index, life) in plan.lives.iter().enumerate() {
            if life.time.start == now {
                running.insert(index, Process::start(&plan, index, &network, disk).await);
            } else if life.time.end == now {
                let process = running.remove(&index).unwrap();
                stopped.insert(index, tokio::spawn(process.stop(life.ending, STOP_LIMIT)));
            }
        }
    }
    let mut logs = Vec::new();
    for log in stopped.into_values() {
        logs.push(log.await.unwrap());
    }
    History { plan, logs, traffic: network.total_traffic() }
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
    let is_off = |life: &Life| {
        let last = plan.lives.iter().rfind(|it| it.address == life.address && it.time.start <= now);
        last.is_some_and(|it| it.ending == Ending::PowerOff && it.time.end <= now)
    };
    let hosts: BTreeMap<_, _> = plan.lives.iter().map(|it| (it.address, it)).collect();
    network.heal_all();
    for one in hosts.values() {
        for other in hosts.values() {
            if is_off(one) || plan.is_cut(one.member, other.member, now) {
                network.cut(one.address, other.address);
            }
        }
    }
}
