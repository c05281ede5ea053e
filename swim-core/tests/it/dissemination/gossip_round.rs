//! Gossip rounds: how often updates are sent, how fast they spread, and how members that missed one
//! are repaired.

use std::collections::{BTreeMap, BTreeSet};

use crate::support::lone::{Lone, accusation, alive, claim};
use crate::support::{Cluster, addr, gossiping_all, id};
use swim_core::{AdvancedGossipConfig, EventKind, GossipMessage, Mechanisms, MemberState, Options};

/// Returns options without periodic anti-entropy.
fn with(mechanisms: Mechanisms) -> Options {
    Options { mechanisms: Mechanisms { anti_entropy: false, ..mechanisms }, ..Options::default() }
}

const UNREACHED: std::ops::Range<usize> = 24..32;

/// Creates a cluster of this size in which all views agree.
fn settled(seed: u64, n: usize, mechanisms: Mechanisms) -> Cluster {
    let mut cluster = Cluster::new(seed, with(mechanisms));
    (0..n).for_each(|node| cluster.start(node));
    (1..n).for_each(|node| cluster.join(node, 0));
    for _ in 0..20 {
        cluster.run(1.0);
        if !cluster.agree(n) {
            (0..n).for_each(|node| cluster.act(node, |protocol| protocol.anti_entropy_sync()));
        }
    }
    assert!(cluster.agree(n));
    cluster.run(20.0);
    cluster
}

/// Creates a settled cluster in which eight of 32 nodes receive no gossip about one member.
fn censored(seed: u64, about: usize, mechanisms: Mechanisms) -> Cluster {
    let mut cluster = settled(seed, 32, mechanisms);
    let unreached: Vec<_> = UNREACHED.map(addr).collect();
    cluster.censor(move |_, to, message| match message {
        GossipMessage::Gossip { updates } => {
            unreached.contains(&to) && updates.iter().any(|update| update.id == id(about))
        }
        _ => false,
    });
    cluster
}

/// Returns how many of the unreached nodes know a change of metadata after 15 seconds.
fn know_the_metadata(seed: u64, mechanisms: Mechanisms) -> usize {
    let mut cluster = censored(seed, 3, mechanisms);
    cluster.act(3, |protocol| protocol.update_metadata("role".into(), "db".into()));
    cluster.run(15.0);
    let knows = |&node: &usize| {
        let metadata = cluster.node(node).get_metadata(&id(3)).unwrap();
        metadata.contains_key("role")
    };
    UNREACHED.filter(knows).count()
}

#[test]
fn checks_repair_missed_metadata_within_seconds() {
    let known: usize = (0..3).map(|seed| know_the_metadata(seed, Mechanisms::all())).sum();
    assert!(known > 3 * UNREACHED.len() / 2, "{known} of {}", 3 * UNREACHED.len());
    assert_eq!(know_the_metadata(0, Mechanisms { checks: false, ..Mechanisms::all() }), 0);
}

/// Returns the mean delay in seconds until the unreached nodes learn of a death, counted from when
/// all others know.
fn learn_of_a_death(seed: u64, mechanisms: Mechanisms) -> f64 {
    let mut cluster = censored(seed, 3, mechanisms);
    cluster.crash(3);
    let knows = |cluster: &Cluster, node| cluster.state(node, 3) == Some(MemberState::Dead);
    let others: Vec<_> =
        cluster.running().into_iter().filter(|at| !UNREACHED.contains(at)).collect();
    cluster.run_until(60, |cluster| others.iter().all(|&node| knows(cluster, node)));
    let start = cluster.clock.micros();
    cluster.run_until(120, |cluster| UNREACHED.clone().all(|node| knows(cluster, node)));
    assert!(UNREACHED.clone().all(|node| knows(&cluster, node)));
    let died = cluster.events_about(3, EventKind::Died).into_iter();
    let late = died.filter(|(_, node)| UNREACHED.contains(node));
    let waits = late.map(|(at, _)| at.saturating_sub(start) as f64 / 1e6);
    waits.sum::<f64>() / UNREACHED.len() as f64
}

