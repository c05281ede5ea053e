//! Scenario `anti-entropy`: the cost of one exchange of views.

use std::collections::VecDeque;
use std::time::Duration;

use swim_core::{MemberIdx, Time};

use super::trial::{Trial, mean, run_all, sample};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::node::{Io, Node, Via};
use crate::report::{Cell, Report, Table};

pub(super) static ANTI_ENTROPY: Scenario = Scenario {
    name: "anti-entropy",
    about: "bytes of one anti-entropy exchange when views agree or differ in 1, 10 or 100 members",
    min_nodes: 2,
    defaults: Defaults { nodes: &[100, 2_000], seeds: 10, against: &["memberlist"], seconds: 1 },
    quick: Defaults { nodes: &[16], seeds: 2, against: &[], seconds: 1 },
    flags: &[Flag::Nodes, Flag::Against],
    run: anti_entropy,
};

/// Kind of difference between the two views.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    /// Members that restarted. One node still has their former incarnation.
    Restarts,
    /// Members that one node does not know.
    Newcomers,
}

/// Exchange between two nodes, without any others.
#[derive(Debug, Clone, Copy)]
pub struct AntiEntropy {
    /// Members of both views, including the two nodes.
    pub nodes: u32,
    /// Number of members that differ.
    pub differences: u32,
    /// Kind of difference.
    pub difference: Difference,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct AntiEntropyOutcome {
    /// Payload in both directions, with message framing and without network headers, in bytes.
    /// `None` if the implementation has no anti-entropy.
    pub bytes: Option<u64>,
    /// Packets in both directions. Each waits for the one before.
    pub packets: u64,
    /// True if the two views agreed in the end.
    pub agreed: bool,
}

const BOTH: [MemberIdx; 2] = [MemberIdx(0), MemberIdx(1)];
const LATENCY: Duration = Duration::from_millis(1);
/// Maximum number of packets of an exchange.
const MAX_PACKETS: u64 = 100;

impl Experiment for AntiEntropy {
    type Outcome = AntiEntropyOutcome;

    /// Runs the exchange. With an even seed, the node with the updates starts it; with an odd seed,
    /// the other node does.
    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> AntiEntropyOutcome {
        let mut io = Io::new();
        let mut now = Time::ZERO;
        let mut nodes = BOTH.map(|me| {
            let mut node = make(me, 1, seed ^ u64::from(me.0) << 32);
            node.handle_timeout(now, &mut io);
            node.preload(now, &self.view(me), &mut io);
            node
        });
        // Long after the joins, so that no packet of them is in flight.
        now += Duration::from_millis(1);
        io.sent.clear();
        let starter = (seed % 2) as usize;
        nodes[starter].exchange(now, BOTH[1 - starter], &mut io);
        let mut in_flight = VecDeque::new();
        collect_packets(&mut io, starter, &mut in_flight);
        let (mut bytes, mut packets) = (0, 0);
        while let Some(mut flight) = in_flight.pop_front().filter(|_| packets < MAX_PACKETS) {
            now += LATENCY;
            bytes += u64::from(flight.bytes);
            packets += 1;
            let to = 1 - flight.from;
            nodes[to].handle_packet(
                now,
                BOTH[flight.from],
                flight.via,
                &mut flight.packet,
                &mut io,
            );
            collect_packets(&mut io, to, &mut in_flight);
        }
        AntiEntropyOutcome {
            bytes: (packets > 0).then_some(bytes),
            packets,
            agreed: nodes[0].view_hash() == nodes[1].view_hash(),
        }
    }
}

struct Flight<P> {
    from: usize,
    via: Via,
    bytes: u32,
    packet: P,
}

/// Takes the packets that a node sends to the other one. Packets to other members do not count.
fn collect_packets<P: Default>(io: &mut Io<P>, from: usize, in_flight: &mut VecDeque<Flight<P>>) {
    let to_other = io.sent.drain(..).filter(|sent| sent.to == BOTH[1 - from]);
    let flight = |sent: crate::node::Sent<P>| Flight {
        from,
        via: sent.via,
        bytes: sent.bytes,
        packet: sent.packet,
    };
    in_flight.extend(to_other.map(flight));
    io.changes.clear();
}

impl AntiEntropy {
    /// Returns the members that a node knows, and how often each was started. The first node has
    /// the updates.
    fn view(&self, me: MemberIdx) -> Vec<(MemberIdx, u32)> {
        let differs = |member: u32| member >= self.nodes.saturating_sub(self.differences).max(2);
        let has_updates = me == BOTH[0];
        let boot = |member: u32| match self.difference {
            _ if !differs(member) => Some(1),
            Difference::Restarts => Some(if has_updates { 2 } else { 1 }),
            Difference::Newcomers => has_updates.then_some(1),
        };
        (0..self.nodes).filter_map(|member| Some((MemberIdx(member), boot(member)?))).collect()
    }
}

const DIFFERENCES: [u32; 4] = [0, 1, 10, 100];

fn exchanges(nodes: u32) -> impl Iterator<Item = AntiEntropy> {
    let of_kind = move |difference| {
        let some = DIFFERENCES.into_iter().filter(move |d| *d > 0 && *d + 2 <= nodes);
        some.map(move |differences| AntiEntropy { nodes, differences, difference })
    };
    let in_sync = AntiEntropy { nodes, differences: 0, difference: Difference::Restarts };
    std::iter::once(in_sync)
        .chain(of_kind(Difference::Restarts))
        .chain(of_kind(Difference::Newcomers))
}

/// Names the kind of difference in the table.
fn name(exchange: &AntiEntropy) -> &'static str {
    match (exchange.differences, exchange.difference) {
        (0, _) => "nothing",
        (_, Difference::Restarts) => "restarted",
        (_, Difference::Newcomers) => "new",
    }
}

