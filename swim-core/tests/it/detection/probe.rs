//! Probes: repeated pings, timeouts, and the answers that count.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::events::{self, receive_events};
use crate::support::lone::{Lone, accusation, alive, claim};
use crate::support::{Cluster, ManualClock, addr, id, with};
use swim_core::{
    Clock as _, EventKind, GossipAction, GossipMessage, GossipProtocol, Mechanisms, MemberState,
    Options, Timers,
};

/// Returns the suspicions of 24 nodes in two minutes at 20 % packet loss, local ones included.
/// Pings by stream are off, because this network loses no streams.
fn suspicions_under_loss(seed: u64, mechanisms: Mechanisms) -> u64 {
    let mechanisms = Mechanisms { stream_ping: false, ..mechanisms };
    let mut cluster = Cluster::converged(seed, 24, with(mechanisms));
    cluster.loss = 0.2;
    cluster.run(120.0);
    cluster.running().iter().map(|&node| cluster.node(node).stats().suspicions).sum()
}

#[test]
fn moderate_loss_rarely_causes_suspicion() {
    let all: u64 = (0..2).map(|seed| suspicions_under_loss(seed, Mechanisms::all())).sum();
    let once = Mechanisms { repeated_pings: false, ..Mechanisms::all() };
    let without: u64 = (0..2).map(|seed| suspicions_under_loss(seed, once)).sum();
    assert!(all <= 30, "{all} suspicions in 5760 probes");
    assert!(
        without > 5 * all.max(10),
        "{without} suspicions with one ping per probe, {all} with more"
    );
}

/// Probes a new member while other round trips are known. Returns when it was pinged again and when
/// relays were asked, in milliseconds after the first ping.
fn first_probe(mechanisms: Mechanisms) -> (Vec<u64>, u64) {
    let mut lone = Lone::settled(4, with(mechanisms));
    lone.gossip(1, vec![alive(5)]);
    let (first, _) = lone.run_to_ping_of(5);
    lone.run(0.9);
    let millis = |at: u64| (at - first) / 1_000;
    let asked = lone.requests_for(5).first().map(|&(at, _)| millis(at)).unwrap();
    (lone.pings_of(5).iter().map(|&(at, _)| millis(at)).skip(1).collect(), asked)
}

#[test]
fn known_round_trips_shorten_first_timeout() {
    let (again, asked) = first_probe(Mechanisms::all());
    assert!(again[0] < 100, "{again:?}");
    assert!((again[0] + 1..200).contains(&asked), "{asked}");
    let (again, asked) = first_probe(Mechanisms { learned_timeout: false, ..Mechanisms::all() });
    assert!(asked >= 500 && again.iter().all(|&at| at >= 500), "{asked} {again:?}");
}

#[test]
fn first_timeout_is_full_without_round_trips() {
    let mut lone = Lone::knowing(4, Options::default());
    lone.run(1.9);
    let pinged = (1..=4).filter(|&member| !lone.pings_of(member).is_empty());
    let pinged = pinged.min_by_key(|&member| lone.pings_of(member)[0]).unwrap();
    let (first, asked) = (lone.pings_of(pinged)[0].0, lone.requests_for(pinged)[0].0);
    assert!(asked - first >= 500_000, "{} us", asked - first);
}

#[test]
fn timeout_of_new_path_is_capped() {
    let mut lone = Lone::knowing(4, Options::default());
    lone.answers(1..=4, 400);
    lone.run(30.0);
    lone.gossip(1, vec![alive(5)]);
    let (first, _) = lone.run_to_ping_of(5);
    lone.run_until(|lone| !lone.requests_for(5).is_empty());
    let asked = lone.requests_for(5)[0].0 - first;
    assert!((400_000..=500_000).contains(&asked), "{asked} us");
}

fn lose_one_ping(lone: &mut Lone) {
    lone.silence(1);
    lone.run_to_ping_of(1);
    lone.answers([1], 1);
    lone.run(0.2);
    lone.sent.clear();
}

#[test]
fn probe_without_recent_loss_has_two_pings() {
    let mut lone = Lone::settled(6, Options::default());
    lone.silence(6);
    lone.run_to_ping_of(6);
    lone.run(0.39);
    assert_eq!(lone.pings_of(6).len(), 2);
}

