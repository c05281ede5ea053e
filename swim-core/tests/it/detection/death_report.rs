//! Checks of gossiped deaths.

use swim_core::{Accusation, Connection, EventKind, GossipMessage, MemberState, Options, Reason};

use crate::support::id;
use crate::support::lone::{Lone, accusation, claim};

fn report_death(lone: &mut Lone) {
    lone.gossip(1, vec![claim(5, MemberState::Dead)]);
}

fn silent_fifth() -> Lone {
    let mut lone = Lone::settled(8, Options::lan());
    lone.silence(5);
    lone.nacks([1, 2, 3, 4, 6, 7, 8]);
    lone
}

fn report_crash(lone: &mut Lone) {
    report_death(lone);
    let accusations = vec![Accusation { update: 0, accuser: id(5), health: 0 }];
    lone.receive(1, GossipMessage::Evidence { ages: vec![], accusations });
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
fn reported_death_only_starts_the_pause() {
    let updates = || vec![claim(5, MemberState::Dead)];
    let gossip = GossipMessage::Gossip { updates: updates() };
    for report in [gossip, GossipMessage::Delta { updates: updates(), wanted: vec![] }] {
        let mut lone = silent_fifth();
        lone.receive(1, report);
        lone.run(5.0);
        assert_eq!(lone.state(5), Some(MemberState::Suspect));
        assert_eq!(lone.gossip_about(5, MemberState::Dead), []);
        lone.run(1.2);
        let events = Vec::from_iter(lone.events.iter().map(|(_, it)| (it.kind, it.reason)));
        let own_verdict = [
            (EventKind::Suspected, Reason::ProbeFailed),
            (EventKind::Died, Reason::SuspicionExpired),
        ];
        assert_eq!(events, own_verdict);
    }
}

#[test]
fn reported_death_does_not_shorten_the_pause() {
    let mut lone = silent_fifth();
    accusation(5, &[1, 2, 3, 4]).into_iter().for_each(|message| lone.receive(1, message));
    for _ in 0..10 {
        report_death(&mut lone);
        lone.run(0.5);
    }
    assert_eq!(lone.state(5), Some(MemberState::Suspect));
    lone.run(0.5);
    assert_eq!(lone.state(5), Some(MemberState::Dead));
}

#[test]
fn isolated_node_applies_no_death() {
    let mut lone = Lone::settled(8, Options::lan());
    (1..=8).for_each(|member| lone.silence(member));
    report_crash(&mut lone);
    lone.run(10.0);
    assert_eq!(lone.state(5), Some(MemberState::Suspect));
}

#[test]
fn known_firewall_confirms_no_crash() {
    let mut lone = Lone::settled(8, Options::lan());
    lone.connection(1, Connection::Accepted);
    lone.connection(5, Connection::Refused);
    lone.run(1.0);
    lone.silence(5);
    report_crash(&mut lone);
    lone.run(0.002);
    lone.connection(5, Connection::Refused);
    lone.run(0.3);
    assert_eq!(lone.gossip_about(5, MemberState::Dead), []);
}

#[test]
fn refusal_lets_a_crash_pass_at_once() {
    let mut lone = silent_fifth();
    lone.connection(1, Connection::Accepted);
    report_crash(&mut lone);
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
fn many_deaths_are_all_checked_within_seconds() {
    let mut lone = Lone::knowing(300, Options::lan());
    lone.answers(201..=300, 1);
    lone.nacks(201..=300);
    lone.gossip(300, (1..=200).map(|member| claim(member, MemberState::Dead)).collect());
    lone.run(0.002);
    assert!((64..70).contains(&lone.streamed.len()), "{}", lone.streamed.len());
    lone.run(20.0);
    assert_eq!(lone.protocol.stats().deaths, 200);
}
