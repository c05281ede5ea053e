//! Checks of gossiped deaths.

use swim_core::{Connection, EventKind, GossipMessage, MemberState, MemberUpdate, Options, Reason};

use crate::support::id;
use crate::support::lone::{Lone, accusation, alive, claim, ping};

fn report_death(lone: &mut Lone) {
    lone.gossip(1, vec![claim(5, MemberState::Dead)]);
}

fn silent_fifth() -> Lone {
    let mut lone = Lone::settled(8, Options::lan());
    lone.silence(5);
    lone.nacks([1, 2, 3, 4, 6, 7, 8]);
    lone
}

/// Returns a node that has suspected member 5 for three seconds, and has long had no contact.
fn long_suspected() -> Lone {
    let mut lone = silent_fifth();
    lone.run(2.1);
    accusation(5, &[1, 2, 3, 4]).into_iter().for_each(|message| lone.receive(1, message));
    lone.run(3.0);
    lone
}

#[test]
fn wrong_death_reaches_only_its_subject() {
    let mut lone = Lone::settled(8, Options::lan());
    report_death(&mut lone);
    lone.run(5.0);
    assert_eq!(lone.events, []);
    let receivers: Vec<_> =
        lone.gossip_about(5, MemberState::Suspect).iter().map(|it| it.1).collect();
    assert_eq!(receivers, [5]);
    assert_eq!(lone.gossip_about(5, MemberState::Dead), []);
}

#[test]
fn death_is_applied_and_gossiped_after_a_failed_probe() {
    let mut lone = silent_fifth();
    lone.run(5.0);
    lone.gossip(5, vec![MemberUpdate { incarnation: 1, ..alive(5) }]);
    lone.events.clear();
    lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..claim(5, MemberState::Dead) }]);
    lone.run(0.3);
    assert_eq!(lone.gossip_about(5, MemberState::Dead), []);
    lone.run(0.2);
    let events: Vec<_> = lone.events.iter().map(|(_, it)| (it.kind, it.reason)).collect();
    assert_eq!(events, [EventKind::Suspected, EventKind::Died].map(|kind| (kind, Reason::Rumor)));
    assert_ne!(lone.gossip_about(5, MemberState::Dead), []);
}

#[test]
fn recent_sender_keeps_its_whole_pause() {
    let pings = |lone: &mut Lone| lone.receive(5, ping(5));
    let pings_before_many_messages = |lone: &mut Lone| {
        lone.receive(5, ping(5));
        (0..100).for_each(|_| lone.receive(2, ping(2)));
    };
    let answers_through_relay = |lone: &mut Lone| {
        let (_, seq) = lone.run_to_ping_of(5);
        lone.run_until(|lone| !lone.requests_for(5).is_empty());
        let (_, relay) = lone.requests_for(5)[0];
        lone.receive(relay, GossipMessage::Ack { seq, from: id(5) });
    };
    let answers_late = |lone: &mut Lone| {
        let (_, seq) = lone.run_to_ping_of(5);
        lone.run_until(|lone| lone.state(5) == Some(MemberState::Suspect));
        lone.receive(5, GossipMessage::Ack { seq, from: id(5) });
    };
    for show_life in [pings, pings_before_many_messages, answers_through_relay, answers_late] {
        let mut lone = silent_fifth();
        show_life(&mut lone);
        report_death(&mut lone);
        lone.run(5.0);
        assert_eq!(lone.state(5), Some(MemberState::Suspect));
        lone.run(0.6);
        assert_eq!(lone.state(5), Some(MemberState::Dead));
    }
}

#[test]
fn old_verdict_after_a_split_waits_for_the_pause() {
    let own_death = |lone: &mut Lone| lone.gossip(1, vec![claim(0, MemberState::Dead)]);
    let wrong_report = |lone: &mut Lone| lone.gossip(1, vec![claim(2, MemberState::Dead)]);
    for show_split in [own_death, wrong_report] {
        for is_suspect in [false, true] {
            let mut lone = Lone::settled(40, Options::lan());
            lone.run_to_ping_of(5);
            lone.run(20.0);
            lone.silence(5);
            lone.nacks((1..=40).filter(|&member| member != 5));
            show_split(&mut lone);
            if is_suspect {
                accusation(5, &[1, 2]).into_iter().for_each(|message| lone.receive(1, message));
                lone.run(2.0);
            }
            report_death(&mut lone);
            lone.run(if is_suspect { 3.0 } else { 5.0 });
            assert_eq!(lone.state(5), Some(MemberState::Suspect));
            lone.run(1.5);
            assert_eq!(lone.state(5), Some(MemberState::Dead));
        }
    }
}

