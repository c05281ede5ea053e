//! Partial outages and mass failures: a node prefers relays that work.

use swim_core::{EventKind, GossipMessage, MemberState, MemberUpdate, Options, UserQuery};

use crate::support::lone::{Lone, alive, claim};
use crate::support::{Cluster, id};

/// Returns a node that has reached member 1 only through one relay, and that relay.
fn bridged() -> (Lone, usize) {
    let mut lone = Lone::settled(30, Options::lan());
    lone.silence(1);
    let (_, seq) = lone.run_to_ping_of(1);
    lone.run_until(|lone| !lone.requests_for(1).is_empty());
    let (_, relay) = lone.requests_for(1)[2];
    lone.receive(relay, GossipMessage::Ack { seq, from: id(1) });
    lone.clear_log();
    (lone, relay)
}

#[test]
fn relay_that_reached_a_member_is_asked_again() {
    let (mut lone, relay) = bridged();
    lone.run_until(|lone| !lone.requests_for(1).is_empty());
    assert_eq!(lone.requests_for(1)[0].1, relay);
}

#[test]
fn answer_to_a_query_also_takes_that_relay() {
    let (mut lone, relay) = bridged();
    let query = UserQuery { origin: id(1), ..UserQuery::new("load") };
    let actions = lone.protocol.answer_query(1, &query, b"1").unwrap();
    lone.act(actions);
    assert_eq!(lone.sent.iter().map(|(_, to, _)| *to).collect::<Vec<_>>(), [1, relay]);
}

#[test]
fn own_event_goes_to_that_relay_first() {
    let (mut lone, relay) = bridged();
    let actions = lone.protocol.send_event("deploy", []).unwrap();
    lone.act(actions);
    assert!(matches!(lone.sent[..], [(_, to, GossipMessage::Notices { .. })] if to == relay));
}

#[test]
fn burst_of_events_spares_that_relay() {
    let (mut lone, relay) = bridged();
    for _ in 0..100 {
        let actions = lone.protocol.send_event("deploy", []).unwrap();
        lone.act(actions);
    }
    assert_eq!(lone.sent.iter().filter(|(_, to, _)| *to == relay).count(), 16);
}

#[test]
fn bridge_keeps_two_groups_alive() {
    for seed in 0..3 {
        let mut cluster = Cluster::converged(seed, 12, Options::lan());
        for (one, other) in (0..5).flat_map(|one| (5..11).map(move |other| (one, other))) {
            cluster.cut(one, other);
            cluster.cut(other, one);
        }
        cluster.run(30.0);
        assert!(cluster.events.iter().all(|(_, _, event)| event.kind != EventKind::Died));
    }
}

#[test]
fn dead_relays_do_not_worsen_local_health() {
    let mut lone = Lone::settled(40, Options::lan());
    (5..=40).for_each(|member| lone.silence(member));
    lone.nacks(1..=4);
    lone.receive_pings(1, 30);
    lone.run(20.0);
    assert_eq!(lone.protocol.local_health(), 0);
    assert!((5..=40).all(|member| lone.state(member) == Some(MemberState::Dead)));
}

#[test]
fn only_a_bridge_answers_an_outdated_suspicion() {
    for (requests, answers) in [(1, 0), (4, 1)] {
        let mut lone = Lone::settled(30, Options::lan());
        lone.gossip(1, vec![MemberUpdate { incarnation: 9, ..alive(5) }]);
        lone.run(5.0);
        for seq in 0..requests {
            lone.receive(2, GossipMessage::PingReq { seq, from: id(2), target: id(3) });
        }
        lone.run(0.1);
        lone.clear_log();
        lone.gossip(2, vec![claim(5, MemberState::Suspect)]);
        assert_eq!(lone.gossip_about(5, MemberState::Alive).len(), answers, "{requests} requests");
    }
}
