//! Evidence of a crash: refused connections at a member that has accepted one.

use swim_core::Connection::{Accepted, Closed, Refused};
use swim_core::{EventKind, GossipMessage, MemberState, MemberUpdate, Options, Reason, Seq};

use crate::support::id;
use crate::support::lone::{Lone, alive};

/// Returns a node with `others` members, which has had a stream to member 1 until now.
fn watching(others: usize) -> Lone {
    let mut lone = Lone::settled(others, Options::lan());
    lone.connection(1, Accepted);
    lone
}

/// Lets the host of member 1 refuse a connection. Each relay answers with this kind of nack.
fn refuse(lone: &mut Lone, nack: fn(u64) -> Seq) {
    refuse_without(lone, nack, None);
}

fn refuse_without(lone: &mut Lone, nack: fn(u64) -> Seq, silent_relay: Option<usize>) {
    let before = lone.sent.len();
    lone.connection(1, Refused);
    let sent = lone.sent[before..].to_vec();
    for (_, relay, message) in sent {
        if let GossipMessage::PingReq { seq, .. } = message
            && let Seq::Probe(number) | Seq::TryStream(number) = Seq::read(seq)
            && Some(relay) != silent_relay
        {
            let seq = nack(number).write();
            lone.script(200, relay, GossipMessage::Nack { seq, from: id(relay) });
        }
    }
}

fn events_of_first(lone: &Lone) -> Vec<(EventKind, Reason)> {
    let events = lone.events.iter().filter(|(_, event)| event.member == id(1));
    events.map(|(_, event)| (event.kind, event.reason)).collect()
}

#[test]
fn confirmed_refusal_is_a_crash_within_300_ms() {
    for others in [1, 2, 8] {
        let mut lone = watching(others);
        lone.silence(1);
        lone.connection(1, Closed);
        refuse(&mut lone, Seq::Refused);
        lone.run(0.3);
        let expected =
            [(EventKind::Suspected, Reason::ProbeFailed), (EventKind::Died, Reason::Crashed)];
        assert_eq!(events_of_first(&lone), expected, "{others} others");
    }
}

#[test]
fn closed_connection_only_starts_a_probe() {
    let mut lone = watching(8);
    lone.connection(1, Closed);
    assert_eq!((lone.pings_of(1).len(), lone.streamed.len()), (1, 1));
    lone.run(10.0);
    assert_eq!(events_of_first(&lone), []);
}

#[test]
fn older_relays_confirm_nothing() {
    let mut lone = watching(8);
    lone.silence(1);
    refuse(&mut lone, Seq::TryStream);
    lone.run(4.9);
    assert_eq!(lone.state(1), Some(MemberState::Suspect));
}

#[test]
fn refusal_needs_an_accepted_stream_of_this_run() {
    let never_accepted = |lone: &mut Lone| lone.connection(2, Accepted);
    let restarted = |lone: &mut Lone| {
        lone.connection(1, Accepted);
        lone.gossip(1, vec![MemberUpdate { incarnation: 1 << 32, ..alive(1) }]);
    };
    let answered_behind_a_firewall = |lone: &mut Lone| {
        lone.connection(1, Accepted);
        refuse(lone, Seq::Refused);
        lone.run(1.0);
    };
    for prepare in [never_accepted, restarted, answered_behind_a_firewall] {
        let mut lone = Lone::settled(8, Options::lan());
        prepare(&mut lone);
        lone.silence(1);
        lone.run_to_ping_of(1);
        refuse(&mut lone, Seq::Refused);
        lone.run(4.9);
        assert_eq!(lone.state(1), Some(MemberState::Suspect));
    }
}

#[test]
fn old_acceptance_counts_only_beside_another_crash() {
    for (has_sign, expected) in [(false, MemberState::Suspect), (true, MemberState::Dead)] {
        let mut lone = watching(8);
        lone.run(241.0);
        if has_sign {
            lone.connection(2, Closed);
        }
        lone.silence(1);
        refuse(&mut lone, Seq::Refused);
        lone.run(2.0);
        assert_eq!(lone.state(1), Some(expected));
    }
}

#[test]
fn own_firewall_causes_no_crash_verdict() {
    let mut lone = watching(2);
    lone.connection(2, Accepted);
    (1..=2).for_each(|member| lone.silence(member));
    for _ in 0..40 {
        (1..=2).for_each(|member| lone.connection(member, Refused));
        lone.run(0.1);
    }
    assert_eq!([1, 2].map(|member| lone.state(member)), [Some(MemberState::Suspect); 2]);
}

#[test]
fn silent_relay_delays_the_verdict() {
    let mut lone = watching(8);
    (1..=2).for_each(|member| lone.silence(member));
    lone.nacks(3..=8);
    let mut probes = 0;
    while lone.state(1) != Some(MemberState::Dead) {
        refuse_without(&mut lone, Seq::Refused, Some(2));
        lone.run(0.3);
        probes += 1;
        assert!(probes <= 4);
    }
    assert!(probes > 1);
}

#[test]
fn relayed_answer_outweighs_refusals() {
    let mut lone = watching(8);
    lone.silence(1);
    refuse(&mut lone, Seq::Refused);
    let Some((_, relay, GossipMessage::PingReq { seq, .. })) = lone.sent.last().cloned() else {
        panic!("{:?}", lone.sent)
    };
    lone.script(240, relay, GossipMessage::Ack { seq, from: id(1) });
    lone.run(0.3);
    assert_eq!(events_of_first(&lone), []);
}

#[test]
fn relay_connects_only_on_request() {
    let cases = [(Seq::Probe(7), 0, Seq::Probe(7)), (Seq::TryStream(7), 1, Seq::Refused(7))];
    for (request, streams, answer) in cases {
        let (seq, answer) = (request.write(), answer.write());
        let mut lone = Lone::settled(8, Options::lan());
        lone.silence(1);
        lone.receive(2, GossipMessage::PingReq { seq, from: id(2), target: id(1) });
        assert_eq!(lone.streamed.len(), streams);
        lone.connection(1, Refused);
        lone.run(0.21);
        let is_nack =
            |it: &_| matches!(it, (_, 2, GossipMessage::Nack { seq, .. }) if *seq == answer);
        assert!(lone.sent.iter().any(is_nack), "{:?}", lone.sent);
    }
}

#[test]
fn relay_opens_32_streams_in_a_period() {
    let mut lone = Lone::settled(8, Options::lan());
    for number in 0..100 {
        let seq = Seq::TryStream(number).write();
        lone.receive(2, GossipMessage::PingReq { seq, from: id(2), target: id(1) });
    }
    assert_eq!(lone.streamed.len(), 32);
}
