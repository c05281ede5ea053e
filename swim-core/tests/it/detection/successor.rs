//! Another name at the address of member 1, as evidence of its crash.

use swim_core::Connection::{Accepted, Closed, Received, Refused};
use swim_core::MemberState::{Alive, Dead, Left, Suspect};
use swim_core::{Accusation, GossipMessage, MemberUpdate, Options, Reason, Seq};

use super::crash::{closed, refuse, watching};
use crate::support::lone::{Lone, alive, claim, ping};
use crate::support::{addr, id};

const SUCCESSOR: usize = 99;
const REQUEST: Seq = Seq::TryStream(7);

fn other_name(seq: u64) -> GossipMessage {
    GossipMessage::Ack { seq, from: id(SUCCESSOR) }
}

fn successor_record() -> Vec<MemberUpdate> {
    vec![MemberUpdate { address: Some(addr(1)), ..alive(SUCCESSOR) }]
}

fn last_ping(lone: &Lone) -> u64 {
    lone.pings_of(1).last().expect("a ping").1
}

/// Runs the node, and calls `answer` for each ping to the address of member 1. Each relay at
/// another address answers with this kind of nack.
fn run(lone: &mut Lone, millis: u64, nack: fn(u64) -> Seq, answer: impl Fn(&mut Lone, u64)) {
    for _ in 0..millis / 10 {
        for (_, to, message) in std::mem::take(&mut lone.sent) {
            match message {
                GossipMessage::Ping { seq, .. } if to == 1 => answer(lone, seq),
                GossipMessage::PingReq { seq, .. } if to != 1 => {
                    let (Seq::Probe(number) | Seq::TryStream(number)) = Seq::read(seq) else {
                        continue;
                    };
                    let seq = nack(number).write();
                    lone.script(200, to, GossipMessage::Nack { seq, from: id(to) });
                }
                _ => {}
            }
        }
        lone.run(0.01);
    }
}

/// Answers a ping, with all that a driver reports about a busy successor.
fn as_successor(lone: &mut Lone, seq: u64) {
    lone.connection(1, Received);
    lone.receive(1, other_name(seq));
    lone.gossip(1, vec![alive(1)]);
    lone.connection(1, Accepted);
}

fn has_crashed(lone: &Lone) -> bool {
    lone.events.iter().any(|(_, it)| it.member == id(1) && it.reason == Reason::Crashed)
}

#[test]
fn another_name_counts_like_a_refusal() {
    for (others, is_member) in [(1, false), (1, true), (2, true), (8, false), (8, true)] {
        let mut lone = closed(others);
        if is_member {
            lone.gossip(1, successor_record());
        }
        run(&mut lone, 300, Seq::Refused, as_successor);
        assert!(has_crashed(&lone), "{others} others, {is_member}");
        assert_eq!(lone.state(SUCCESSOR), is_member.then_some(Alive), "an answer joins nobody");
    }
}

#[test]
fn unnamed_packets_of_a_successor_hide_no_crash() {
    for connection in [Accepted, Received] {
        let mut lone = closed(8);
        refuse(&mut lone, Seq::Refused);
        lone.run(0.27);
        lone.clear_log();
        lone.connection(1, connection);
        lone.run(0.05);
        assert_eq!(lone.state(1), Some(Alive));
        run(&mut lone, 300, Seq::Refused, as_successor);
        assert!(has_crashed(&lone), "{connection:?}");
    }
}

#[test]
fn unnamed_packet_counts_unless_a_successor_answers() {
    for connection in [Accepted, Received] {
        let mut lone = closed(8);
        refuse(&mut lone, Seq::Refused);
        lone.connection(1, connection);
        run(&mut lone, 1_000, Seq::Refused, |lone, _| lone.connection(1, Refused));
        run(&mut lone, 3_500, Seq::Refused, as_successor);
        assert_eq!(lone.state(1), Some(Suspect), "{connection:?}");
    }
}

#[test]
fn another_name_without_a_close_is_silence() {
    let mut lone = watching(2);
    lone.silence(1);
    run(&mut lone, 4_900, Seq::Refused, as_successor);
    assert_eq!(lone.state(1), Some(Suspect));
}

#[test]
fn only_fresh_answers_from_that_address_count() {
    let answers: [fn(&mut Lone, u64); 4] = [
        |lone, _| lone.gossip(2, successor_record()),
        |lone, _| lone.receive(1, ping(SUCCESSOR)),
        |lone, seq| lone.receive(1, other_name(seq + 1_000)),
        |lone, seq| lone.receive(2, other_name(seq)),
    ];
    for (number, answer) in answers.into_iter().enumerate() {
        let mut lone = closed(8);
        run(&mut lone, 4_900, Seq::Refused, answer);
        assert_eq!(lone.state(1), Some(Suspect), "answer {number}");
    }
}

