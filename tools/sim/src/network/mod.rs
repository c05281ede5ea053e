//! Network between nodes: delay, loss, duplication, reordering, partitions.

mod loss;
mod rules;
mod streams;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

pub use loss::Bursts;
pub use rules::{Effect, Protocols, Rule, Rules};
pub use streams::{Blocked, Streams};
pub(crate) use streams::{DIAL_LIMIT, answer_overhead, overhead};

use crate::node::Via;
use crate::rng::SimRng;
use loss::Phase;
use streams::Losses;

/// Distribution of one-way delays.
#[derive(Debug, Clone, Copy)]
pub enum Latency {
    /// The same delay for every packet.
    Fixed(Duration),
    /// Uniform distribution between two delays.
    Uniform(Duration, Duration),
    /// Log-normal distribution: a median with a long tail. The logarithm has the deviation `sigma`.
    LogNormal {
        /// Delay that half of all packets stay below.
        median: Duration,
        /// Deviation of the logarithm: 0.3 is a stable network, 1.0 a very unstable one.
        sigma: f64,
    },
}

impl Latency {
    /// Draws the delay of one packet.
    pub fn sample(&self, rng: &mut SimRng) -> Duration {
        match *self {
            Self::Fixed(delay) => delay,
            Self::Uniform(least, most) => least + most.saturating_sub(least).mul_f64(rng.unit()),
            Self::LogNormal { median, sigma } => median.mul_f64((sigma * rng.normal()).exp()),
        }
    }
}

/// Properties of the network. All of them can change during a run.
#[derive(Debug, Clone)]
pub struct Network {
    /// One-way delay.
    pub latency: Latency,
    /// Share of packets lost, independently and everywhere.
    pub loss: f64,
    /// Additional loss in bursts at each receiver.
    pub bursts: Option<Bursts>,
    /// Share of datagrams that arrive twice.
    pub duplication: f64,
    /// Share of datagrams with an additional delay of up to `reorder_delay`.
    pub reordering: f64,
    /// Maximum additional delay of a reordered datagram.
    pub reorder_delay: Duration,
    /// Effect of loss on streams.
    pub streams: Streams,
    /// Pairs of nodes between which datagrams are blocked, while streams pass.
    pub blocked: Blocked,
    /// Faults between groups of hosts.
    pub rules: Rules,
    phases: Vec<Phase>,
    ingress: BTreeMap<u32, f64>,
    egress: BTreeMap<u32, f64>,
    groups: Vec<u16>,
    cuts: BTreeSet<(u32, u32)>,
}

/// Result for one packet: the delays after which copies of it arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fate {
    pub(crate) first: Option<Duration>,
    pub(crate) again: Option<Duration>,
}

const LOST: Fate = Fate { first: None, again: None };

impl Default for Network {
    /// Creates the network of a data centre: 0.25 to 0.75 ms, no loss.
    fn default() -> Self {
        Self::new(Latency::Uniform(Duration::from_micros(250), Duration::from_micros(750)))
    }
}

impl Network {
    /// Creates a network without loss, duplication and reordering.
    pub fn new(latency: Latency) -> Self {
        Self {
            latency,
            loss: 0.0,
            bursts: None,
            duplication: 0.0,
            reordering: 0.0,
            reorder_delay: Duration::from_millis(20),
            streams: Streams::Tcp,
            blocked: Blocked::Nowhere,
            rules: Rules::default(),
            phases: Vec::new(),
            ingress: BTreeMap::new(),
            egress: BTreeMap::new(),
            groups: Vec::new(),
            cuts: BTreeSet::new(),
        }
    }

    /// Sets an additional loss for packets to a node.
    pub fn set_ingress_loss(&mut self, node: MemberIdx, loss: f64) {
        set(&mut self.ingress, node, loss);
    }

    /// Sets an additional loss for packets from a node.
    pub fn set_egress_loss(&mut self, node: MemberIdx, loss: f64) {
        set(&mut self.egress, node, loss);
    }

    /// Drops all packets from `from` to `to`.
    pub fn cut(&mut self, from: MemberIdx, to: MemberIdx) {
        self.cuts.insert((from.0, to.0));
    }

    /// Partitions the network: packets pass only within a group. `groups[i]` is the group of node
    /// `i`, 0 if it is missing.
    pub fn split(&mut self, groups: Vec<u16>) {
        self.groups = groups;
    }

    /// Ends all partitions and cuts.
    pub fn heal(&mut self) {
        self.groups.clear();
        self.cuts.clear();
    }

    fn parted(&self, from: MemberIdx, to: MemberIdx) -> bool {
        let group = |node: MemberIdx| self.groups.get(node.0 as usize).copied().unwrap_or(0);
        (!self.groups.is_empty() && group(from) != group(to))
            || (!self.cuts.is_empty() && self.cuts.contains(&(from.0, to.0)))
    }

