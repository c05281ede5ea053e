//! One node whose members answer only by stream: what it sends by stream, how often and for how
//! long.

use std::collections::{BTreeSet, HashMap};

use crate::support::id;
use crate::support::lone::{Lone, accusation, alive, claim};
use swim_core::{Digest, GossipMessage, Mechanisms, Member, MemberState, MemberUpdate, Options};

/// Creates a node whose members answer only pings by stream, and runs it for ten periods.
fn by_streams(members: usize, mechanisms: Mechanisms) -> Lone {
    let mut lone = Lone::settled(members, Options { mechanisms, ..Options::default() });
    (1..=members).for_each(|member| lone.silence(member));
    lone.answers_streams(1..=members, 2);
    lone.run(10.0);
    assert_eq!(lone.protocol.local_health(), 0, "all answer");
    lone.clear_log();
    lone
}

/// Returns the pings by stream: recipient and `seq`.
fn pings(lone: &Lone) -> Vec<(usize, u64)> {
    let ping = |(_, to, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::Ping { seq, .. } => Some((*to, *seq)),
        _ => None,
    };
    lone.streamed.iter().filter_map(ping).collect()
}

/// Runs until a member is pinged by stream and then not again for this many seconds.
fn pinged_once_in(lone: &mut Lone, seconds: f64) -> usize {
    loop {
        lone.clear_log();
        lone.run_until(|lone| !pings(lone).is_empty());
        let (member, seq) = pings(lone)[0];
        lone.run(seconds);
        if pings(lone).iter().all(|&(to, other)| to != member || other == seq) {
            return member;
        }
    }
}

/// Returns whether the node answers by stream when a member reports a different view.
fn goes_on_by_stream(lone: &mut Lone, member: usize) -> bool {
    let (datagrams, streams) = (lone.sent.len(), lone.streamed.len());
    let digest = Digest::Versions { of: 1, buckets: vec![0], versions: vec![1] };
    lone.receive(member, GossipMessage::Digest { digest });
    let sent = (lone.sent.len() - datagrams, lone.streamed.len() - streams);
    assert!(matches!(sent, (1, 0) | (0, 1)), "{sent:?}");
    sent == (0, 1)
}

#[test]
fn view_comparison_uses_two_more_streams() {
    let mut lone = by_streams(6, Mechanisms::all());
    let member = pinged_once_in(&mut lone, 0.0);
    let streams: Vec<_> = (0..4).map(|_| goes_on_by_stream(&mut lone, member)).collect();
    assert_eq!(streams, [true, true, false, false]);
    assert!(!goes_on_by_stream(&mut lone, 100), "a node outside the comparison gets no stream");
}

#[test]
fn view_comparison_by_stream_ends_after_four_periods() {
    for (seconds, goes_on) in [(3.0, true), (4.0, false)] {
        let mut lone = by_streams(20, Mechanisms::all());
        let member = pinged_once_in(&mut lone, seconds);
        assert_eq!(goes_on_by_stream(&mut lone, member), goes_on, "after {seconds} s");
    }
}

#[test]
fn each_suspect_gets_a_stream_each_second() {
    let mut lone = by_streams(30, Mechanisms::all());
    for suspect in 11..=20 {
        lone.silence(suspect);
        accusation(suspect, &[1, 2, 3, 4]).into_iter().for_each(|it| lone.receive(1, it));
    }
    for second in 0..4 {
        lone.clear_log();
        lone.run(1.0);
        let pinged = BTreeSet::from_iter(pings(&lone).into_iter().map(|(to, _)| to));
        assert_eq!(pinged.range(11..=20).count(), 10, "second {second}");
    }
}

#[test]
fn stats_include_messages_by_stream() {
    let mut lone = by_streams(6, Mechanisms::all());
    let before = *lone.protocol.stats();
    lone.run(5.5);
    let after = lone.protocol.stats();
    assert_eq!(
        after.messages_sent - before.messages_sent,
        (lone.sent.len() + lone.streamed.len()) as u64
    );
    assert_eq!(after.answers_by_stream - before.answers_by_stream, pings(&lone).len() as u64);
}