#[test]
fn ping_from_before_the_close_shows_no_successor() {
    let mut lone = watching(8);
    lone.silence(1);
    let (_, seq) = lone.run_to_ping_of(1);
    lone.run(0.01);
    lone.connection(1, Closed);
    run(&mut lone, 4_900, Seq::Refused, |lone, _| lone.receive(1, other_name(seq)));
    assert_eq!(lone.state(1), Some(Suspect));
}

#[test]
fn successor_needs_the_confirmation_of_a_relay() {
    let mut lone = closed(8);
    run(&mut lone, 4_900, Seq::TryStream, as_successor);
    assert_eq!(lone.state(1), Some(Suspect));
}

#[test]
fn packet_of_the_old_name_outweighs_a_successor() {
    for is_relayed in [false, true] {
        let mut lone = closed(8);
        let ack = GossipMessage::Ack { seq: Seq::TryStream(last_ping(&lone)).write(), from: id(1) };
        run(&mut lone, 250, Seq::Refused, as_successor);
        match is_relayed {
            true => lone.receive(2, ack),
            false => lone.receive(1, ping(1)),
        }
        run(&mut lone, 4_500, Seq::Refused, as_successor);
        assert_ne!(lone.state(1), Some(Dead));
    }
}

#[test]
fn close_at_a_shared_address_needs_a_name() {
    let mut lone = watching(8);
    lone.gossip(2, successor_record());
    lone.silence(1);
    lone.connection(1, Closed);
    run(&mut lone, 2_000, Seq::Refused, as_successor);
    assert!(!has_crashed(&lone));
    lone.gossip(1, vec![claim(SUCCESSOR, Left)]);
    lone.connection(1, Closed);
    run(&mut lone, 1_000, Seq::Refused, as_successor);
    assert!(has_crashed(&lone));
}

#[test]
fn successor_does_not_disprove_a_gossiped_crash() {
    let mut lone = watching(8);
    lone.silence(1);
    lone.gossip(2, vec![claim(1, Dead)]);
    let accusations = vec![Accusation { update: 0, accuser: id(1), health: 0 }];
    lone.receive(2, GossipMessage::Evidence { ages: vec![], accusations });
    lone.gossip(1, successor_record());
    run(&mut lone, 300, Seq::Probe, as_successor);
    assert!(has_crashed(&lone));
}

/// Lets member 2 ask the node to ping member 1.
fn asked(mut lone: Lone, request: Seq) -> Lone {
    lone.silence(1);
    lone.receive(2, GossipMessage::PingReq { seq: request.write(), from: id(2), target: id(1) });
    lone
}

/// Returns the answers of a relay: the kind of each nack, and `None` for an ack.
fn answers(mut lone: Lone) -> Vec<Option<Seq>> {
    lone.run(0.5);
    let answers = lone.sent.iter().filter_map(|(_, to, message)| match message {
        GossipMessage::Nack { seq, .. } if *to == 2 => Some(Some(Seq::read(*seq))),
        GossipMessage::Ack { .. } if *to == 2 => Some(None),
        _ => None,
    });
    answers.collect()
}

#[test]
fn relay_confirms_a_successor_only_on_request() {
    let without_evidence = Lone::settled(8, Options::lan());
    for (lone, request, nack) in [
        (watching(8), REQUEST, Seq::Refused(7)),
        (watching(8), Seq::Probe(7), Seq::Probe(7)),
        (without_evidence, REQUEST, REQUEST),
    ] {
        let mut lone = asked(lone, request);
        lone.receive(1, other_name(last_ping(&lone)));
        assert_eq!(answers(lone), [Some(nack)]);
    }
}

#[test]
fn relay_acks_for_the_old_name() {
    let mut lone = asked(watching(8), REQUEST);
    lone.receive(1, other_name(last_ping(&lone)));
    lone.receive(1, ping(1));
    assert_eq!(answers(lone), [None]);
}

#[test]
fn relay_asks_for_the_name_of_a_sender() {
    for has_successor in [false, true] {
        let mut lone = asked(watching(8), REQUEST);
        lone.connection(1, Refused);
        lone.run(0.19);
        lone.clear_log();
        lone.connection(1, Received);
        if has_successor {
            lone.script(50, 1, other_name(lone.pings_of(1)[0].1));
        }
        assert_eq!(answers(lone), [has_successor.then_some(Seq::Refused(7))]);
    }
}