    /// Returns the probability that a packet between these nodes is lost now.
    fn loss_between(
        &mut self,
        now: Time,
        from: MemberIdx,
        to: MemberIdx,
        via: Via,
        rng: &mut SimRng,
    ) -> f64 {
        if self.parted(from, to) {
            return 1.0;
        }
        let mut arrives = (1.0 - self.loss) * self.rules.passing(from, to, via);
        arrives *= 1.0 - self.egress.get(&from.0).copied().unwrap_or(0.0);
        arrives *= 1.0 - self.ingress.get(&to.0).copied().unwrap_or(0.0);
        if let Some(bursts) = self.bursts {
            let at = to.0 as usize;
            if self.phases.len() <= at {
                self.phases.resize(at + 1, Phase::default());
            }
            arrives *= 1.0 - self.phases[at].loss(now, &bursts, rng);
        }
        1.0 - arrives
    }

    /// Decides whether and when a packet arrives.
    pub(crate) fn carry(
        &mut self,
        now: Time,
        from: MemberIdx,
        to: MemberIdx,
        via: Via,
        bytes: u32,
        rng: &mut SimRng,
    ) -> Fate {
        let loss = self.loss_between(now, from, to, via, rng);
        let fate = match via {
            Via::Datagram if self.blocked.is_between(from.0, to.0) => LOST,
            Via::Datagram => self.carry_datagram(loss, rng),
            Via::Answer => self.carry_stream(loss, Some(Duration::ZERO), bytes, rng),
            Via::Stream => {
                let back = self.loss_between(now, to, from, Via::Answer, rng);
                let dialled = self.streams.dial(Losses { forth: loss, back }, rng);
                let handshake = self.latency.sample(rng) + self.latency.sample(rng);
                self.carry_stream(loss, dialled.map(|late| late + handshake), bytes, rng)
            }
        };
        let Some(first) = fate.first else { return LOST };
        let Some(more) = self.rules.delay(now, from, to, via, bytes) else { return LOST };
        Fate { first: Some(first + more), again: fate.again.map(|again| again + more) }
    }

    fn carry_datagram(&mut self, loss: f64, rng: &mut SimRng) -> Fate {
        if rng.chance(loss) {
            return LOST;
        }
        let mut first = self.latency.sample(rng);
        if rng.chance(self.reordering) {
            first += self.reorder_delay.mul_f64(rng.unit());
        }
        let again = rng.chance(self.duplication).then(|| self.latency.sample(rng));
        Fate { first: Some(first), again }
    }

    fn carry_stream(
        &mut self,
        loss: f64,
        opened: Option<Duration>,
        bytes: u32,
        rng: &mut SimRng,
    ) -> Fate {
        let carried = self.streams.carry(bytes, loss, rng);
        let delay = opened.zip(carried).map(|(opened, late)| opened + late);
        Fate { first: delay.map(|delay| delay + self.latency.sample(rng)), again: None }
    }
}

fn set(losses: &mut BTreeMap<u32, f64>, node: MemberIdx, loss: f64) {
    if loss > 0.0 {
        losses.insert(node.0, loss);
    } else {
        losses.remove(&node.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: MemberIdx = MemberIdx(0);
    const B: MemberIdx = MemberIdx(1);

    fn arrived(network: &mut Network, from: MemberIdx, to: MemberIdx, via: Via) -> usize {
        let mut rng = SimRng::new(5);
        let carry = |_| network.carry(Time(1), from, to, via, 100, &mut rng).first;
        (0..1_000).filter_map(carry).count()
    }

    #[test]
    fn loss_in_one_direction_spares_the_other() {
        let mut network = Network::default();
        network.set_ingress_loss(B, 0.8);
        assert!((150..250).contains(&arrived(&mut network, A, B, Via::Datagram)));
        assert_eq!(arrived(&mut network, B, A, Via::Datagram), 1_000);
    }

    #[test]
    fn partition_stops_datagrams_and_streams_until_it_heals() {
        let mut network = Network::default();
        network.split(vec![0, 1]);
        assert_eq!(arrived(&mut network, A, B, Via::Datagram), 0);
        assert_eq!(arrived(&mut network, A, B, Via::Stream), 0);
        network.heal();
        assert_eq!(arrived(&mut network, A, B, Via::Stream), 1_000);
    }

    #[test]
    fn one_way_cut_stops_streams_in_both_directions() {
        let mut network = Network::default();
        network.cut(A, B);
        assert_eq!(arrived(&mut network, B, A, Via::Datagram), 1_000);
        assert_eq!(arrived(&mut network, B, A, Via::Stream), 0);
    }

    #[test]
    fn duplicated_datagrams_arrive_twice() {
        let mut network = Network { duplication: 1.0, ..Network::default() };
        let fate = network.carry(Time(1), A, B, Via::Datagram, 9, &mut SimRng::new(6));
        assert!(fate.first.is_some() && fate.again.is_some());
    }
}
