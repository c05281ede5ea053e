//! Whole nodes in a simulated world: their streams end, and they recover from any storm of faults.

use std::time::{Duration, Instant};

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Options};
use swim_sim::network::Network;
use swim_sim::node::Node as _;
use swim_sim::nodes::whole::WholeNode;
use swim_sim::world::World;

use crate::storm::{self, Storm};

const SECOND: Duration = Duration::from_secs(1);

fn world(seed: u64, network: Network, nodes: u32) -> World<WholeNode, ()> {
    let make = |member, boot, seed| WholeNode::new(&Options::lan(), member, boot, seed);
    let mut world = World::new(seed, network, make, ());
    world.add_converged(nodes);
    world
}

#[test]
fn idle_member_opens_only_its_two_watches() {
    let mut world = world(1, Network::default(), 20);
    world.run_for(60 * SECOND);
    assert_eq!(world.traffic().streams, 20 * 2);
    assert!(world.running().all(|(_, node)| node.core().is_ready() && node.live_count() == 20));
}

#[test]
fn streams_to_silent_and_frozen_members_end() {
    for fault in [World::crash as fn(&mut _, _), World::freeze] {
        let (mut world, [first, second]) = (world(1, Network::default(), 2), [0, 1].map(MemberIdx));
        world.run_for(SECOND);
        let before = world.traffic_of(first).streams;
        fault(&mut world, second);
        world.run_for(30 * SECOND);
        let status = world.node(first).unwrap().core().status(Instant::now());
        assert_ne!(status.counters.streams_failed, 0);
        assert_eq!(status.counters.streams_failed, world.traffic_of(first).streams - before);
    }
}

#[test]
#[ignore = "needs --release"]
fn views_agree_after_a_storm() {
    for seed in 0..8 {
        let (mut world, mut storm) = (world(seed, storm::network(), 24), Storm::new(24));
        storm.cause_faults(&mut world, 90 * SECOND);
        storm.end_faults(&mut world);
        let agreed = world.run_until_holds(120 * SECOND, SECOND, |world| {
            let is_right = |node: &WholeNode, member| {
                node.state(member).is_some_and(MemberState::is_live)
                    == world.truth().is_running(member)
            };
            world.running().all(|(_, node)| (0..24).all(|member| is_right(node, MemberIdx(member))))
        });
        assert!(agreed.is_some(), "seed {seed}");
    }
}
