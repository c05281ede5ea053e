//! Graceful leave: when it is complete, and which members receive it.

use swim_core::{
    EventKind, GossipAction, GossipMessage, GossipProtocol, MemberId, MemberState, MemberUpdate,
    Options,
};

use crate::support::lone::{Lone, alive, claim};
use crate::support::{Cluster, ManualClock, addr, id, sized};

#[test]
fn leave_completes_after_distinct_acknowledgements() {
    let mut lone = Lone::settled(8, Options::default());
    lone.protocol.leave();
    let acknowledged = |lone: &mut Lone, from| {
        let incarnation = lone.protocol.local_member().incarnation;
        let left = MemberUpdate { incarnation, ..claim(0, MemberState::Left) };
        lone.gossip(from, vec![left]);
        lone.protocol.has_left()
    };
    let over: Vec<_> = [0, 1, 1, 2].map(|from| acknowledged(&mut lone, from)).into();
    assert_eq!(over, [false, false, false, true]);
}

#[test]
fn leave_during_join_reaches_the_seed() {
    for seed in 0..20 {
        let mut cluster = Cluster::converged(seed, 3, Options::default());
        cluster.start(3);
        cluster.join(3, 0);
        cluster.run(0.0002 * seed as f64);
        cluster.act(3, GossipProtocol::leave);
        cluster.run_until(2, |cluster| cluster.node(3).has_left());
        cluster.crash(3);
        cluster.run(30.0);
        assert!(cluster.events_about(3, EventKind::Suspected).is_empty(), "seed {seed}");
        // A member that has received only the leave never adds the node.
        let states = [0, 1, 2].map(|at| cluster.state(at, 3));
        let has_left = |state: &Option<MemberState>| state.is_none_or(|it| it == MemberState::Left);
        assert!(states.iter().all(has_left), "seed {seed}: {states:?}");
    }
}

/// Returns whether 9 members report a node as failed that leaves right after its join.
fn is_reported_as_failed(seed: u64) -> bool {
    let n = 9;
    let mut cluster = Cluster::converged(seed, n, Options::default());
    cluster.latency = (5_000, 30_000);
    cluster.start(n);
    cluster.join(n, 0);
    cluster.run_until(2, |cluster| cluster.node(n).join_attempts().is_none());
    cluster.run(0.001 * (seed % 50) as f64);
    cluster.act(n, GossipProtocol::leave);
    cluster.run_until(2, |cluster| cluster.node(n).has_left());
    // An agent stays up for two more gossip rounds.
    cluster.run(0.4);
    cluster.crash(n);
    cluster.run(10.0);
    !cluster.events_about(n, EventKind::Suspected).is_empty()
}

#[test]
fn leave_right_after_join_reaches_all() {
    let failed: Vec<u64> =
        (0..sized(25, 100)).filter(|&seed| is_reported_as_failed(seed)).collect();
    assert!(failed.is_empty(), "seeds {failed:?}");
}

#[test]
fn leave_without_answering_seed_takes_a_second() {
    let mut cluster = Cluster::new(1, Options::default());
    for asks in [false, true] {
        cluster.start(0);
        if asks {
            cluster.join(0, 1);
        }
        cluster.act(0, GossipProtocol::leave);
        let took = cluster.run_until(2, |cluster| cluster.node(0).has_left());
        assert_eq!(took, if asks { 1.0 } else { 0.0 });
    }
}

/// Passes messages between node 0 and node 1 until both are silent.
fn exchange(nodes: &mut [GossipProtocol; 2], from: usize, actions: Vec<GossipAction>) {
    for action in actions {
        if let GossipAction::Send { to, message } = action
            && to == addr(1 - from)
        {
            let answers = nodes[1 - from].handle_message(addr(from), message);
            exchange(nodes, 1 - from, answers);
        }
    }
}

#[test]
fn join_request_after_leave_is_corrected() {
    let mut nodes = [0, 1].map(|node| {
        let builder = GossipProtocol::builder(id(node), addr(node));
        builder.clock(ManualClock::new()).build().unwrap()
    });
    let request = nodes[1].bootstrap(vec![addr(0)]);
    let leave = nodes[1].leave();
    exchange(&mut nodes, 1, leave);
    assert!(!nodes[1].has_left());
    exchange(&mut nodes, 1, request);
    assert!(nodes[1].has_left());
    assert_eq!(nodes[0].member(&id(1)).unwrap().state, MemberState::Left);
}

#[test]
fn seed_may_answer_join_after_leave() {
    let mut lone = Lone::knowing(0, Options::default());
    lone.protocol.bootstrap(vec![addr(1)]);
    lone.protocol.leave();
    assert!(lone.protocol.join_attempts().is_some());
    lone.receive(1, GossipMessage::Sync { members: Vec::new() });
    assert!(lone.protocol.join_attempts().is_none());
}

/// Lets a member change its metadata, wait and leave. Returns for each update in its first leave
/// message whether it has the metadata.
fn metadata_in_leave(options: Options, name: &str, value: &str, wait: f64) -> Vec<bool> {
    let (mut cluster, name) = (Cluster::converged(1, 5, options), MemberId::from(name));
    cluster.start_named(5, name.clone(), addr(5));
    cluster.join(5, 0);
    cluster.run(10.0);
    cluster.act(5, |it| it.try_update_metadata("phase".to_owned(), value.to_owned()).unwrap());
    cluster.run(wait);
    cluster.record();
    cluster.act(5, GossipProtocol::leave);
    cluster.run(2.0);
    assert!((0..5).all(|at| cluster.node(at).member(&name).unwrap().state == MemberState::Left));
    let GossipMessage::Gossip { updates } = &cluster.sent()[0].message else { panic!() };
    assert!(updates.iter().all(|it| it.id == name && it.state == MemberState::Left));
    updates.iter().map(|it| it.metadata.is_some()).collect()
}

#[test]
fn leave_carries_only_metadata_under_way() {
    assert_eq!(metadata_in_leave(Options::default(), "a", "retired", 0.0), [true, false]);
    // The member has used up its transmissions by then, but others have not.
    assert_eq!(metadata_in_leave(Options::default(), "a", "retired", 0.1), [true, false]);
    assert_eq!(metadata_in_leave(Options::default(), "a", "retired", 10.0), [false]);
}

#[test]
fn leave_omits_metadata_that_overfills_a_datagram() {
    let options = Options { datagram_budget: 1_024, ..Options::default() };
    assert_eq!(metadata_in_leave(options, &"a".repeat(255), &"x".repeat(490), 0.0), [false]);
}

#[test]
fn answer_to_outdated_alive_carries_last_metadata() {
    let mut cluster = Cluster::converged(1, 12, Options::default());
    cluster.run(10.0);
    let incarnation = cluster.node(0).local_member().incarnation;
    cluster.act(0, |it| it.try_update_metadata("phase".to_owned(), "retired".to_owned()).unwrap());
    cluster.act(0, GossipProtocol::leave);
    let updates = vec![MemberUpdate { incarnation, ..alive(0) }];
    cluster.record();
    cluster.act(0, |it| it.handle_message(addr(1), GossipMessage::Gossip { updates }));
    let GossipMessage::Gossip { updates } = &cluster.sent()[0].message else { panic!() };
    assert!(updates[0].state == MemberState::Left && updates[0].metadata.is_some());
}
