//! Scenario `agreement`: how long members disagree after a change.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::coordination::leader;
use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};

use super::trial::{Trial, mean, run_all, sample};
use super::{Defaults, Flag, Scenario, Settings};
use crate::contender::Experiment;
use crate::network::Network;
use crate::node::{Io, Node};
use crate::report::{Cell, Report, Table};
use crate::world::{Moment, Observer, World};

pub(super) static AGREEMENT: Scenario = Scenario {
    name: "agreement",
    about: "a crash, a join and a partition: how long members disagree on who is live and who leads",
    min_nodes: 6,
    defaults: Defaults { nodes: &[32, 100], seeds: 10, against: &[], seconds: 60 },
    quick: Defaults { nodes: &[12], seeds: 2, against: &[], seconds: 30 },
    flags: &[Flag::Nodes, Flag::Against, Flag::Loss, Flag::Length, Flag::Profile],
    run: agreement,
};

/// The leader crashes, a new leader joins, and then is cut off with a third of the members.
#[derive(Debug, Clone)]
pub struct Agreement {
    /// Number of nodes before the crash, and after the join.
    pub nodes: u32,
    /// Network between the nodes.
    pub network: Network,
    /// Time for which a member must be live before it leads.
    pub stable_for: Duration,
    /// Time from each change to the next.
    pub length: Duration,
}

/// Outcome of one run.
#[derive(Debug, Clone, Copy, Default)]
pub struct AgreementOutcome {
    /// After a crash.
    pub crash: Disagreement,
    /// After a join.
    pub join: Disagreement,
    /// After the beginning of a partition. Only members on one side are compared.
    pub partition: Disagreement,
    /// After its end.
    pub healing: Disagreement,
}

/// Seconds for which at least two members disagreed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Disagreement {
    /// Their views of the live members differed, incarnations and metadata included.
    pub live: f64,
    /// They named different leaders.
    pub leader: f64,
    /// Both were the leader in their own view, with a quorum of stable members. The two sides of a
    /// partition are compared too.
    pub two_leaders: f64,
}

const STEP: Duration = Duration::from_millis(20);

impl Experiment for Agreement {
    type Outcome = AgreementOutcome;

    fn run<N: Node>(
        &self,
        make: impl Fn(MemberIdx, u32, u64) -> N + 'static,
        seed: u64,
    ) -> AgreementOutcome {
        // The nodes know each other from the beginning.
        let live_since = vec![vec![Some(Time::ZERO); self.nodes as usize]; self.nodes as usize];
        let mut world = World::new(seed, self.network.clone(), make, LiveSince(live_since));
        world.add_converged(self.nodes);
        let phase = Duration::from_secs(1).mul_f64(world.rng().unit());
        world.run_for(2 * self.stable_for + phase);
        let mut outcome = AgreementOutcome::default();

        world.crash(MemberIdx(self.nodes - 1));
        outcome.crash = self.measure(&mut world, &[]);

        let (joiner, others) = (MemberIdx(self.nodes), self.nodes - 1);
        let through = MemberIdx(world.rng().below(others.into()) as u32);
        world.start(joiner);
        world.join(joiner, &[through]);
        outcome.join = self.measure(&mut world, &[]);

        let mut sides = vec![0; joiner.0 as usize + 1];
        sides[joiner.0 as usize] = 1;
        let cut_off = world.rng().choose(self.nodes as usize / 3 - 1, others as usize);
        cut_off.into_iter().for_each(|node| sides[node as usize] = 1);
        world.network.split(sides.clone());
        outcome.partition = self.measure(&mut world, &sides);

        world.network.heal();
        outcome.healing = self.measure(&mut world, &[]);
        outcome
    }
}

impl Agreement {
    /// Runs the world for the length of a phase. `sides[i]` is the side of node `i`, 0 if it is
    /// missing.
    fn measure<N: Node>(&self, world: &mut World<N, LiveSince>, sides: &[u16]) -> Disagreement {
        let mut steps = [0_u32; 3];
        for _ in 0..self.length.as_millis() / STEP.as_millis() {
            world.run_for(STEP);
            let mut views = [BTreeSet::new(), BTreeSet::new()];
            let mut leaders = [BTreeSet::new(), BTreeSet::new()];
            let mut with_quorum = 0;
            for (at, node) in world.running() {
                let side = usize::from(sides.get(at.0 as usize).copied().unwrap_or_default());
                views[side].insert(node.view_hash());
                let live = world.observer.live_times(at, world.now());
                let Some(Reverse(leader)) = leader(live, self.stable_for) else { continue };
                leaders[side].insert(leader);
                with_quorum += u32::from(leader == at && self.has_quorum(world, at));
            }
            let differ = [
                views.iter().any(|views| views.len() > 1),
                leaders.iter().any(|leaders| leaders.len() > 1),
                with_quorum > 1,
            ];
            steps.iter_mut().zip(differ).for_each(|(steps, differ)| *steps += u32::from(differ));
        }
        let [live, leader, two_leaders] = steps.map(|steps| (STEP * steps).as_secs_f64());
        Disagreement { live, leader, two_leaders }
    }

