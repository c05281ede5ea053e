//! Name conflicts between two nodes, and nodes that change their address.

use std::time::Duration;

use crate::support::lone::Lone;
use crate::support::{Cluster, addr, id, sized};
use swim_core::{EventKind, GossipMessage, MemberEvent, MemberState, Options, Reason};

const N: usize = 8;
const NAME: usize = 5;

/// Creates a cluster with a node of this name at `first`, and starts another of the same name at
/// `second`.
fn name_conflict(seed: u64, first: usize, second: usize) -> Cluster {
    let mut cluster = Cluster::converged(seed, N, Options::default());
    if first != NAME {
        cluster.crash(NAME);
        cluster.start_named(first, id(NAME), addr(first));
        cluster.join(first, 0);
        cluster.run(400.0);
    }
    cluster.events.clear();
    cluster.start_named(second, id(NAME), addr(second));
    cluster.join(second, 0);
    cluster
}

fn events_of_kind(cluster: &Cluster, at: usize, kind: EventKind) -> Vec<&MemberEvent> {
    let about_name = |(_, node, event): &&(u64, usize, MemberEvent)| {
        *node == at && event.kind == kind && event.member == id(NAME)
    };
    cluster.events.iter().filter(about_name).map(|(_, _, event)| event).collect()
}

/// Returns the addresses in an event in ascending order.
fn addresses(event: &MemberEvent) -> Vec<std::net::SocketAddr> {
    let mut addresses: Vec<_> = [event.address].into_iter().chain(event.old_address).collect();
    addresses.sort_unstable();
    addresses
}

#[test]
fn name_conflict_is_reported_with_both_addresses() {
    let (mut others, mut missed) = (0, 0);
    for (seed, first, second) in (0..5).flat_map(|seed| [(seed, 5, 20), (seed, 25, 20)]) {
        let mut cluster = name_conflict(seed, first, second);
        let places_of_both = [addr(first.min(second)), addr(first.max(second))];
        cluster.run(5.0);
        for at in cluster.running() {
            let conflicts = events_of_kind(&cluster, at, EventKind::Conflict);
            let refuted = events_of_kind(&cluster, at, EventKind::Refuted);
            let both =
                conflicts.iter().chain(&refuted).any(|event| addresses(event) == places_of_both);
            (others, missed) = (others + 1, missed + usize::from(!both));
            assert!(conflicts.len() <= 3, "{at}: {}", conflicts.len());
            let counted = cluster.node(at).stats().conflicts;
            assert_eq!(counted, conflicts.len() as u64);
        }
        // The node with the greater address stays, and the views are stable.
        cluster.events.clear();
        cluster.run(120.0);
        let winner = addr(first.max(second));
        for at in (0..N).filter(|&at| at != NAME) {
            let held = cluster.node(at).member(&id(NAME)).unwrap();
            assert_eq!((held.address, held.state), (winner, MemberState::Alive));
        }
        let more: Vec<_> =
            cluster.events.iter().filter(|(_, _, event)| event.member == id(NAME)).collect();
        assert!(more.is_empty(), "{more:?}");
    }
    // A node that learns of the conflict late sees only its outcome.
    assert!(missed * 8 <= others, "{missed} of {others}");
}

#[test]
fn simultaneous_name_conflict_is_reported() {
    let (mut others, mut missed) = (0, 0);
    for (seed, first, second) in (0..sized(3, 8)).flat_map(|seed| [(seed, 20, 21), (seed, 21, 20)])
    {
        let mut cluster = Cluster::converged(seed, N, Options::default());
        cluster.crash(NAME);
        cluster.run(400.0);
        cluster.events.clear();
        cluster.start_named(first, id(NAME), addr(first));
        cluster.same_epoch();
        cluster.start_named(second, id(NAME), addr(second));
        cluster.join(first, 0);
        cluster.join(second, 1);
        cluster.run(10.0);
        for at in cluster.running() {
            let all = [EventKind::Conflict, EventKind::Refuted, EventKind::Updated];
            let mut events_of_kind =
                all.into_iter().flat_map(|kind| events_of_kind(&cluster, at, kind));
            let received = events_of_kind.any(|event| addresses(event) == [addr(20), addr(21)]);
            assert!(received || at < 20, "seed {seed}, node {at}");
            (others, missed) = (others + 1, missed + usize::from(!received));
        }
        cluster.events.clear();
        cluster.run(60.0);
        let about = cluster.events.iter().filter(|(_, _, event)| event.member == id(NAME));
        assert_eq!(about.count(), 0, "the views must be stable");
    }
    // A node sees no conflict if it learns of the second node after the first has given way.
    assert!(missed * 20 <= others, "{missed} of {others}");
}

#[test]
fn restart_at_new_address_is_no_conflict() {
    let mut cluster = Cluster::converged(90, N, Options::default());
    cluster.crash(NAME);
    cluster.events.clear();
    cluster.start_named(20, id(NAME), addr(20));
    cluster.join(20, 0);
    cluster.run(60.0);
    assert!(cluster.agree(N));
    for at in (0..N).filter(|&at| at != NAME) {
        let address_changes = events_of_kind(&cluster, at, EventKind::Updated);
        assert_eq!(address_changes.len(), 1);
        assert_eq!(
            (address_changes[0].old_address, address_changes[0].address),
            (Some(addr(NAME)), addr(20))
        );
        assert_eq!(cluster.node(at).stats().conflicts, 0);
    }
    assert_eq!(cluster.node(20).stats().conflicts, 0);
}

#[test]
fn quick_restart_is_reported() {
    let mut cluster = Cluster::converged(91, N, Options::default());
    cluster.crash(NAME);
    cluster.events.clear();
    cluster.start_named(NAME, id(NAME), addr(NAME));
    cluster.join(NAME, 0);
    cluster.run(30.0);
    for at in (0..N).filter(|&at| at != NAME) {
        let updated = events_of_kind(&cluster, at, EventKind::Updated);
        let [event] = updated[..] else { panic!("node {at}: {updated:?}") };
        assert_eq!((event.reason, event.old_address), (Reason::Restarted, None), "node {at}");
        let both = (event.old_state, event.state);
        assert_eq!(both, (Some(MemberState::Alive), Some(MemberState::Alive)), "node {at}");
        assert_eq!(cluster.node(at).stats().refuted, 0);
    }
}

#[test]
fn ack_of_a_namesake_ends_no_absence() {
    let pause = Duration::from_secs(600);
    let mut lone = Lone::settled_by(4, Options::lan(), |it| it.tolerate_pause(pause));
    (1..=4).for_each(|member| lone.silence(member));
    lone.run(40.0);
    assert!(lone.protocol.is_absent());
    // A clone of this node now runs at the address of a member.
    let (_, seq) = lone.run_to_ping_of(1);
    lone.receive(1, GossipMessage::Ack { seq, from: id(0) });
    lone.run(10.0);
    assert_eq!(lone.state(0), Some(MemberState::Alive));
    assert!(lone.protocol.is_absent());
}