#[test]
fn disabled_fallback_streams_only_pings() {
    let mut lone = by_streams(6, Mechanisms { by_stream: false, ..Mechanisms::all() });
    let change = lone.protocol.update_metadata("role".into(), "db".into());
    lone.act(change);
    lone.run(10.0);
    lone.silence(3);
    lone.nacks([1, 2, 4, 5, 6]);
    lone.run_until(|lone| lone.state(3) == Some(MemberState::Dead));
    assert_eq!(pings(&lone).len(), lone.streamed.len(), "{:?}", lone.streamed);
    let seqs: BTreeSet<_> = pings(&lone).into_iter().collect();
    assert_eq!(seqs.len(), lone.streamed.len(), "no ping may be sent twice");
}

/// Returns the recipients of the pings by stream in each probe of a silent member.
fn stream_pings_by_probe(lone: &mut Lone, silent: usize) -> Vec<Vec<usize>> {
    lone.silence(silent);
    lone.clear_log();
    lone.run_until(|lone| lone.state(silent) == Some(MemberState::Dead));
    let mut probes: Vec<(u64, Vec<usize>)> = Vec::new();
    for (to, seq) in pings(lone) {
        match probes.iter_mut().find(|(of, _)| *of == seq) {
            Some((_, whom)) => whom.push(to),
            None => probes.push((seq, vec![to])),
        }
    }
    probes.retain(|(_, whom)| whom.contains(&silent));
    probes.into_iter().map(|(_, whom)| whom).collect()
}

#[test]
fn suspect_is_pinged_by_stream_throughout_last_probe() {
    let mut lone = Lone::settled(6, Options::default());
    lone.nacks([1, 2, 4, 5, 6]);
    let pings: Vec<_> = stream_pings_by_probe(&mut lone, 3).iter().map(Vec::len).collect();
    assert!(matches!(pings[..], [1, 2, .., 5]), "{pings:?}");
}

#[test]
fn relays_get_one_stream_ping_per_probe() {
    let mut lone = by_streams(6, Mechanisms::all());
    let probes = stream_pings_by_probe(&mut lone, 3);
    for (probe, pings) in [(&probes[0], 3), (&probes[probes.len() - 1], 5)] {
        let relays: BTreeSet<_> = probe.iter().filter(|&&to| to != 3).collect();
        assert_eq!((probe.len(), relays.len()), (pings + 3, 3), "{probe:?}");
    }
}

/// Returns the local health score after a failed probe where only streams pass. This many of the
/// three relays answered their pings by stream.
fn health_after(answers: usize, do_others_answer: bool) -> u8 {
    let mut lone = by_streams(8, Mechanisms::all());
    lone.silence(5);
    lone.run_until(|lone| lone.requests_for(5).len() == 3);
    let relays: Vec<_> = lone.requests_for(5).into_iter().map(|(_, relay)| relay).collect();
    relays[answers..].iter().for_each(|&relay| lone.silence(relay));
    if !do_others_answer {
        (1..=8).filter(|it| !relays.contains(it)).for_each(|other| lone.silence(other));
    }
    lone.run_until(|lone| lone.state(5) == Some(MemberState::Suspect));
    lone.protocol.local_health()
}

#[test]
fn any_answer_by_stream_improves_local_health() {
    assert_eq!([3, 2, 1, 0].map(|answers| health_after(answers, false)), [0, 0, 0, 3]);
    assert_eq!(health_after(0, true), 0);
}

#[test]
fn member_behind_streams_has_longer_timeout() {
    let mut lone = by_streams(6, Mechanisms::all());
    lone.answers_streams(1..=6, 900);
    lone.run(20.0);
    assert_eq!(lone.protocol.stats().suspicions, 0);
}

