//! Runs a plan on the in-memory network.

mod process;

use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::swim_transport::Network;
use tokio::time::sleep_until;

use crate::history::History;
use crate::plan::{END, Kind, Member, Millis, Plan};
use process::{Process, Recorder};

/// Interval at which the views of the members are recorded.
const TICK: Millis = 200;

fn address(member: Member) -> SocketAddr {
    ([10, 0, 0, member as u8 + 1], 7946).into()
}

struct Cluster<'a> {
    plan: &'a Plan,
    network: Network,
    recorder: Recorder,
    processes: Vec<Option<Process>>,
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
pub(crate) async fn run(plan: Plan) -> History {
    let processes = (0..plan.members).map(|_| None).collect();
    let (network, recorder) = (Network::new(), Recorder::new());
    let mut cluster = Cluster { plan: &plan, network, recorder, processes };
    let changes = plan.faults.iter().flat_map(|fault| [fault.time.start, fault.time.end]);
    let changes: Vec<_> = changes.chain([0]).collect();
    let mut times: Vec<_> = plan.actions.iter().map(|(at, ..)| *at).collect();
    times.extend(changes.iter().copied().chain((0..=END).step_by(TICK as usize)));
    times.sort_unstable();
    times.dedup();

    let mut actions = (0..).zip(&plan.actions).peekable();
    for now in times.into_iter().filter(|now| *now <= END) {
        sleep_until(cluster.recorder.start + Duration::from_millis(now)).await;
        if changes.contains(&now) {
            cluster.apply_faults(now).await;
        }
        while let Some((id, (_, member, action))) = actions.next_if(|(_, (at, ..))| *at == now) {
            if let Some(process) = cluster.processes[*member].as_mut().filter(|it| !it.is_frozen) {
                process.act(id, action).await;
            }
        }
        if now % TICK == 0 {
            let running = cluster.processes.iter_mut().flatten().filter(|it| !it.is_frozen);
            running.for_each(Process::observe);
        }
    }
    let (records, traffic) = (cluster.recorder.take(), cluster.network.total_traffic());
    History { plan: plan.clone(), records, traffic }
}

impl Cluster<'_> {
    /// Sets everything anew from the current faults, because they overlap.
    async fn apply_faults(&mut self, now: Millis) {
        let Self { plan, network, recorder, processes } = self;
        network.heal_all();
        for (member, slot) in processes.iter_mut().enumerate() {
            let own = address(member);
            let (mut rate, mut delay, mut loss) = (None, plan.delay, 0.0_f64);
            let (mut is_frozen, mut stop) = (false, None);
            let faults = plan.faults.iter();
            for fault in faults.filter(|it| it.member == member && it.time.contains(&now)) {
                match fault.kind {
                    Kind::Slow { bits_per_second } => rate = Some(bits_per_second),
                    Kind::Delay(time) => delay = time,
                    Kind::Loss(share) => loss = loss.max(share),
                    Kind::BlockedUdp => loss = 1.0,
                    Kind::Freeze => is_frozen = true,
                    Kind::Cut { peer, is_one_way: true } => network.cut_one_way(own, address(peer)),
                    Kind::Cut { peer, .. } => network.cut(own, address(peer)),
                    Kind::Isolation => {
                        (0..plan.members).for_each(|it| network.cut(own, address(it)));
                    }
                    Kind::Crash | Kind::Leave => stop = Some(fault.kind),
                }
            }
            network.set_rate(own, rate);
            network.set_delay(own, Duration::from_millis(delay));
            let process = match (slot.take(), stop) {
                (Some(process), None) if !process.has_stopped => process,
                (Some(mut process), Some(stop)) => {
                    process.stop(stop).await;
                    process
                }
                (None, Some(_)) => continue,
                (former, None) => {
                    if let Some(mut former) = former {
                        former.stop(Kind::Crash).await;
                    }
                    Process::start(plan, member, network, recorder.clone()).await
                }
            };
            let process = slot.insert(process);
            process.faults.set_loss(loss);
            process.faults.set_duplication(loss);
            process.is_frozen = is_frozen;
            if is_frozen { network.freeze(own) } else { network.thaw(own) }
        }
    }
}