    /// Returns whether more than half of all members are live and stable in the view of a node.
    fn has_quorum<N: Node>(&self, world: &World<N, LiveSince>, at: MemberIdx) -> bool {
        let live = world.observer.live_times(at, world.now());
        let live = live.filter(|(_, live_for)| *live_for >= self.stable_for).count();
        2 * live > self.nodes as usize
    }
}

/// Since when each member has been live without interruption, in the view of each node. No member
/// restarts in this experiment.
#[derive(Debug)]
struct LiveSince(Vec<Vec<Option<Time>>>);

impl LiveSince {
    /// Returns the live members with the time for which a node has seen them live, as in
    /// `swim_cluster::Members`. The latest member has the lowest name, so that it will lead.
    fn live_times(
        &self,
        at: MemberIdx,
        now: Time,
    ) -> impl Iterator<Item = (Reverse<MemberIdx>, Duration)> {
        let members = self.0.get(at.0 as usize).map(Vec::as_slice).unwrap_or_default();
        let own = members.get(at.0 as usize).copied().flatten().unwrap_or(now);
        members.iter().enumerate().filter_map(move |(member, since)| {
            Some((Reverse(MemberIdx(member as u32)), now.since((*since)?.max(own))))
        })
    }

    fn of_mut(&mut self, at: MemberIdx, member: MemberIdx) -> &mut Option<Time> {
        let (at, member) = (at.0 as usize, member.0 as usize);
        self.0.resize(self.0.len().max(at + 1), Vec::new());
        let members = &mut self.0[at];
        members.resize(members.len().max(member + 1), None);
        &mut members[member]
    }
}

impl<N: Node> Observer<N> for LiveSince {
    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, _: &N, io: &Io<N::Packet>) {
        self.of_mut(at, at).get_or_insert(moment.now);
        for change in &io.changes {
            let since = self.of_mut(at, change.member);
            if change.new.is_some_and(MemberState::is_live) {
                since.get_or_insert(moment.now);
            } else {
                *since = None;
            }
        }
    }
}

/// Time for which a member must be live before it leads.
const STABLE_FOR: Duration = Duration::from_secs(10);

type Phase = fn(&AgreementOutcome) -> Disagreement;

const PHASES: [(&str, Phase); 4] = [
    ("the leader crashes", |it| it.crash),
    ("a new leader joins", |it| it.join),
    ("a third is cut off", |it| it.partition),
    ("the partition ends", |it| it.healing),
];

fn agreement(settings: &Settings) -> Report {
    let trial = |(nodes, contender)| {
        let (network, length) = (settings.network(), settings.length);
        Trial::new(nodes, contender, Agreement { nodes, network, stable_for: STABLE_FOR, length })
    };
    let trials: Vec<_> = settings.clusters().map(trial).collect();
    let columns = [
        ("nodes", ""),
        ("contender", ""),
        ("after", ""),
        ("views differ", "s"),
        ("longest", "s"),
        ("leaders differ", "s"),
        ("longest", "s"),
        ("two lead with a quorum", "s"),
        ("longest", "s"),
    ];
    let mut table = Table::new("Disagreement after a change", columns);
    for (trial, runs) in trials.iter().zip(run_all(settings, "agreement", &trials)) {
        for (change, of_phase) in PHASES {
            let longest = |figure: fn(Disagreement) -> f64| {
                Cell::number(sample(&runs, |it| figure(of_phase(it))).max(), 2)
            };
            table.row([
                Cell::count(trial.nodes.into()),
                trial.contender.name.clone().into(),
                change.into(),
                mean(&runs, 2, |it| of_phase(it).live),
                longest(|it| it.live),
                mean(&runs, 2, |it| of_phase(it).leader),
                longest(|it| it.leader),
                mean(&runs, 2, |it| of_phase(it).two_leaders),
                longest(|it| it.two_leaders),
            ]);
        }
    }
    settings.note_conditions(&mut table);
    table.note(format!(
        "Time in which any two members disagree, on incarnations and metadata of live members too; during the partition, any two on the same side. The \
         leader must be live for {} s. A quorum is more than half of all members, each live for that \
         time.",
        STABLE_FOR.as_secs()
    ));
    Report::new("agreement", vec![table])
}