fn bytes(outcome: &AntiEntropyOutcome) -> f64 {
    outcome.bytes.map_or(f64::NAN, |bytes| bytes as f64)
}

fn anti_entropy(settings: &Settings) -> Report {
    // A whole node has no command that starts an exchange.
    let settings = &settings.on_bare_engine();
    let of_cluster = |(nodes, contender): (u32, crate::contender::Contender)| {
        exchanges(nodes).map(move |exchange| Trial::new(nodes, contender.clone(), exchange))
    };
    let trials: Vec<_> = settings.clusters().flat_map(of_cluster).collect();
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("differing", ""),
        ("how", ""),
        ("both directions", "B"),
        ("per difference", "B"),
        ("packets", ""),
        ("then agree", "% of runs"),
    ];
    let mut table = Table::new("One exchange of views", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "anti-entropy", &trials)) {
        let differences = f64::from(trial.experiment.differences);
        let per_difference = match trial.experiment.differences {
            0 => Cell::Missing,
            _ => Cell::number(sample(&runs, bytes).mean() / differences, 0),
        };
        let agreed = runs.iter().filter(|it| it.agreed).count() as f64 / runs.len() as f64;
        table.row([
            Cell::count(trial.nodes.into()),
            trial.contender.name.clone().into(),
            Cell::number(differences, 0),
            name(&trial.experiment).into(),
            mean(&runs, 0, bytes),
            per_difference,
            mean(&runs, 1, |it| it.packets as f64),
            Cell::number(100.0 * agreed, 0),
        ]);
    }
    table.note(format!(
        "{}. Payload with message framing, without network headers. One of two nodes has the \
         updates; it starts the exchange in half of the runs.",
        settings.runs()
    ));
    Report::new("anti-entropy", vec![table])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_view_has_the_differences() {
        let exchange = |difference| AntiEntropy { nodes: 5, differences: 2, difference };
        let restarts = exchange(Difference::Restarts);
        assert_eq!(restarts.view(BOTH[0])[3..], [(MemberIdx(3), 2), (MemberIdx(4), 2)]);
        assert_eq!(restarts.view(BOTH[1])[3..], [(MemberIdx(3), 1), (MemberIdx(4), 1)]);
        let newcomers = exchange(Difference::Newcomers);
        assert_eq!(newcomers.view(BOTH[0]).len(), 5);
        assert_eq!(newcomers.view(BOTH[1]).len(), 3);
    }
}
