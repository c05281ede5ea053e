//! Events that a driver delays, because it knows of a join before the protocol does.

use swim_core::{EventError, GossipAction, GossipMessage, GossipProtocol, Options, UserQuery};

use super::join::cluster_with_history;
use crate::support::lone::Lone;
use crate::support::{Cluster, addr};

fn delay(cluster: &mut Cluster, node: usize, is_joining: bool) {
    cluster.act(node, |protocol| protocol.delay_events(is_joining));
}

/// Sends an event and returns the Lamport time at which the node's own user receives it.
fn send(lone: &mut Lone, bytes: usize) -> Result<u64, EventError> {
    match lone.protocol.send_event("x", vec![0; bytes])?[..] {
        [GossipAction::UserEvent { ltime, .. }] => Ok(ltime),
        ref actions => panic!("{actions:?}"),
    }
}

fn delayed_node() -> Lone {
    let mut lone = Lone::knowing(0, Options::default());
    lone.protocol.delay_events(true);
    lone
}

#[test]
fn delayed_events_wait_for_a_late_seed() {
    for seed in 0..5 {
        let mut cluster = cluster_with_history(seed);
        cluster.start(5);
        for name in ["first", "second"] {
            delay(&mut cluster, 5, true);
            cluster.send(5, name, b"");
            assert_eq!(cluster.received_by(5).last(), Some(&name));
            cluster.run(15.0);
        }
        cluster.join(5, 0);
        cluster.run(1.0);
        assert_eq!((cluster.node(5).delayed_events(), cluster.node(5).events_waiting()), (2, 2));
        delay(&mut cluster, 5, false);
        assert_eq!(cluster.node(5).delayed_events(), 0);
        cluster.send(5, "third", b"");
        cluster.run(5.0);
        assert_eq!(cluster.received_by(4), ["first", "second", "third"]);
        assert_eq!(cluster.received_by(5), ["first", "second", "third"]);
    }
}

#[test]
fn events_wait_for_the_clock_after_the_delay() {
    let mut cluster = cluster_with_history(1);
    cluster.start(5);
    cluster.join(5, 9);
    cluster.send(5, "first", b"");
    delay(&mut cluster, 5, true);
    cluster.send(5, "second", b"");
    delay(&mut cluster, 5, false);
    assert_eq!((cluster.node(5).delayed_events(), cluster.node(5).events_waiting()), (0, 2));
    cluster.join(5, 0);
    cluster.run(5.0);
    assert_eq!(cluster.received_by(4), ["first", "second"]);
    assert_eq!(cluster.received_by(5), ["first", "second"]);
}

#[test]
fn members_receive_nothing_during_the_delay() {
    let mut cluster = Cluster::converged(2, 3, Options::default());
    delay(&mut cluster, 0, true);
    cluster.record();
    cluster.send(0, "hello", b"");
    cluster.run(60.0);
    let mut messages = cluster.sent().iter().map(|sent| &sent.message);
    assert!(
        !messages
            .any(|it| matches!(it, GossipMessage::Notices { .. } | GossipMessage::Recent { .. }))
    );
    delay(&mut cluster, 0, false);
    cluster.run(1.0);
    assert!(cluster.all_received(&["hello".to_owned()]));
}

#[test]
fn queries_pass_a_full_delay() {
    let mut cluster = Cluster::converged(3, 3, Options::default());
    delay(&mut cluster, 0, true);
    (0..1_024).for_each(|_| cluster.send(0, "x", b""));
    cluster.act(0, |protocol| protocol.start_query(UserQuery::new("load")).unwrap().1);
    cluster.run(1.0);
    assert_eq!((cluster.asked.len(), cluster.node(0).delayed_events()), (3, 1_024));
}

#[test]
fn full_delay_rejects_events() {
    for (bytes, waiting) in [(0, 1_024), (4_096, 64)] {
        let mut lone = delayed_node();
        assert_eq!((0..2_000).filter(|_| send(&mut lone, bytes).is_ok()).count(), waiting);
        assert_eq!(send(&mut lone, 0), Err(EventError::Busy { waiting }));
    }
}

#[test]
fn full_delay_drops_only_old_events() {
    let mut lone = delayed_node();
    let mut times = Vec::new();
    for (events, seconds) in [(1_000, 6.0), (24, 6.0), (1, 0.0)] {
        times.extend((0..events).map(|_| send(&mut lone, 0).unwrap()));
        lone.run(seconds);
    }
    assert_eq!(lone.protocol.delayed_events(), 25);
    lone.protocol.delay_events(false);
    times.push(send(&mut lone, 0).unwrap());
    assert!(times.is_sorted_by(|earlier, later| earlier < later));
}

#[test]
fn send_limit_loses_no_delayed_event() {
    let mut cluster = Cluster::converged(4, 8, Options::default());
    delay(&mut cluster, 0, true);
    let names: Vec<String> = (0..64).map(|number| number.to_string()).collect();
    names.iter().for_each(|name| cluster.send(0, name, &[0; 4_096]));
    delay(&mut cluster, 0, false);
    cluster.run(10.0);
    (0..8).for_each(|node| assert_eq!(cluster.received_by(node), names));
}

#[test]
fn new_event_displaces_no_delayed_event() {
    let mut cluster = Cluster::new(5, Options::default());
    cluster.start(1);
    cluster.act(1, |protocol| protocol.bootstrap(vec![addr(0)]));
    delay(&mut cluster, 1, true);
    (0..1_024).for_each(|_| cluster.send(1, "delayed", b""));
    cluster.run(11.0);
    cluster.start(0);
    cluster.run_until(40, |cluster| cluster.node(1).join_attempts().is_none());
    delay(&mut cluster, 1, false);
    cluster.act(1, |protocol| protocol.send_event("new", []).unwrap_or_default());
    cluster.run(20.0);
    assert_eq!(cluster.received_by(0).iter().filter(|name| **name == "delayed").count(), 1_024);
}

#[test]
fn leave_sends_delayed_events() {
    let mut cluster = Cluster::converged(6, 2, Options::default());
    delay(&mut cluster, 1, true);
    cluster.send(1, "hello", b"");
    cluster.act(1, GossipProtocol::leave);
    cluster.run(0.5);
    assert_eq!(cluster.received_by(0), ["hello"]);
}

#[test]
fn invalid_event_is_not_delayed() {
    let mut lone = Lone::knowing(0, Options { event_limit: 100, ..Options::default() });
    lone.protocol.delay_events(true);
    assert!(matches!(send(&mut lone, 100), Err(EventError::TooLarge { .. })));
    lone.protocol.leave();
    lone.protocol.delay_events(true);
    assert_eq!(send(&mut lone, 0), Err(EventError::Left));
    assert_eq!(lone.protocol.delayed_events(), 0);
}