#[test]
fn checks_repair_missed_death_within_seconds() {
    let mean =
        |mechanisms| (0..3).map(|seed| learn_of_a_death(seed, mechanisms)).sum::<f64>() / 3.0;
    let checked = mean(Mechanisms::all());
    let unchecked = mean(Mechanisms { checks: false, ..Mechanisms::all() });
    assert!(checked < 10.0, "{checked} s");
    assert!(unchecked > 1.5 * checked, "{unchecked} s without checks, {checked} s with them");
}

#[test]
fn two_pings_after_update_carry_view_hash() {
    let hashes = |mechanisms| {
        let mut lone = Lone::settled(4, with(mechanisms));
        lone.answers([5], 1);
        lone.gossip(1, vec![alive(5)]);
        lone.run(12.0);
        let hash = |(_, _, message): &&(u64, usize, GossipMessage)| {
            matches!(message, GossipMessage::Digest { .. })
        };
        let to: BTreeSet<_> = lone.sent.iter().filter(hash).map(|&(at, to, _)| (at, to)).collect();
        let pings = (1..=5).flat_map(|node| {
            lone.pings_of(node).into_iter().map(move |(at, _)| (at, node)).collect::<Vec<_>>()
        });
        assert!(to.is_subset(&pings.collect()), "each hash must travel with a ping");
        to.len()
    };
    assert_eq!(hashes(Mechanisms::all()), 2);
    assert_eq!(hashes(Mechanisms { checks: false, ..Mechanisms::all() }), 0);
}

/// Returns how often each of 60 nodes sent one change of metadata.
fn sendings(mechanisms: Mechanisms) -> Vec<usize> {
    let mut cluster = settled(3, 60, mechanisms);
    cluster.record();
    cluster.act(7, |protocol| protocol.update_metadata("role".into(), "db".into()));
    cluster.run(10.0);
    let mut by_sender = BTreeMap::new();
    for sent in cluster.sent().iter().filter(|sent| sent.about(7).is_some()) {
        *by_sender.entry(sent.from).or_insert(0) += 1;
    }
    assert_eq!(by_sender.len(), 60, "every node must receive the update and send it on");
    by_sender.into_values().collect()
}

#[test]
fn feedback_lowers_number_of_transmissions() {
    let all = sendings(Mechanisms::all());
    let without = sendings(Mechanisms { feedback: false, ..Mechanisms::all() });
    // retransmit_mult * ceil(log10(n + 1))
    assert_eq!(without.iter().max(), Some(&8));
    assert!(all.iter().all(|&sent| sent <= 8), "{all:?}");
    let (all, without): (usize, usize) = (all.iter().sum(), without.iter().sum());
    assert!(all * 10 < without * 8, "{all} transmissions, {without} without feedback");
}

#[test]
fn queue_keeps_bound_when_update_is_requeued() {
    let gossip = AdvancedGossipConfig { broadcast_queue_size: 5, ..Default::default() };
    let mut lone = Lone::settled(9, Options { gossip, ..Options::default() });
    for message in accusation(1, &[2]) {
        lone.receive(2, message);
    }
    // Node 3 may have originated the bare suspicion. The other updates take its place in the queue.
    let mut updates = vec![claim(1, MemberState::Suspect)];
    updates.extend((20..25).map(alive));
    lone.gossip(3, updates);
    assert_eq!(lone.protocol.queue_len(), 5);
    // The accusers show that node 3 only forwarded the suspicion, so its transmissions continue.
    let [_, companion] = accusation(1, &[2]);
    lone.receive(3, companion);
    assert_eq!(lone.protocol.queue_len(), 5);
}

