//! A node probes a suspect again before it gossips the suspicion. A short stall is not gossiped, a
//! crash is. An isolated node declares no deaths.

use std::time::Duration;

use std::collections::BTreeSet;

use crate::support::lone::{Lone, accusation};
use crate::support::{Cluster, Sent, addr, id, sized, with};
use swim_core::{EventKind, GossipMessage, Mechanisms, MemberState, Options, Reason};

/// Creates a settled cluster and starts to record its messages.
fn watched(seed: u64, n: usize, mechanisms: Mechanisms) -> Cluster {
    let mut cluster = Cluster::converged(seed, n, with(mechanisms));
    cluster.run(20.0);
    cluster.record();
    cluster
}

fn accusations(cluster: &Cluster) -> Vec<&Sent> {
    cluster.sent().iter().filter(|sent| sent.accuses()).collect()
}

fn suspicions(cluster: &Cluster) -> u64 {
    cluster.running().iter().map(|&node| cluster.node(node).stats().suspicions).sum()
}

fn incarnations(cluster: &Cluster) -> Vec<u64> {
    let own = |&node: &usize| cluster.node(node).local_member().incarnation;
    cluster.running().iter().map(own).collect()
}

/// Freezes ten nodes for 0.7 s each, one after another.
fn stalls(seed: u64, mechanisms: Mechanisms) -> Cluster {
    let mut cluster = watched(seed, 16, mechanisms);
    for node in 1..11 {
        cluster.freeze(node, 0.7);
        cluster.run(6.0);
    }
    cluster
}

#[test]
fn short_stall_is_not_gossiped() {
    for seed in 0..3 {
        let before = incarnations(&watched(seed, 16, Mechanisms::all()));
        let cluster = stalls(seed, Mechanisms::all());
        assert!(suspicions(&cluster) > 0, "seed {seed}: the stalls must cause local suspicions");
        let sent = accusations(&cluster);
        assert!(sent.is_empty(), "seed {seed}: {sent:?}");
        assert_eq!(incarnations(&cluster), before, "seed {seed}");
        assert!(cluster.agree(16), "seed {seed}");
    }
    let unverified = stalls(0, Mechanisms { quiet: false, ..Mechanisms::all() });
    assert!(!accusations(&unverified).is_empty());
}

/// Returns four times of a crash in seconds: first suspicion, first gossip of it, first message of
/// it to the subject, first declaration of death.
fn crash(seed: u64, mechanisms: Mechanisms) -> [f64; 4] {
    let mut cluster = watched(seed, 16, mechanisms);
    cluster.crash(5);
    cluster.run_until(60, |cluster| cluster.all_hold(5, MemberState::Dead));
    assert!(cluster.all_hold(5, MemberState::Dead), "seed {seed}");
    let first = |kind| cluster.events_about(5, kind)[0].0;
    let accuses = |sent: &&Sent| sent.about(5) == Some(MemberState::Suspect);
    let accused: Vec<_> = cluster.sent().iter().filter(accuses).collect();
    let subject = accused.iter().find(|sent| sent.to == addr(5)).unwrap();
    let times = [first(EventKind::Suspected), accused[0].at, subject.at, first(EventKind::Died)];
    times.map(|at| at as f64 / 1e6)
}

#[test]
fn crash_is_gossiped_after_second_probe() {
    for seed in 0..5 {
        let [suspected, gossiped, subject, died] = crash(seed, Mechanisms::all());
        assert!(
            gossiped - suspected > 0.3,
            "seed {seed}: gossiped after {} s",
            gossiped - suspected
        );
        assert!(
            subject - gossiped < 0.5,
            "seed {seed}: the subject must be among the first recipients"
        );
        assert!(died - subject > 0.3, "seed {seed}: {} s to refute", died - subject);
    }
    let [suspected, gossiped, ..] = crash(0, Mechanisms { quiet: false, ..Mechanisms::all() });
    assert!(gossiped - suspected < 0.1, "{} s", gossiped - suspected);
}