#[test]
fn each_ping_of_probe_has_own_seq() {
    for (repeated_pings, least, most) in [(true, 4, 7), (false, 1, 1)] {
        let mechanisms = Mechanisms { repeated_pings, ..Mechanisms::all() };
        let mut lone = Lone::settled(6, with(mechanisms));
        if repeated_pings {
            lose_one_ping(&mut lone);
        }
        lone.silence(6);
        let (first, _) = lone.run_to_ping_of(6);
        lone.run(0.45);
        let pings: Vec<_> = lone.pings_of(6).into_iter().filter(|&(at, _)| at >= first).collect();
        assert!((least..=most).contains(&pings.len()), "{pings:?}");
        let streamed = lone.streamed.iter().map(|(_, _, message)| match message {
            GossipMessage::Ping { seq, .. } => *seq,
            other => panic!("{other:?}"),
        });
        let seqs: Vec<u64> = pings.iter().map(|&(_, seq)| seq).chain(streamed).collect();
        let distinct: BTreeSet<_> = seqs.iter().collect();
        assert_eq!(distinct.len(), seqs.len(), "{seqs:?}");
        assert_eq!(seqs.len(), pings.len() + 1, "one ping must go by stream");
    }
}

/// Probes member 5, whose round trip is unknown, until its second ping. Returns both `seq`s.
fn pinged_twice() -> (Lone, [u64; 2]) {
    let mut lone = Lone::settled(4, Options::default());
    lone.gossip(1, vec![alive(5)]);
    let (_, first) = lone.run_to_ping_of(5);
    let (_, second) = lone.run_to_ping_of(5);
    (lone, [first, second])
}

#[test]
fn answered_second_ping_needs_no_relay() {
    let (mut lone, [_, second]) = pinged_twice();
    lone.script(5, 5, GossipMessage::Ack { seq: second, from: id(5) });
    lone.run(0.9);
    assert!(lone.requests_for(5).is_empty());
    assert!(lone.happened(5, EventKind::Suspected).is_empty());
}

#[test]
fn ack_measures_round_trip_of_its_ping() {
    for (which, millis) in [(1, 9..=12), (0, 40..=80)] {
        let (mut lone, seqs) = pinged_twice();
        lone.script(10, 5, GossipMessage::Ack { seq: seqs[which], from: id(5) });
        lone.run(0.02);
        let measured = lone.protocol.round_trip(&id(5)).unwrap();
        assert!(millis.contains(&measured.as_millis()), "{which}: {measured:?}");
    }
}

#[test]
fn pauses_do_not_lengthen_the_round_trip() {
    let mut lone = Lone::settled(4, Options::lan());
    lone.nacks(1..=3);
    let before = lone.protocol.round_trip(&id(4));
    for seconds in [0.05, 0.2, 0.3, 1.8, 0.25] {
        lone.silence(4);
        lone.clear_log();
        lone.run_to_ping_of(4);
        lone.run(seconds - 0.04);
        lone.receive(1, GossipMessage::PingReq { seq: 1, from: id(1), target: id(4) });
        lone.run(0.04);
        // The member wakes, and answers all pings that have waited.
        for (_, seq) in lone.pings_of(4) {
            lone.receive(4, GossipMessage::Ack { seq, from: id(4) });
        }
        lone.answers([4], 1);
        lone.run(10.0);
        let after = lone.protocol.round_trip(&id(4));
        assert!(after < before.map(|before| 2 * before), "{after:?} after {seconds} s");
    }
}

#[test]
fn slow_link_is_learned_from_its_second_ack() {
    let mut lone = Lone::settled(4, Options::lan());
    lone.answers([4], 150);
    let mut needs_relays = || {
        lone.clear_log();
        lone.run_to_ping_of(4);
        lone.run(0.5);
        !lone.requests_for(4).is_empty()
    };
    assert_eq!([(); 4].map(|()| needs_relays()), [true, true, false, false]);
}

#[test]
fn ack_with_unsent_seq_is_ignored() {
    // These are the `seq`s of the second ping, of the third, and of the ping by stream.
    for ahead in [1, 2, 7] {
        let mut lone = Lone::settled(4, Options::default());
        lone.gossip(1, vec![alive(5)]);
        let (_, seq) = lone.run_to_ping_of(5);
        lone.script(5, 5, GossipMessage::Ack { seq: seq + ahead, from: id(5) });
        lone.run(0.9);
        assert!(!lone.requests_for(5).is_empty(), "the probe must go on");
        assert_eq!(lone.protocol.round_trip(&id(5)), None);
    }
}

#[test]
fn stream_ack_ends_probe_without_round_trip() {
    let mut lone = Lone::settled(4, Options::default());
    lone.gossip(1, vec![alive(5)]);
    let (_, seq) = lone.run_to_ping_of(5);
    lone.run(0.15);
    lone.script(5, 5, GossipMessage::Ack { seq: seq + 7, from: id(5) });
    lone.run(0.7);
    assert!(lone.happened(5, EventKind::Suspected).is_empty());
    assert_eq!(lone.protocol.round_trip(&id(5)), None);
}

