//! Several newcomers have the name of a live member.

use std::time::Duration;

use swim_node::swim_core::{EventKind, GossipMessage, MemberState, MemberUpdate, Options};
use swim_node::{Event, NodeCore};

use crate::network::{Faults, NoFaults};
use crate::support::{Cluster, SECOND, addr, config, packet};

const SIZE: usize = 10;
const SEED: usize = 0;
/// Times from the start of an original to that of its clone, which decide the clone's boot epoch.
const TOGETHER: Duration = Duration::ZERO;
const LATER: Duration = Duration::from_secs(100);

/// Starts a clone of a member on the next host, and returns that host.
fn start_clone(cluster: &mut Cluster, original: usize, delay: Duration) -> usize {
    let host = cluster.nodes.len();
    let mut clone = config(host);
    clone.name = format!("n{original}");
    clone.started += delay;
    cluster.nodes.push(NodeCore::new(clone, cluster.now).unwrap());
    host
}

fn assert_leave_changes_nothing(cluster: &mut Cluster, clone: usize) {
    cluster.events.clear();
    cluster.nodes[clone].leave(cluster.now);
    cluster.run(10 * SECOND);
    for (host, event) in cluster.events.iter().filter(|(host, _)| *host < SIZE) {
        let is_change = matches!(event, Event::Member(it) if it.kind != EventKind::Conflict);
        assert!(!is_change, "n{host} after the leave of host {clone}: {event:?}");
    }
}

#[test]
fn leave_of_any_clone_evicts_nobody() {
    for (original, delay) in [(SEED, TOGETHER), (SEED, LATER), (2, TOGETHER), (2, LATER)] {
        for leaving in 0..3 {
            let mut cluster = Cluster::new((0..SIZE).map(config));
            let clones = [(); 3].map(|()| start_clone(&mut cluster, original, delay));
            cluster.run(10 * SECOND);
            assert_leave_changes_nothing(&mut cluster, clones[leaving]);
        }
    }
}

/// Delivers the join request of a clone, before any other node runs.
fn deliver_join(cluster: &mut Cluster, clone: usize) {
    cluster.nodes[clone].handle_timeout(cluster.now);
    while cluster.take_output(clone) {}
    while let Some(request) = cluster.in_flight.pop_front() {
        cluster.deliver(request, &mut NoFaults);
    }
}

/// Lets the seed ask a member whether it still runs, on a stream that then hangs.
fn occupy_stream_of_seed(cluster: &mut Cluster, member: usize) {
    let clone = start_clone(cluster, member, LATER);
    deliver_join(cluster, clone);
    while cluster.take_output(SEED) {}
    cluster.in_flight.clear();
    cluster.nodes.pop();
}

#[test]
fn pause_of_the_seed_evicts_nobody() {
    // With rare probes, the seed has no other timer that would show the pause.
    for (options, phases) in [(Options::default(), 1), (Options::wan(), 5)] {
        for (phase, pause) in (0..phases).flat_map(|it| [(it, 2), (it, 9), (it, 29)]) {
            let mut configs = Vec::from_iter((0..4).map(config));
            configs.iter_mut().for_each(|it| it.options = options.clone());
            let mut cluster = Cluster::new(configs);
            cluster.run((60 + phase) * SECOND);
            let clone = start_clone(&mut cluster, 1, LATER);
            deliver_join(&mut cluster, clone);
            // The seed stands still before it can ask the member, and then reads the next request.
            cluster.now += pause * SECOND;
            deliver_join(&mut cluster, clone);
            for _ in 0..20 {
                let listed = cluster.nodes[SEED].members().get("n1").unwrap().address;
                assert_eq!(listed, addr(1), "a pause of {pause} s in phase {phase} of {phases}");
                cluster.run(SECOND);
            }
        }
    }
}

#[test]
fn seed_without_a_free_stream_remembers_clones() {
    let mut cluster = Cluster::new((0..SIZE).map(config));
    let clone = start_clone(&mut cluster, 1, TOGETHER);
    cluster.run(10 * SECOND);
    (2..SIZE).for_each(|member| occupy_stream_of_seed(&mut cluster, member));
    cluster.run(40 * SECOND);
    assert_leave_changes_nothing(&mut cluster, clone);
}

