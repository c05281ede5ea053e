//! The throttle of a node that lacks CPU time.

use std::time::Duration;

use swim_core::{GossipMessage, MemberState, MemberUpdate, Options};

use crate::support::lone::{Lone, claim, ping};

const SUSPECTS: usize = 20;

/// Creates a node that wakes up `late_ms` late, and suspects the first [`SUSPECTS`] of 60 members.
/// The others answer after `round_trip_ms`.
fn with_suspects(late_ms: u64, round_trip_ms: u64) -> Lone {
    let mut lone = Lone::settled(60, Options::lan());
    lone.late_ms = late_ms;
    lone.answers(1..=60, round_trip_ms);
    (1..=SUSPECTS).for_each(|member| lone.silence(member));
    lone.nacks(SUSPECTS + 1..=60);
    lone.gossip(60, (1..=SUSPECTS).map(|member| claim(member, MemberState::Suspect)).collect());
    lone
}

/// Returns the number of messages that the node sends in 3 s, after it could notice its lateness.
fn messages(mut lone: Lone) -> usize {
    lone.run(1.5);
    lone.clear_log();
    lone.run(3.0);
    lone.sent.len() + lone.streamed.len()
}

#[test]
fn late_node_with_slow_acks_sends_little() {
    let [punctual, late] = [0, 100].map(|late_ms| messages(with_suspects(late_ms, 100)));
    // The full budget of 32, three refills of 4, and the pings of three periods.
    assert!(punctual > 100 && late <= 47, "{punctual}, {late}");
}

#[test]
fn late_node_keeps_its_events_off_the_tree() {
    let by_tree = [0, 100].map(|late_ms| {
        let mut lone = Lone::settled_by(4, Options::lan(), |it| it.unix_time(Duration::ZERO));
        lone.late_ms = late_ms;
        lone.answers(1..=4, 100);
        lone.run(3.0);
        lone.protocol.send_event("e", "").unwrap();
        lone.protocol.stats().events_by_tree
    });
    assert_eq!(by_tree, [1, 0]);
}

#[test]
fn prompt_acks_end_the_throttling() {
    let sent = messages(with_suspects(100, 1));
    assert!(sent > 100, "{sent}");
}

#[test]
fn one_pause_does_not_throttle() {
    for pause_ms in [100, 1_000, 60_000] {
        let lone = with_suspects(0, 100);
        lone.clock.set(lone.clock.micros() + pause_ms * 1_000);
        let sent = messages(lone);
        assert!(sent > 100, "{sent} after {pause_ms} ms");
    }
}

#[test]
fn throttled_node_answers_and_refutes_at_once() {
    let mut lone = with_suspects(100, 100);
    lone.run(3.0);
    lone.clear_log();
    let incarnation = lone.protocol.local_member().incarnation;
    lone.receive(60, ping(60));
    let (_, to, answer) = &lone.sent[0];
    assert!(matches!((to, answer), (60, GossipMessage::LocatedAck { .. })), "{answer:?}");
    lone.gossip(60, vec![MemberUpdate { incarnation, ..claim(0, MemberState::Suspect) }]);
    assert!(!lone.gossip_about(0, MemberState::Alive).is_empty());
}

#[test]
fn leaving_node_is_not_throttled() {
    // The leave comes at each stage of the wait for the next refill.
    for tenths in 30..40 {
        let mut lone = with_suspects(100, 100);
        lone.run(f64::from(tenths) / 10.0);
        lone.protocol.leave();
        lone.clear_log();
        lone.run(0.2);
        assert!(!lone.gossip_about(0, MemberState::Left).is_empty(), "after {tenths} tenths");
        lone.run(0.7);
        assert!(lone.gossip_about(0, MemberState::Left).len() >= 6, "after {tenths} tenths");
    }
}

#[test]
fn throttle_ends_without_refutations() {
    let mut lone = with_suspects(100, 100);
    lone.run(22.0);
    let dead = (1..=60).filter(|&member| lone.state(member) == Some(MemberState::Dead));
    assert_eq!(Vec::from_iter(dead), Vec::from_iter(1..=SUSPECTS));
}

#[test]
fn throttled_time_is_counted() {
    let seconds = |late_ms, round_trip_ms| {
        let mut lone = with_suspects(late_ms, round_trip_ms);
        lone.run(60.0);
        lone.protocol.throttled_time(swim_core::Time::ZERO + Duration::from_secs(3_600)).as_secs()
    };
    assert_eq!(seconds(0, 100), 0);
    // Ten probe intervals after the second suspect, and five after the last late wake-up.
    assert!((14..=15).contains(&seconds(60, 100)), "{}", seconds(60, 100));
    assert!(seconds(60, 1) < seconds(60, 100));
}
