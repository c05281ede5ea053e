//! The pings of a suspect in larger clusters, and the inquiry that precedes its verdict.

use swim_core::{Connection, GossipMessage, MemberState, MemberUpdate, Options, Seq};

use crate::support::id;
use crate::support::lone::{Lone, accusation, alive, claim};

/// Returns a node among so many `others`, which has just received the suspicion of a silent one.
fn following(others: usize, suspect: usize) -> Lone {
    let mut lone = Lone::knowing(others, Options::lan());
    lone.answers(1..=others, 1);
    lone.run(3.0);
    lone.silence(suspect);
    lone.clear_log();
    accusation(suspect, &[1, 2, 3, 4]).into_iter().for_each(|message| lone.receive(1, message));
    lone
}

/// Returns a node that is no monitor of its suspect and has just inquired, and that suspect.
fn inquiring() -> (Lone, usize) {
    let mut runs = (5..).map(|suspect| {
        let mut lone = following(400, suspect);
        lone.run_until(|lone| !lone.requests_for(suspect).is_empty());
        (lone, suspect)
    });
    runs.find(|(lone, suspect)| lone.pings_of(*suspect).len() <= 1).unwrap()
}

/// Returns true if the node answers an inquiry about member 5 with a failure at once.
fn reports_failure(lone: &mut Lone) -> bool {
    let (before, seq) = (lone.sent.len(), Seq::inquiry(7));
    lone.receive(2, GossipMessage::PingReq { seq, from: id(2), target: id(5) });
    lone.sent[before..]
        .iter()
        .any(|it| matches!(it, (_, 2, GossipMessage::Nack { seq: it, .. }) if *it == seq))
}

#[test]
fn monitor_among_150_pings_once_a_second() {
    let mut lone = following(150, 5);
    lone.nacks(1..=150);
    lone.run(5.5);
    assert_eq!(lone.state(5), Some(MemberState::Dead));
    assert_eq!((lone.pings_of(5).len(), lone.streamed.len()), (6, 0));
}

#[test]
fn node_that_is_no_monitor_sends_a_last_ping() {
    use MemberState::{Alive, Dead};
    for (is_answered, expected) in [(true, Alive), (false, Dead)] {
        let (mut lone, suspect) = inquiring();
        let [(_, seq)] = lone.pings_of(suspect)[..] else { panic!("no ping was sent") };
        for (_, relay) in lone.requests_for(suspect) {
            lone.receive(relay, GossipMessage::Nack { seq: Seq::inquiry(seq), from: id(relay) });
        }
        if is_answered {
            lone.receive(suspect, GossipMessage::Ack { seq, from: id(suspect) });
        }
        lone.run(0.5);
        assert_eq!(lone.state(suspect), Some(expected));
    }
}

#[test]
fn last_ping_of_each_suspect_gets_a_stream() {
    let mut lone = following(60, 5);
    lone.nacks(25..=60);
    for suspect in 6..25 {
        lone.silence(suspect);
        accusation(suspect, &[1, 2, 3, 4]).into_iter().for_each(|it| lone.receive(1, it));
    }
    lone.run(4.9);
    lone.answers_streams(5..25, 1);
    lone.run(1.5);
    assert!((5..25).all(|suspect| lone.state(suspect) == Some(MemberState::Alive)));
}

#[test]
fn node_that_reaches_no_monitor_pings_again() {
    let (mut lone, suspect) = inquiring();
    lone.answers([suspect], 1);
    lone.run(3.0);
    assert_eq!(lone.state(suspect), Some(MemberState::Alive));
}

#[test]
fn monitor_answers_inquiries_without_further_pings() {
    let mut lone = following(150, 5);
    lone.run(2.5);
    lone.clear_log();
    assert!((0..100).all(|_| reports_failure(&mut lone)));
    lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..alive(5) }]);
    assert!(!reports_failure(&mut lone));
    assert_eq!(lone.gossip_about(5, MemberState::Alive).len(), 1, "the refutation is passed on");
    assert_eq!(lone.pings_of(5), []);
}

#[test]
fn old_verdict_is_no_fresh_failure() {
    let mut lone = following(150, 5);
    lone.nacks(1..=150);
    lone.run(10.0);
    lone.clear_log();
    assert!((0..100).all(|_| !reports_failure(&mut lone)));
    assert_eq!(lone.pings_of(5).len(), 1);
}

