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
fn leave_carries_the_metadata() {
    for wait in [0.0, 10.0] {
        assert_eq!(metadata_in_leave(Options::default(), "a", "retired", wait), [true, false]);
    }
}

fn step_at(protocol: &GossipProtocol, member: usize) -> (MemberState, &str) {
    let member = protocol.member(&id(member)).unwrap();
    (member.state, member.metadata.get("step").map_or("", |it| it.as_str()))
}

#[test]
fn last_of_several_changes_survives_the_leave() {
    for seed in 0..sized(40, 400) {
        let mut cluster = Cluster::converged(seed, 12, Options::default());
        cluster.run(8.0);
        for step in 1..=5 {
            cluster.run([0.0, 0.003, 0.01, 0.03][seed as usize % 4]);
            cluster.act(0, |it| it.update_metadata("step".into(), step.to_string()));
        }
        cluster.run([0.0, 0.005, 0.03, 0.1, 1.1][seed as usize % 5]);
        cluster.act(0, GossipProtocol::leave);
        cluster.run(0.4);
        cluster.crash(0);
        cluster.run(8.0);
        for at in 1..12 {
            assert_eq!(step_at(cluster.node(at), 0), (MemberState::Left, "5"), "seed {seed}");
        }
    }
}

/// Returns the record of member 5 after it has changed its metadata `step` times.
fn at_step(step: u64, state: MemberState) -> MemberUpdate {
    let metadata = Some([("step".to_owned(), step.to_string())].into());
    MemberUpdate { incarnation: step, state, metadata, ..alive(5) }
}

fn knowing_step(step: u64) -> Lone {
    let mut lone = Lone::settled(8, Options::default());
    lone.gossip(5, vec![at_step(step, MemberState::Alive)]);
    lone
}

/// Returns the messages in which a node passes on the leave of member 5.
fn messages_with_leave(relay: &mut Lone) -> Vec<GossipMessage> {
    relay.clear_log();
    relay.run(1.0);
    relay.receive(1, GossipMessage::SyncRequest { from: id(1) });
    let (mut updates, mut view) = (Vec::new(), Vec::new());
    for (.., message) in relay.sent.iter().chain(&relay.streamed) {
        match message {
            GossipMessage::Gossip { updates: all } if updates.is_empty() => {
                updates.extend(all.iter().filter(|it| it.id == id(5)).cloned());
            }
            GossipMessage::Sync { members } => {
                view.extend(members.iter().filter(|it| it.id == id(5)).cloned());
            }
            _ => {}
        }
    }
    let delta = GossipMessage::Delta { updates: updates.clone(), wanted: vec![] };
    let view = (!view.is_empty()).then_some(GossipMessage::Sync { members: view });
    [GossipMessage::Gossip { updates }, delta].into_iter().chain(view).collect()
}

#[test]
fn relay_passes_on_the_last_metadata() {
    let mut relay = knowing_step(1);
    relay.gossip(2, vec![at_step(3, MemberState::Left)]);
    for message in messages_with_leave(&mut relay) {
        let mut reader = knowing_step(2);
        reader.receive(1, message.clone());
        assert_eq!(step_at(&reader.protocol, 5), (MemberState::Left, "3"), "{message:?}");
    }
}

#[test]
fn bare_leave_takes_no_reader_back() {
    let mut relay = knowing_step(1);
    relay.gossip(2, vec![MemberUpdate { incarnation: 3, ..claim(5, MemberState::Left) }]);
    for message in messages_with_leave(&mut relay) {
        let mut second_relay = knowing_step(1);
        second_relay.receive(1, message.clone());
        for message in messages_with_leave(&mut second_relay).into_iter().chain([message]) {
            let mut reader = knowing_step(2);
            reader.receive(1, message.clone());
            assert_eq!(step_at(&reader.protocol, 5), (MemberState::Left, "2"), "{message:?}");
        }
    }
}

#[test]
fn member_that_returns_has_a_whole_leave_again() {
    let mut relay = knowing_step(1);
    relay.gossip(2, vec![MemberUpdate { incarnation: 2, ..claim(5, MemberState::Left) }]);
    relay.gossip(2, vec![at_step(3, MemberState::Alive), at_step(3, MemberState::Left)]);
    let mut reader = knowing_step(1);
    reader.receive(1, messages_with_leave(&mut relay).remove(0));
    assert_eq!(step_at(&reader.protocol, 5), (MemberState::Left, "3"));
}

#[test]
fn asker_that_missed_the_leave_gets_the_metadata() {
    let mut relay = knowing_step(1);
    relay.gossip(2, vec![at_step(3, MemberState::Left)]);
    relay.run(30.0);
    relay.clear_log();
    relay.receive(1, GossipMessage::PingReq { seq: 1, from: id(1), target: id(5) });
    let mut asker = knowing_step(1);
    relay.sent.iter().for_each(|(.., message)| asker.receive(1, message.clone()));
    assert_eq!(step_at(&asker.protocol, 5), (MemberState::Left, "3"));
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
