//! Join storm: a whole cluster joins through one seed. Measures the time until all know all, and
//! the traffic (Suresh et al., "Stable and consistent membership at scale with Rapid", 2018,
//! section 7).

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::{MemberIdx, Time};

use super::views::Pairs;
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::Node;
use crate::world::{Cpu, World};

/// All nodes but the first join through the first.
#[derive(Debug, Clone)]
pub struct Boot {
    /// Number of nodes in the end.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Time within which the nodes join, each at a random moment. Zero means all at once.
    pub within: Duration,
    /// Processor time that packets cost the seed.
    pub seed_cpu: Option<Cpu>,
    /// Maximum time to wait after the last join.
    pub limit: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Default)]
pub struct BootOutcome {
    /// Seconds from the last join until half of all pairs knew each other; 0 if they did before.
    pub half: Option<f64>,
    /// Seconds until 99 % of them did.
    pub most: Option<f64>,
    /// Seconds until all did.
    pub all: Option<f64>,
    /// Bytes sent per node until then, headers included.
    pub bytes: f64,
    /// Bytes sent by the seed.
    pub seed_bytes: f64,
    /// Number of different view sizes, sampled at all nodes once a second.
    pub sizes: usize,
    /// Handshakes per node in the first minute; 0 if the transport has none.
    pub handshakes: f64,
    /// Share of pairs that know each other, by seconds from the first join.
    pub progress: Vec<(f64, f64)>,
}

/// Time for which the seed runs before the first join.
const SEED_WARM_UP: Duration = Duration::from_secs(2);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Samples of the progress for each sample of the view sizes.
const SAMPLES_PER_SECOND: usize = 4;

impl Experiment for Boot {
    type Outcome = BootOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> BootOutcome {
        let mut world = World::new(seed, self.network.clone(), make, Pairs::of(self.nodes));
        let first = MemberIdx(0);
        world.start(first);
        world.set_cpu(first, self.seed_cpu);
        world.run_for(SEED_WARM_UP);
        let begin = world.now();
        let joins = self.joins(&mut world);
        let last = joins.last().copied().unwrap_or(begin);
        let mut outcome = BootOutcome::default();
        let mut sizes = BTreeSet::new();
        let mut joins = joins.into_iter().peekable();
        for sample in 0.. {
            let now = begin + SAMPLE_INTERVAL * sample as u32;
            while let Some(at) = joins.next_if(|at| *at <= now) {
                world.run_until(at);
                let node = MemberIdx(world.truth().len() as u32);
                world.start(node);
                world.join(node, &[first]);
            }
            world.run_until(now);
            outcome.progress.push((now.since(begin).as_secs_f64(), world.observer.share()));
            if sample % SAMPLES_PER_SECOND == 0 {
                sizes.extend(world.running().map(|(_, node)| node.live_count()));
            }
            if world.observer.reached[2].is_some() || now >= last + self.limit {
                break;
            }
        }
        let after = |at: Option<Time>| at.map(|at| at.since(last.min(at)).as_secs_f64());
        [outcome.half, outcome.most, outcome.all] = world.observer.reached.map(after);
        outcome.bytes = world.traffic().bytes() as f64 / f64::from(self.nodes);
        outcome.seed_bytes = world.traffic_of(first).bytes() as f64;
        outcome.sizes = sizes.len();
        if world.running().any(|(_, node)| node.handshakes() > 0) {
            world.run_until(world.now().max(begin + Duration::from_secs(60)));
            let handshakes: u64 = world.running().map(|(_, node)| node.handshakes()).sum();
            outcome.handshakes = handshakes as f64 / f64::from(self.nodes);
        }
        outcome
    }
}

impl Boot {
    /// Returns the times at which the others join, ascending.
    fn joins<N: Node>(&self, world: &mut World<N, Pairs>) -> Vec<Time> {
        let now = world.now();
        let rng = world.rng();
        let mut at: Vec<Time> =
            (1..self.nodes).map(|_| now + self.within.mul_f64(rng.unit())).collect();
        at.sort_unstable();
        at
    }
}