#[test]
fn first_accuser_has_probed_twice() {
    let mut cluster = watched(6, 16, Mechanisms::all());
    cluster.crash(5);
    let crashed = cluster.clock.micros();
    cluster.run_until(60, |cluster| cluster.all_hold(5, MemberState::Dead));
    let first = *accusations(&cluster).first().unwrap();
    let asked = cluster.sent().iter().filter(|sent| {
        sent.from == first.from
            && (crashed..first.at).contains(&sent.at)
            && matches!(&sent.message, GossipMessage::PingReq { target, .. } if *target == id(5))
    });
    let probes: BTreeSet<_> = asked
        .map(|sent| match sent.message {
            GossipMessage::PingReq { seq, .. } => seq,
            _ => unreachable!("only requests were kept"),
        })
        .collect();
    assert_eq!(probes.len(), 2, "the relay requests must belong to two probes: {probes:?}");
}

/// Delays all packets of a node for 16 seconds while its timers run. Returns the deaths that it
/// declared and the accusations that it sent.
fn held(seed: u64, mechanisms: Mechanisms) -> (usize, usize) {
    let mut cluster = watched(seed, 16, mechanisms);
    cluster.hold(3, 16.0);
    cluster.run(60.0);
    let by_held = |(_, at, event): &&(u64, usize, swim_core::MemberEvent)| {
        *at == 3 && event.kind == EventKind::Died
    };
    let died = cluster.events.iter().filter(by_held).count();
    let accusations_sent =
        accusations(&cluster).into_iter().filter(|sent| sent.from == addr(3)).count();
    assert!(cluster.agree(16), "seed {seed}: the views must agree again");
    (died, accusations_sent)
}

#[test]
fn delayed_node_accuses_no_member() {
    for seed in 0..sized(1, 5) {
        assert_eq!(held(seed, Mechanisms::all()), (0, 0), "seed {seed}");
    }
    let (died, _) = held(0, Mechanisms { deaf_guard: false, ..Mechanisms::all() });
    assert!(died > 0, "without the guard it declares deaths");
    let (_, accusations_sent) = held(0, Mechanisms { nack: false, ..Mechanisms::all() });
    assert!(accusations_sent > 0, "without nacks it cannot detect its own isolation");
}

/// Node 0 with six settled members. Its first probe of member 6 has just failed although the relays
/// sent nacks. The second value is the `seq` of that probe.
fn suspecting(options: Options) -> (Lone, u64) {
    suspecting_last_of(6, options)
}

fn suspecting_last_of(others: usize, options: Options) -> (Lone, u64) {
    let mut lone = Lone::settled(others, options);
    lone.nacks(1..others);
    lone.silence(others);
    let (_, seq) = lone.run_to_ping_of(others);
    lone.run_until(|lone| lone.state(others) == Some(MemberState::Suspect));
    (lone, seq)
}

#[test]
fn late_ack_ends_local_suspicion() {
    let (mut lone, seq) = suspecting(Options::default());
    lone.receive(6, GossipMessage::Ack { seq, from: id(6) });
    assert_eq!(lone.state(6), Some(MemberState::Alive));
    assert_eq!(lone.events.last().unwrap().1.reason, Reason::FirstHand);
    let pings = lone.pings_of(6).len();
    lone.answers([6], 1);
    lone.run(0.5);
    assert_eq!(lone.pings_of(6).len(), pings, "an ack makes the second probe unnecessary");
    lone.run(10.0);
    assert!(lone.gossip_about(6, MemberState::Suspect).is_empty());
}

#[test]
fn late_ack_counts_after_second_probe() {
    let (mut lone, seq) = suspecting(Options::default());
    lone.run_until(|lone| !lone.gossip_about(6, MemberState::Suspect).is_empty());
    lone.receive(6, GossipMessage::Ack { seq, from: id(6) });
    assert_eq!(lone.state(6), Some(MemberState::Alive));
}

