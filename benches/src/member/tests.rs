//! The measured operations do what their names say.

use swim_core::MemberState;

use super::*;
use crate::{Harness, Operation, name};

#[test]
fn idle_member_wakes_about_once_a_second() {
    let mut harness = Harness::<Agent>::new(100);
    let before = harness.node.wake_ups();
    harness.run(Operation::IdleSecond, 600);
    let wake_ups = harness.node.wake_ups() - before;
    assert!((600..660).contains(&wake_ups), "{wake_ups}");
    assert_eq!(harness.node.core().protocol().stats().probes_failed, 0);
}

#[test]
fn failed_probe_asks_relays_and_causes_a_suspicion() {
    let mut node = Harness::<Swim>::new(100).node;
    node.start_probe();
    let suspect = name(node.pinged());
    node.ask_relays();
    let nacks = node.nacks();
    assert_eq!(nacks.len(), 3);
    nacks.iter().for_each(|(relay, nack)| node.receive(*relay, nack));
    node.start_probe();
    assert_eq!(node.core().members().get(&suspect).unwrap().state, MemberState::Suspect);
    assert_eq!(node.core().protocol().local_health(), 0);
}

#[test]
fn each_failed_probe_is_one_refuted_suspicion() {
    let mut harness = Harness::<Agent>::new(100);
    harness.run(Operation::FailedProbe, 50);
    let stats = harness.node.core().protocol().stats();
    assert_eq!((stats.probes_failed, stats.suspicions, stats.deaths), (50, 50, 0));
    assert_eq!(harness.node.core().members().count(MemberState::Alive), 101);
}

#[test]
fn each_ping_is_answered() {
    // More than the bursts that the rate limit allows these members.
    let (mut harness, pings) = (Harness::<Agent>::new(2), 50_000);
    let before = harness.node.wire().datagrams;
    harness.run(Operation::Ping, pings);
    assert_eq!(harness.node.wire().datagrams - before, pings);
}

#[test]
fn only_fresh_updates_are_learned() {
    let mut harness = Harness::<Agent>::new(100);
    let learned = |it: &Harness<Agent>| it.node.core().protocol().stats().updates_learned;
    let before = learned(&harness);
    harness.run(Operation::PingKnown, 10);
    assert_eq!(learned(&harness), before);
    harness.run(Operation::PingFresh, 10);
    assert_eq!(learned(&harness), before + 80);
    assert_eq!(harness.node.core().protocol().stats().probes_failed, 0);
}

#[test]
fn change_reaches_the_snapshot() {
    let mut harness = Harness::<Agent>::new(100);
    harness.change_members(1);
    let members = harness.node.core().members();
    assert_eq!(members.iter().filter(|it| it.has_metadata("version", "1")).count(), 1);
}

#[test]
fn only_an_unrequested_view_is_gossiped() {
    // The rest of such a burst spreads by comparisons of views.
    for (joins, waiting) in [(true, 0), (false, 16)] {
        let node = Harness::<Agent>::learned(100, joins).0.node;
        assert_eq!((node.core().members().len(), node.waiting()), (101, waiting));
    }
}