#[test]
fn monitor_of_many_suspects_opens_few_streams() {
    let mut lone = following(40, 5);
    for suspect in 6..30 {
        lone.silence(suspect);
        accusation(suspect, &[1, 2, 3, 4]).into_iter().for_each(|it| lone.receive(1, it));
    }
    lone.run(0.01);
    assert!((5..30).all(|suspect| !lone.pings_of(suspect).is_empty()));
    let pings = lone.streamed.iter().filter(|it| matches!(it.2, GossipMessage::Ping { .. }));
    assert_eq!(pings.count(), 4);
}

/// Returns a monitor of the silent suspect 5, and of the suspects 6 to 14, whose hosts have refused.
fn with_refusing_suspects() -> Lone {
    let mut lone = following(25, 5);
    lone.connection(1, Connection::Accepted);
    for suspect in 6..15 {
        lone.silence(suspect);
        accusation(suspect, &[1, 2, 3, 4]).into_iter().for_each(|it| lone.receive(1, it));
        lone.connection(suspect, Connection::Refused);
    }
    lone
}

#[test]
fn refusing_suspects_take_no_streams_from_others() {
    let mut lone = with_refusing_suspects();
    for second in 0..4 {
        lone.clear_log();
        lone.run(1.0);
        let has_stream = |suspect| lone.streamed.iter().any(|(_, to, _)| *to == suspect);
        assert!((6..15).all(has_stream), "second {second}");
        (6..15).for_each(|suspect| lone.connection(suspect, Connection::Refused));
    }
}

#[test]
fn suspects_that_stop_refusing_get_one_stream_at_a_time() {
    let mut lone = with_refusing_suspects();
    lone.run(0.5);
    lone.clear_log();
    lone.run(4.0);
    let pings = lone.streamed.iter().filter(|(_, to, message)| {
        (6..15).contains(to) && matches!(message, GossipMessage::Ping { .. })
    });
    // Only the routine probes remain, with at most two streams in each period.
    assert!(pings.count() <= 8, "{:?}", lone.streamed);
}

#[test]
fn long_period_takes_no_streams_from_monitors() {
    let mut lone = Lone::settled(40, Options::lan());
    (1..=40).for_each(|member| lone.silence(member));
    lone.run_until(|lone| lone.protocol.local_health() == 8);
    let alive = (1..=40).filter(|&it| lone.state(it) == Some(MemberState::Alive));
    let alive = Vec::from_iter(alive);
    // Waits for the start of a period, which now lasts 9 s.
    lone.clear_log();
    lone.run_until(|lone| alive.iter().any(|&it| !lone.pings_of(it).is_empty()));

    let suspects = Vec::from_iter(alive.into_iter().filter(|&it| lone.pings_of(it).is_empty()));
    for &suspect in &suspects[..20] {
        accusation(suspect, &[]).into_iter().for_each(|it| lone.receive(1, it));
    }
    for second in 1..=4 {
        lone.clear_log();
        lone.run(if second == 1 { 0.5 } else { 1.0 });
        let pings = lone.streamed.iter().filter(|(_, to, message)| {
            suspects[..20].contains(to) && matches!(message, GossipMessage::Ping { .. })
        });
        assert_eq!(pings.count(), 4, "second {second}");
    }
}

#[test]
fn refutation_is_repeated_128_times_a_period() {
    let mut lone = Lone::settled(4, Options::lan());
    lone.gossip(1, vec![claim(0, MemberState::Suspect)]);
    lone.clear_log();
    (0..1_000).for_each(|_| lone.gossip(1, vec![claim(0, MemberState::Suspect)]));
    assert_eq!(lone.gossip_about(0, MemberState::Alive).len(), 128);
}

#[test]
fn ack_of_an_old_ping_ends_no_suspicion() {
    let mut lone = Lone::settled(6, Options::lan());
    let (_, seq) = lone.run_to_ping_of(5);
    lone.run(200.0);
    lone.silence(5);
    accusation(5, &[1, 2, 3, 4]).into_iter().for_each(|message| lone.receive(1, message));
    lone.receive(5, GossipMessage::Ack { seq, from: id(5) });
    assert_eq!(lone.state(5), Some(MemberState::Suspect));
}

#[test]
fn ignored_suspicion_goes_to_its_subject() {
    let mut lone = following(150, 5);
    lone.answers([5], 1);
    lone.run(2.0);
    assert_eq!(lone.state(5), Some(MemberState::Alive), "it has answered, but not refuted");
    lone.clear_log();
    for _ in 0..3 {
        lone.gossip(1, vec![claim(5, MemberState::Suspect)]);
    }
    let receivers = lone.gossip_about(5, MemberState::Suspect).into_iter().map(|(_, to)| to);
    assert_eq!(Vec::from_iter(receivers), [5]);
    assert_eq!(lone.state(5), Some(MemberState::Alive));
}