/// Returns the milliseconds until an update goes out in a gossip round, when the round before
/// carried `waiting` other updates.
fn wait_for_a_round(waiting: usize) -> u64 {
    let options = Options { gossip_interval: 2_000, ..gossiping_all() };
    let mut lone = Lone::settled(9, options);
    (1..=9).for_each(|node| lone.silence(node));
    lone.gossip(1, (20..20 + waiting).map(alive).collect());
    lone.run_until(|lone| !lone.gossip_about(20, MemberState::Alive).is_empty());
    let start = lone.clock.micros();
    lone.gossip(1, vec![alive(50)]);
    let round = |lone: &Lone| {
        let pinged = |at, node| lone.pings_of(node).iter().any(|&(ping, _)| ping == at);
        let gossiped = lone.gossip_about(50, MemberState::Alive);
        gossiped.into_iter().find(|&(at, to)| !pinged(at, to))
    };
    lone.run_until(|lone| round(lone).is_some());
    (round(&lone).unwrap().0 - start) / 1_000
}

#[test]
fn short_queue_sends_fresh_update_early() {
    let (few, many) = (wait_for_a_round(1), wait_for_a_round(20));
    assert!(few <= 250, "a tenth of the interval: {few} ms");
    assert!(many > 1_000, "{many} ms");
}

#[test]
fn long_queue_fills_several_datagrams_per_round() {
    let updates_received = |waiting: usize| {
        let mut lone = Lone::knowing(3, gossiping_all());
        lone.gossip(1, (10..10 + waiting).map(alive).collect());
        lone.run(0.1);
        let mut by_target = BTreeMap::new();
        for (_, to, message) in &lone.sent {
            if let GossipMessage::Gossip { updates } = message {
                *by_target.entry(to).or_insert(0) += updates.len();
            }
        }
        by_target.into_values().max().unwrap()
    };
    let (usual, much) = (updates_received(60), updates_received(400));
    assert!(usual > 10 && much > 3 * usual, "{usual} of 60, {much} of 400");
}

#[test]
fn round_sends_a_member_no_refutation_twice() {
    let mut lone = Lone::knowing(3, gossiping_all());
    lone.gossip(1, (10..410).map(alive).collect());
    lone.gossip(1, vec![claim(0, MemberState::Suspect)]);
    lone.clear_log();
    lone.run(0.1);
    let receivers = lone.gossip_about(0, MemberState::Alive);
    let distinct = BTreeSet::from_iter(&receivers);
    assert!(receivers.len() >= 3 && distinct.len() == receivers.len(), "{receivers:?}");
}

fn delta(nodes: impl Iterator<Item = usize>) -> GossipMessage {
    let updates = nodes.map(|node| claim(node, MemberState::Dead)).collect();
    GossipMessage::Delta { updates, wanted: vec![] }
}

fn pinged(lone: &Lone) -> Vec<usize> {
    let ping = |(_, to, message): &(u64, usize, GossipMessage)| {
        matches!(message, GossipMessage::Ping { .. }).then_some(*to)
    };
    lone.sent.iter().filter_map(ping).collect()
}

#[test]
fn reported_deaths_are_probed_four_per_period() {
    let mut soon = 0;
    for seed in 0..6 {
        let mut lone = Lone::settled(40, Options { seed: Some(seed), ..Options::default() });
        lone.receive(1, delta(3..9));
        lone.run(0.001);
        assert_eq!(pinged(&lone), [3, 4, 5, 6], "seed {seed}");
        let accepted = (3..9).any(|node| lone.state(node) != Some(MemberState::Alive));
        assert!(!accepted, "seed {seed}");
        lone.run(3.5);
        // The round-robin order may have reached them earlier.
        soon += pinged(&lone)[4..].iter().filter(|node| [7, 8].contains(node)).count();
        lone.clear_log();
        lone.receive(1, delta(10..12));
        lone.run(0.001);
        assert_eq!(pinged(&lone), [10, 11], "seed {seed}: the next period has new quota");
    }
    assert!(soon >= 6, "{soon} of 12");
}
