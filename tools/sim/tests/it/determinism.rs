//! Determinism: a run is a function of its seed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use swim_core::Options;
use swim_core::engine::MemberIdx;
use swim_sim::node::{Io, Node};
use swim_sim::nodes::swim::{Setup, SwimNode};
use swim_sim::nodes::whole::{WholeNode, WirePacket};
use swim_sim::oracle::Oracle;
use swim_sim::world::{Moment, Observer, World};

use crate::storm::{self, Storm};

/// Runs a cluster through all faults.
fn run_storm<N: Node, W: Observer<N>>(mut world: World<N, W>) -> World<N, W> {
    world.add_converged(24);
    let mut storm = Storm::new(24);
    storm.cause_faults(&mut world, Duration::from_secs(90));
    storm.end_faults(&mut world);
    world.run_for(Duration::from_secs(30));
    world
}

/// Returns the trace of such a run on the bare engine.
fn trace(seed: u64, observer: impl Observer<SwimNode>) -> u64 {
    let setup = Setup::product();
    let make = move |member, boot, seed| SwimNode::new(&setup, member, boot, seed);
    run_storm(World::new(seed, storm::network(), make, observer)).trace()
}

#[test]
fn trace_depends_only_on_the_seed() {
    let traces: Vec<u64> = (0..4).map(|seed| trace(seed, ())).collect();
    let again: Vec<u64> = (0..4).map(|seed| trace(seed, ())).collect();
    assert_eq!(traces, again);
    let mut distinct = traces;
    distinct.sort_unstable();
    distinct.dedup();
    assert_eq!(distinct.len(), 4);
}

#[test]
fn observer_does_not_change_a_run() {
    assert_eq!(trace(5, Oracle::default()), trace(5, ()));
}

/// Hashes all packets that nodes send.
#[derive(Default)]
struct SentBytes(DefaultHasher);

impl Observer<WholeNode> for SentBytes {
    fn node_called(&mut self, _: Moment<'_>, _: MemberIdx, _: &WholeNode, io: &Io<WirePacket>) {
        io.sent.iter().for_each(|sent| sent.packet.bytes.hash(&mut self.0));
    }
}

#[test]
#[ignore = "needs --release"]
fn whole_nodes_repeat_each_byte() {
    let history = |seed| {
        let make = |member, boot, seed| WholeNode::new(&Options::lan(), member, boot, seed);
        let world = run_storm(World::new(seed, storm::network(), make, SentBytes::default()));
        (world.trace(), world.observer.0.finish())
    };
    assert_eq!([1, 2].map(history), [1, 2].map(history));
    assert_ne!(history(1), history(2));
}