/// Returns the number of acknowledgements that the sender of a leave message receives.
fn acknowledgements(lone: &mut Lone, from: usize, leave_message: MemberUpdate) -> usize {
    lone.clear_log();
    lone.gossip(from, vec![leave_message]);
    lone.sent.iter().filter(|(_, to, _)| *to == from).count()
}

#[test]
fn leave_by_stream_is_acknowledged_to_its_sender() {
    let removed = MemberUpdate {
        metadata: Some(HashMap::from([(Member::REMOVED.to_owned(), id(1).0)])),
        ..claim(2, MemberState::Left)
    };
    let mut lone = by_streams(6, Mechanisms::all());
    assert_eq!(acknowledgements(&mut lone, 100, claim(2, MemberState::Left)), 1);
    assert_eq!(
        acknowledgements(&mut lone, 1, claim(3, MemberState::Left)),
        0,
        "another member sent the message"
    );
    assert_eq!(acknowledgements(&mut lone, 100, removed), 0, "the member was removed by force");
    lone.gossip(4, vec![MemberUpdate { incarnation: 1, ..alive(4) }]);
    assert_eq!(
        acknowledgements(&mut lone, 100, claim(4, MemberState::Left)),
        0,
        "the member has rejoined since"
    );
    let mut lone = Lone::settled(6, Options::default());
    assert_eq!(
        acknowledgements(&mut lone, 100, claim(2, MemberState::Left)),
        0,
        "datagrams reach the member"
    );
}

#[test]
fn dead_member_gets_reconnect_attempts_by_stream() {
    let mut lone = by_streams(6, Mechanisms::all());
    lone.silence(3);
    lone.run_until(|lone| lone.state(3) == Some(MemberState::Dead));
    let to_it = |lone: &Lone| -> Vec<GossipMessage> {
        let to_it = lone.streamed.iter().filter(|(_, to, _)| *to == 3);
        to_it.map(|(_, _, message)| message.clone()).collect()
    };
    lone.clear_log();
    lone.run_until(|lone| !to_it(lone).is_empty());
    let attempt = to_it(&lone);
    assert!(
        matches!(
            &attempt[..],
            [GossipMessage::Gossip { updates }, GossipMessage::Ping { .. }, GossipMessage::Digest { .. }]
                if updates.len() == 1 && updates[0].id == id(0)
        ),
        "{attempt:?}"
    );
    assert!(goes_on_by_stream(&mut lone, 3));
}

#[test]
fn relay_answering_both_ways_keeps_health() {
    let mut lone = by_streams(8, Mechanisms::all());
    lone.silence(5);
    lone.run_until(|lone| lone.requests_for(5).len() == 3);
    let request = |(_, to, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::PingReq { seq, .. } => Some((*to, *seq)),
        _ => None,
    };
    for (relay, seq) in lone.sent.iter().filter_map(request).collect::<Vec<_>>() {
        // The relay has answered the ping by stream before.
        lone.script(400, relay, GossipMessage::Nack { seq, from: id(relay) });
    }
    lone.run_until(|lone| lone.state(5) == Some(MemberState::Suspect));
    assert_eq!(lone.protocol.local_health(), 0);
    lone.nacks(1..=8);
    lone.run_until(|lone| !lone.gossip_about(5, MemberState::Suspect).is_empty());
    assert_eq!(lone.protocol.stats().probes_failed, 2, "both probes must count as failed");
}

#[test]
fn stream_pings_are_spaced_by_timeout() {
    let mut lone = by_streams(6, Mechanisms::all());
    lone.silence(3);
    lone.run_until(|lone| lone.state(3) == Some(MemberState::Suspect));
    let ping = |(at, to, message): &(u64, usize, GossipMessage)| {
        (*to == 3 && matches!(message, GossipMessage::Ping { .. })).then_some(*at)
    };
    let times: Vec<_> = lone.streamed.iter().filter_map(ping).collect();
    assert_eq!(times.len(), 3);
    assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= 200_000), "{times:?}");
}