#[test]
fn views_hold_old_verdicts_for_longer_than_gossip() {
    let gossip = |updates| GossipMessage::Gossip { updates };
    let delta = |updates| GossipMessage::Delta { updates, wanted: vec![] };
    let state_after = |report: fn(Vec<MemberUpdate>) -> GossipMessage| {
        let mut lone = Lone::settled(40, Options::lan());
        lone.run_to_ping_of(5);
        lone.gossip(1, vec![claim(0, MemberState::Dead)]);
        lone.run(16.0);
        lone.silence(5);
        lone.nacks((1..=40).filter(|&member| member != 5));
        lone.receive(1, report(vec![claim(5, MemberState::Dead)]));
        lone.run(1.0);
        lone.state(5)
    };
    assert_eq!(state_after(gossip), Some(MemberState::Dead));
    assert_eq!(state_after(delta), Some(MemberState::Suspect));
}

#[test]
fn return_casts_doubt_only_on_other_verdicts() {
    for (returned, expected) in [(5, MemberState::Dead), (6, MemberState::Suspect)] {
        let mut lone = silent_fifth();
        lone.silence(returned);
        lone.run_until(|lone| lone.state(returned) == Some(MemberState::Dead));
        for member in [5, returned] {
            lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..alive(member) }]);
        }
        lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..claim(5, MemberState::Dead) }]);
        lone.run(1.0);
        assert_eq!(lone.state(5), Some(expected));
    }
}

#[test]
fn isolated_node_applies_no_death() {
    let mut lone = Lone::settled(8, Options::lan());
    (1..=8).for_each(|member| lone.silence(member));
    report_death(&mut lone);
    lone.run(10.0);
    assert_eq!(lone.state(5), Some(MemberState::Suspect));
}

#[test]
fn known_firewall_confirms_no_death() {
    let mut lone = Lone::settled(8, Options::lan());
    lone.connection(1, Connection::Accepted);
    lone.connection(5, Connection::Refused);
    lone.run(1.0);
    lone.silence(5);
    report_death(&mut lone);
    lone.run(0.002);
    lone.connection(5, Connection::Refused);
    lone.run(1.0);
    assert_eq!(lone.gossip_about(5, MemberState::Dead), []);
}

#[test]
fn refusal_lets_the_death_pass_at_once() {
    let mut lone = silent_fifth();
    lone.connection(1, Connection::Accepted);
    report_death(&mut lone);
    lone.run(0.002);
    lone.connection(5, Connection::Refused);
    lone.run(0.03);
    assert_eq!(lone.state(5), Some(MemberState::Alive), "an ack could still come");
    assert_ne!(lone.gossip_about(5, MemberState::Dead), []);
    lone.run(0.03);
    assert_eq!(lone.events.last().map(|(_, it)| it.reason), Some(Reason::Crashed));
    assert_eq!(lone.requests_for(5), []);
}

#[test]
fn death_of_a_long_suspect_needs_no_check() {
    let mut lone = long_suspected();
    report_death(&mut lone);
    assert_eq!(lone.state(5), Some(MemberState::Dead));
}

#[test]
fn recent_contact_and_relaying_cause_a_check() {
    let has_contact = |lone: &mut Lone| lone.receive(5, ping(5));
    let relays = |lone: &mut Lone| {
        for (seq, wait) in [(1, 1.1), (2, 0.01)] {
            lone.receive(2, GossipMessage::PingReq { seq, from: id(2), target: id(3) });
            lone.run(wait);
        }
    };
    for cause_doubt in [has_contact, relays] {
        let mut lone = long_suspected();
        cause_doubt(&mut lone);
        report_death(&mut lone);
        assert_eq!(lone.state(5), Some(MemberState::Suspect));
    }
}

#[test]
fn many_deaths_are_all_checked_within_seconds() {
    let mut lone = Lone::knowing(300, Options::lan());
    lone.answers(201..=300, 1);
    lone.nacks(201..=300);
    lone.gossip(300, (1..=200).map(|member| claim(member, MemberState::Dead)).collect());
    lone.run(0.002);
    assert!((64..70).contains(&lone.streamed.len()), "{}", lone.streamed.len());
    lone.run(10.0);
    assert_eq!(lone.protocol.stats().deaths, 200);
}