#[test]
fn second_probe_accepts_early_stream_ack() {
    let (mut lone, _) = suspecting(Options::default());
    lone.streamed.clear();
    lone.run_to_ping_of(6);
    let (_, to, ping) = lone.streamed[0].clone();
    let GossipMessage::Ping { seq, .. } = ping else { panic!("{ping:?}") };
    assert_eq!(to, 6);
    lone.receive(6, GossipMessage::Ack { seq, from: id(6) });
    assert_eq!(lone.state(6), Some(MemberState::Alive));
}

/// Returns how often a suspect receives its own suspicion in answer to a ping.
fn accusations_in_answer(lone: &mut Lone, last: usize) -> usize {
    lone.clear_log();
    lone.receive(last, GossipMessage::Ping { seq: 1, from: id(last) });
    lone.gossip_about(last, MemberState::Suspect).len()
}

#[test]
fn suspect_receives_gossiped_suspicion_with_ack() {
    let (mut lone, _) = suspecting(Options::default());
    assert_eq!(accusations_in_answer(&mut lone, 6), 0, "a local suspicion is not sent");
    lone.run_until(|lone| !lone.gossip_about(6, MemberState::Suspect).is_empty());
    assert_eq!(accusations_in_answer(&mut lone, 6), 1);
    // With three nodes there is no second probe, because isolation cannot be detected.
    let (mut lone, _) = suspecting_last_of(2, Options::default());
    assert_eq!(accusations_in_answer(&mut lone, 2), 1);
}

#[test]
fn unrelated_ack_does_not_end_suspicion() {
    for (ahead, from) in [(8, 6), (0, 5)] {
        let (mut lone, seq) = suspecting(Options::default());
        lone.receive(from, GossipMessage::Ack { seq: seq + ahead, from: id(from) });
        assert_eq!(lone.state(6), Some(MemberState::Suspect));
    }
    let (mut lone, seq) = suspecting(with(Mechanisms { first_hand: false, ..Mechanisms::all() }));
    lone.receive(6, GossipMessage::Ack { seq, from: id(6) });
    assert_eq!(lone.state(6), Some(MemberState::Suspect), "first-hand evidence is switched off");
}

/// Returns the accusers of member 6 that node 0 names in its gossip.
fn accusers_sent(lone: &Lone) -> BTreeSet<String> {
    let evidence = lone.sent.iter().filter_map(|(_, _, message)| match message {
        GossipMessage::Evidence { accusations, .. } => Some(accusations),
        _ => None,
    });
    evidence.flatten().map(|accusation| accusation.accuser.0.clone()).collect()
}

#[test]
fn relays_that_send_nacks_become_accusers() {
    let mut lone = Lone::settled(4, Options::default());
    lone.nacks([1, 2]);
    lone.silence(4);
    lone.run_to_ping_of(4);
    lone.run(6.0);
    assert!(!lone.gossip_about(4, MemberState::Suspect).is_empty());
    let accusers = [0, 1, 2].map(|node| id(node).0);
    assert_eq!(accusers_sent(&lone), BTreeSet::from(accusers), "relay 3 sent no nack");
}

#[test]
fn suspect_is_first_to_receive_suspicion() {
    let first_recipient = |mechanisms, seed| {
        let (mut lone, _) = suspecting(Options { seed: Some(seed), ..with(mechanisms) });
        lone.run_until(|lone| !lone.gossip_about(6, MemberState::Suspect).is_empty());
        lone.gossip_about(6, MemberState::Suspect)[0].1
    };
    assert!((0..8).all(|seed| first_recipient(Mechanisms::all(), seed) == 6));
    let by_chance = Mechanisms { buddy: false, ..Mechanisms::all() };
    assert!(!(0..8).all(|seed| first_recipient(by_chance, seed) == 6));
}