#[test]
fn leave_of_a_later_clone_needs_no_check() {
    let mut cluster = Cluster::new((0..SIZE).map(config));
    (2..SIZE).for_each(|member| occupy_stream_of_seed(&mut cluster, member));
    let clone = start_clone(&mut cluster, 1, LATER);
    cluster.run(10 * SECOND);
    assert_leave_changes_nothing(&mut cluster, clone);
}

#[test]
fn refused_clone_sends_no_leave_to_restarted_seed() {
    for (delay, pause) in [(TOGETHER, 3), (LATER, 3), (TOGETHER, 310)] {
        let mut cluster = Cluster::new((0..SIZE).map(config));
        let clone = start_clone(&mut cluster, 1, delay);
        cluster.run(10 * SECOND);
        let refused = cluster.nodes.pop().unwrap();
        let mut seed = config(SEED);
        seed.started += LATER;
        seed.seeds.push(addr(2).to_string());
        cluster.nodes[SEED] = NodeCore::new(seed, cluster.now).unwrap();
        cluster.run(pause * SECOND);
        cluster.nodes.push(refused);
        assert_leave_changes_nothing(&mut cluster, clone);
    }
}

#[test]
fn clone_that_reached_no_seed_sends_no_leave() {
    struct Refused;
    impl Faults for Refused {
        fn loses_packet(&mut self) -> bool {
            true
        }
    }
    let mut cluster = Cluster::new((0..SIZE).map(config));
    let clone = start_clone(&mut cluster, 1, TOGETHER);
    cluster.nodes[clone].handle_timeout(cluster.now);
    while cluster.take_output(clone) {}
    assert!(!cluster.in_flight.is_empty());
    while let Some(request) = cluster.in_flight.pop_front() {
        cluster.deliver(request, &mut Refused);
    }
    assert_leave_changes_nothing(&mut cluster, clone);
}

fn state_at_seed(cluster: &Cluster, name: &str) -> MemberState {
    cluster.nodes[SEED].members().get(name).unwrap().state
}

#[test]
fn member_behind_a_nat_passes_on_a_leave_after_a_missed_restart() {
    let mut cluster = Cluster::unconnected((0..SIZE).map(config));
    cluster.source_port = 40_000;
    cluster.run(20 * SECOND);
    let mut restarted = config(2);
    restarted.started += LATER;
    let restarted = NodeCore::new(restarted, cluster.now).unwrap();
    let leave = MemberUpdate {
        id: "n2".into(),
        state: MemberState::Left,
        incarnation: restarted.members().get("n2").unwrap().incarnation,
        address: None,
        metadata: None,
    };
    let mut gossip = packet(&[GossipMessage::Gossip { updates: vec![leave] }]);
    let source = cluster.source(1);
    cluster.nodes[SEED].handle_datagram(cluster.now, source, &mut gossip);
    assert_eq!(state_at_seed(&cluster, "n2"), MemberState::Left);
}

#[test]
fn moved_member_sends_no_leave_before_its_admission() {
    let mut cluster = Cluster::new((0..SIZE).map(config));
    let mut other = config(2);
    (other.name, other.seeds) = ("other".into(), Vec::new());
    cluster.nodes[2] = NodeCore::new(other, cluster.now).unwrap();
    let moved = start_clone(&mut cluster, 2, LATER);
    // The seed finds another agent at the old address, and waits for the next join request.
    cluster.run(SECOND / 100);
    assert_eq!(cluster.nodes[SEED].members().get("n2").unwrap().address, addr(2));
    // It cannot know that it is no clone. The failure of its former process is found as usual.
    cluster.nodes[moved].leave(cluster.now);
    cluster.run(SECOND / 100);
    assert_eq!(state_at_seed(&cluster, "n2"), MemberState::Alive);
    cluster.run(30 * SECOND);
    assert_eq!(state_at_seed(&cluster, "n2"), MemberState::Dead);
}