#[test]
fn stream_ack_counts_after_seven_pings() {
    let mut lone = Lone::settled(6, Options::default());
    lose_one_ping(&mut lone);
    let before = lone.protocol.round_trip(&id(5));
    lone.silence(5);
    lone.run_until(|lone| lone.pings_of(5).len() == 7);
    let (_, first) = lone.pings_of(5)[0];
    assert_eq!(lone.pings_of(5)[6].1, first + 6, "all seven pings must belong to one probe");
    lone.receive(5, GossipMessage::Ack { seq: first + 7, from: id(5) });
    lone.answers([5], 1);
    lone.run(0.5);
    assert!(lone.happened(5, EventKind::Suspected).is_empty());
    assert_eq!(lone.protocol.round_trip(&id(5)), before);
}

#[test]
fn measured_path_times_out_early() {
    let mut lone = Lone::settled(4, Options::default());
    lone.silence(3);
    let (first, _) = lone.run_to_ping_of(3);
    lone.run(0.5);
    let asked = Duration::from_micros(lone.requests_for(3)[0].0 - first);
    assert!(asked < Duration::from_millis(150), "{asked:?}");
}

/// Returns the `seq`s of the pings to node 1 and the names of the timers scheduled for it.
fn pings_and_timers(actions: &[GossipAction]) -> (Vec<u64>, BTreeSet<&str>) {
    let (mut seqs, mut timers) = (Vec::new(), BTreeSet::new());
    for action in actions {
        match action {
            GossipAction::Send { to, message: GossipMessage::Ping { seq, .. } } => {
                assert_eq!(*to, addr(1));
                seqs.push(*seq);
            }
            GossipAction::ScheduleTimer { name, .. } => {
                timers.extend(name.strip_suffix("_node-000001"));
            }
            _ => {}
        }
    }
    (seqs, timers)
}

#[test]
fn named_timer_repeats_ping() {
    let clock = ManualClock::new();
    let options = Options { timers: Timers::Named, ..Options::default() };
    let builder = GossipProtocol::builder(id(0), addr(0)).options(options);
    let mut protocol = builder.clock(clock.clone()).build().unwrap();
    protocol.handle_message(addr(1), GossipMessage::Gossip { updates: vec![alive(1)] });
    let first = protocol.tick();
    let (seqs, timers) = pings_and_timers(&first);
    assert_eq!(timers, BTreeSet::from(["probe_timeout"]), "an unknown path needs one timer");
    clock.advance(Duration::from_millis(1));
    protocol.handle_message(addr(1), GossipMessage::Ack { seq: seqs[0], from: id(1) });
    let second = protocol.tick();
    let (seqs, timers) = pings_and_timers(&second);
    assert_eq!(timers, BTreeSet::from(["probe_timeout", "ping_again"]));
    let again = protocol.handle_timer("ping_again_node-000001");
    assert_eq!(pings_and_timers(&again).0, [seqs[0] + 1], "the second ping must have the next seq");
    protocol.handle_message(addr(1), GossipMessage::Ack { seq: seqs[0] + 1, from: id(1) });
    assert!(protocol.handle_timer("ping_again_node-000001").is_empty());
    assert!(protocol.handle_timer("probe_timeout_node-000001").is_empty());
}

#[test]
fn late_call_fires_all_due_timers() {
    let clock = ManualClock::new();
    let builder = GossipProtocol::builder(id(0), addr(0)).clock(clock.clone());
    let mut protocol = builder.build().unwrap();
    let updates = (1..=5).map(alive).collect();
    protocol.handle_message(addr(1), GossipMessage::Gossip { updates });
    // Answers make the ping timeouts short, so that each ping is repeated.
    for answers in (0..100).map(|call| call < 50) {
        clock.advance(Duration::from_secs(2));
        let actions = protocol.handle_timeout(clock.now());
        assert!(protocol.next_timeout().unwrap() > clock.now());
        for action in actions {
            if let GossipAction::Send { to, message: GossipMessage::Ping { seq, .. } } = action
                && answers
            {
                let from = (1..=5).map(id).find(|member| {
                    protocol.member(member).is_some_and(|member| member.address == to)
                });
                protocol.handle_message(to, GossipMessage::Ack { seq, from: from.unwrap() });
            }
        }
    }
    assert!(protocol.stats().probes_failed > 0);
}

#[test]
fn ack_to_resent_ping_measures_no_round_trip() {
    for (next, measures) in [(false, false), (true, true)] {
        let mut lone = Lone::settled(4, Options::default());
        lone.gossip(1, vec![alive(5)]);
        let (_, mut seq) = lone.run_to_ping_of(5);
        lone.run(0.005);
        // A report that the member is suspect makes this node probe it at once.
        let updates = vec![claim(5, MemberState::Suspect)];
        lone.receive(1, GossipMessage::Delta { updates, wanted: vec![] });
        assert_eq!(lone.pings_of(5)[1].1, seq);
        if next {
            seq = lone.run_to_ping_of(5).1;
        }
        lone.script(5, 5, GossipMessage::Ack { seq, from: id(5) });
        lone.run(0.01);
        assert_eq!(lone.protocol.round_trip(&id(5)).is_some(), measures, "next: {next}");
    }
}