#[test]
fn suspect_has_time_to_refute_slow_probe() {
    // Each probe takes more than half of the minimum suspicion time.
    let slow = Mechanisms { learned_timeout: false, ..Mechanisms::all() };
    let (mut lone, _) = suspecting(with(slow));
    lone.run(20.0);
    let gossiped = lone.gossip_about(6, MemberState::Suspect)[0].0;
    let died = lone.happened(6, EventKind::Died)[0];
    assert!(died - gossiped > 300_000, "{} us", died - gossiped);
}

#[test]
fn local_suspicion_never_becomes_death() {
    let (mut lone, _) = suspecting(Options::default());
    // Without nacks the second probe is inconclusive.
    lone.nacks([]);
    lone.receive_pings(1, 30);
    lone.run(30.0);
    assert!(lone.gossip_about(6, MemberState::Suspect).is_empty());
    assert_eq!(lone.state(6), Some(MemberState::Suspect));
}

#[test]
fn missing_nacks_prevent_accusation() {
    let declared_dead = |mechanisms| {
        let mut lone = Lone::settled(6, with(mechanisms));
        lone.silence(6);
        lone.receive_pings(1, 90);
        lone.run(90.0);
        assert_ne!(lone.state(6), Some(MemberState::Alive));
        let accused = !lone.gossip_about(6, MemberState::Suspect).is_empty();
        assert_eq!(accused, lone.state(6) == Some(MemberState::Dead));
        accused
    };
    assert!(!declared_dead(Mechanisms::all()));
    assert!(declared_dead(Mechanisms { nack: false, ..Mechanisms::all() }));
}

/// Four members accuse a fifth, which node 0 has not probed since. Returns when node 0 pings it and
/// when it declares it dead, in seconds from now.
fn accused_by_others(mechanisms: Mechanisms, answers: bool) -> (Option<f64>, Option<f64>) {
    let mut lone = Lone::settled_by(30, with(mechanisms), |it| it.tolerate_pause(Duration::ZERO));
    lone.nacks(1..=29);
    if !answers {
        lone.silence(30);
    }
    let start = lone.clock.micros();
    for message in accusation(30, &[1, 2, 3, 4]) {
        lone.receive(1, message);
    }
    lone.run(8.0);
    let seconds = |at: &u64| (at - start) as f64 / 1e6;
    let pinged = lone.pings_of(30).first().map(|(at, _)| seconds(at));
    (pinged, lone.happened(30, EventKind::Died).first().map(seconds))
}

#[test]
fn node_declares_death_after_own_probe() {
    let (pinged, died) = accused_by_others(Mechanisms::all(), false);
    assert!(pinged.unwrap() + 0.2 < died.unwrap(), "{pinged:?} {died:?}");
    let (pinged, died) = accused_by_others(Mechanisms::all(), true);
    assert!(pinged.is_some() && died.is_none(), "the answer must count: {pinged:?} {died:?}");
    let trusting =
        Mechanisms { quiet: false, verify: false, first_hand: false, ..Mechanisms::all() };
    assert!(accused_by_others(trusting, true).1.is_some());
}

#[test]
fn gossiped_suspicion_lasts_its_whole_minimum() {
    // This is the minimum suspicion time among 31 members.
    let least = 2.5 * 31f64.log10() / 2.0;
    for quiet in [true, false] {
        let (_, died) = accused_by_others(Mechanisms { quiet, ..Mechanisms::all() }, false);
        assert!((least..least + 1.0).contains(&died.unwrap()), "{died:?} of {least}");
    }
}

#[test]
fn suspicion_timers_pause_during_isolation() {
    let died = |mechanisms| {
        let mut options = with(mechanisms);
        options.gossip.base.suspicion_multiplier = 20;
        let (mut lone, _) = suspecting(options);
        lone.run_until(|lone| !lone.gossip_about(6, MemberState::Suspect).is_empty());
        (1..=5).for_each(|member| lone.silence(member));
        lone.run(60.0);
        !lone.happened(6, EventKind::Died).is_empty()
    };
    assert!(!died(Mechanisms::all()));
    assert!(died(Mechanisms { deaf_guard: false, ..Mechanisms::all() }));
}