#[test]
fn stats_count_probes_and_failures() {
    let mut lone = Lone::settled(4, Options::default());
    let before = *lone.protocol.stats();
    lone.run(20.0);
    let pings: usize = (1..=4).map(|member| lone.pings_of(member).len()).sum();
    let after = *lone.protocol.stats();
    assert_eq!((after.probes - before.probes, after.probes_failed), (pings as u64, 0));
    lone.silence(3);
    lone.run_until(|lone| lone.state(3) == Some(MemberState::Suspect));
    assert_eq!(lone.protocol.stats().probes_failed, 1);
}

/// Returns the kinds of messages in the datagram of a ping after these messages, and an event if
/// `event`, arrived.
fn along_with_a_ping(received: [GossipMessage; 2], event: bool) -> Vec<&'static str> {
    let mechanisms = Mechanisms { gossip_rounds: false, verify: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(8, with(mechanisms));
    received.into_iter().for_each(|message| lone.receive(1, message));
    if event {
        receive_events(&mut lone, 1, vec![events::event(1, 0)]);
    }
    lone.clear_log();
    lone.run_until(|lone| !lone.sent.is_empty());
    let kind = |message: &GossipMessage| match message {
        GossipMessage::Ping { .. } => "ping",
        GossipMessage::Gossip { .. } => "gossip",
        GossipMessage::Evidence { .. } => "evidence",
        GossipMessage::Notices { .. } => "notices",
        _ => "other",
    };
    lone.sent.iter().map(|(_, _, message)| kind(message)).collect()
}

#[test]
fn ping_carries_two_messages_events_before_accusers() {
    let accused = || accusation(8, &[1, 2]);
    assert_eq!(along_with_a_ping(accused(), false), ["ping", "gossip", "evidence"]);
    assert_eq!(
        along_with_a_ping(accused(), true),
        ["ping", "notices"],
        "an accusation needs its gossip"
    );
    let newcomer = GossipMessage::Gossip { updates: vec![alive(9)] };
    let nothing = GossipMessage::Gossip { updates: vec![] };
    assert_eq!(along_with_a_ping([newcomer, nothing], true), ["ping", "gossip", "notices"]);
}

#[test]
fn fanout_of_one_sends_one_message_per_period() {
    let mut options = Options::default();
    options.gossip.base.fanout = 1;
    let mut lone = Lone::settled(4, options);
    lone.gossip(1, vec![alive(9)]);
    lone.answers([9], 1);
    lone.run(20.0);
    for member in 1..=4 {
        for (at, _) in lone.pings_of(member) {
            assert_eq!(lone.sent.iter().filter(|sent| sent.0 == at).count(), 1, "at {at}");
        }
    }
}

/// Returns the local health score after this many failed probes of a member. Its three relays stay
/// silent.
fn health_after(failed_probes: u64, local_health: bool) -> u8 {
    let mut lone = Lone::settled(6, with(Mechanisms { local_health, ..Mechanisms::all() }));
    lone.silence(6);
    lone.run_until(|lone| lone.protocol.stats().probes_failed == failed_probes);
    lone.protocol.local_health()
}

#[test]
fn repeated_probes_do_not_worsen_local_health() {
    assert_eq!(health_after(1, true), 3, "each silent relay counts once");
    assert!(health_after(2, true) <= 3, "{}", health_after(2, true));
    assert_eq!(health_after(1, false), 0);
}

#[test]
fn nack_timeout_allows_for_slow_paths() {
    let mut lone = Lone::knowing(6, Options::default());
    lone.answers(1..=6, 100);
    lone.run(30.0);
    lone.silence(6);
    lone.clear_log();
    lone.run_until(|lone| lone.requests_for(6).len() == 3);
    let requests = lone.sent.iter().filter_map(|(_, to, message)| match message {
        GossipMessage::PingReq { seq, .. } => Some((*to, *seq)),
        _ => None,
    });
    for (relay, seq) in requests.collect::<Vec<_>>() {
        // The relays sent the nacks after 200 ms. Half a round trip before and after that adds 100
        // ms.
        lone.script(300, relay, GossipMessage::Nack { seq, from: id(relay) });
    }
    lone.run_until(|lone| lone.state(6) == Some(MemberState::Suspect));
    assert_eq!(lone.protocol.local_health(), 0, "all three nacks arrived in time");
}
