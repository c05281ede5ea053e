//! Piggybacked updates: how many fit in a datagram, how often they are sent, and how old they are.

use std::collections::{BTreeSet, HashMap};

use crate::support::lone::{Lone, accusation, alive};
use crate::support::{gossiping_all, id};
use swim_core::{GossipMessage, Mechanisms, MemberState, MemberUpdate, Options, wire_size};

/// Returns an update with so much metadata that two such updates, but not three, fit in a datagram.
fn large(node: usize) -> MemberUpdate {
    let metadata = HashMap::from([("k".into(), "x".repeat(450))]);
    MemberUpdate { metadata: Some(metadata), ..alive(node) }
}

/// Creates a node that has just received one small update and then this many large ones.
fn with_queued_updates(large_updates: usize) -> Lone {
    let mut lone = Lone::settled(20, Options::default());
    let mut updates = vec![alive(30)];
    updates.extend((31..31 + large_updates).map(large));
    lone.gossip(1, updates);
    lone
}

/// Returns the number of updates in each gossip message.
fn updates_sent(lone: &Lone) -> Vec<usize> {
    let update_count = |(_, _, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::Gossip { updates } => Some(updates.len()),
        _ => None,
    };
    lone.sent.iter().filter_map(update_count).collect()
}

/// Returns the members in the first datagram.
fn members_in_first_datagram(large_updates: usize) -> BTreeSet<usize> {
    let mut lone = with_queued_updates(large_updates);
    lone.run_until(|lone| !lone.sent.is_empty());
    let first = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Gossip { updates } => Some(updates.clone()),
        _ => None,
    });
    let updates = first.unwrap();
    (30..40).filter(|&node| updates.iter().any(|update| update.id == id(node))).collect()
}

#[test]
fn datagram_is_full_after_four_oversized_updates() {
    assert_eq!(members_in_first_datagram(2), BTreeSet::from([30, 31, 32]));
    assert_eq!(
        members_in_first_datagram(5),
        BTreeSet::from([30, 34, 35]),
        "the latest updates go first"
    );
    assert_eq!(members_in_first_datagram(6), BTreeSet::from([35, 36]));
}

#[test]
fn update_without_room_is_sent_later() {
    let mut lone = with_queued_updates(8);
    lone.run(5.0);
    for node in 30..39 {
        assert!(!lone.gossip_about(node, MemberState::Alive).is_empty(), "{node}");
    }
    assert_eq!(lone.protocol.stats().broadcasts_dropped, 0);
}

#[test]
fn another_accuser_is_gossiped_to_two_members() {
    let mechanisms = Mechanisms { verify: false, quiet: false, ..Mechanisms::all() };
    let mut options = Options { mechanisms, ..Options::default() };
    options.gossip.base.suspicion_multiplier = 60;
    let mut lone = Lone::settled(30, options);
    let transmissions = |lone: &mut Lone, accuser| {
        lone.clear_log();
        accusation(5, &[accuser]).into_iter().for_each(|message| lone.receive(accuser, message));
        lone.run(1.9);
        // The suspect itself receives its suspicion with each ping.
        lone.gossip_about(5, MemberState::Suspect).iter().filter(|(_, to)| *to != 5).count()
    };
    let first = transmissions(&mut lone, 1);
    assert!((7..=8).contains(&first), "{first}: a ping of the suspect may carry one");
    assert_eq!(transmissions(&mut lone, 2), 2);
    assert_eq!(transmissions(&mut lone, 2), 0, "a known accuser is not an update");
}

#[test]
fn update_ages_by_one_each_round() {
    let mut lone = Lone::settled(8, Options::default());
    lone.gossip(1, vec![alive(30)]);
    lone.receive(1, GossipMessage::Evidence { ages: vec![3], accusations: vec![] });
    lone.run(0.9);
    let pings: Vec<_> = (1..=30).flat_map(|node| lone.pings_of(node)).map(|(at, _)| at).collect();
    let ages = lone.sent.iter().filter(|(at, ..)| !pings.contains(at));
    let ages = ages.filter_map(|(_, _, message)| match message {
        GossipMessage::Evidence { ages, .. } => ages.first().copied(),
        _ => None,
    });
    let ages: Vec<_> = ages.collect();
    assert_eq!(ages[..7], [5, 5, 5, 6, 6, 6, 7], "a round has three recipients");
    assert_eq!((lone.protocol.stats().ages_known, lone.protocol.stats().ages_sum), (1, 4));
}

/// Returns an update that takes this many bytes.
fn sized(node: usize, bytes: usize) -> MemberUpdate {
    let beside = wire_size::record(0) + wire_size::text(id(node).0.len()) + 6;
    let of_len = |len| HashMap::from([("k".to_owned(), "x".repeat(len))]);
    let fits = |len: &usize| beside + wire_size::metadata(&of_len(*len)) <= bytes;
    let metadata = of_len((0..bytes).rev().find(fits).unwrap());
    assert_eq!(beside + wire_size::metadata(&metadata), bytes);
    MemberUpdate { metadata: Some(metadata), ..alive(node) }
}

#[test]
fn datagram_is_filled_to_last_byte() {
    let room = Options::default().datagram_budget - swim_core::ENVELOPE - wire_size::GOSSIP;
    for (spare, fit) in [(0, 2), (1, 1)] {
        let mut lone = Lone::settled(20, Options::default());
        lone.gossip(1, vec![sized(30, 600), sized(31, room - 600 + spare)]);
        lone.run_until(|lone| !lone.sent.is_empty());
        let GossipMessage::Gossip { updates } = &lone.sent[0].2 else { panic!("{:?}", lone.sent) };
        assert_eq!(updates.len(), fit);
    }
}

#[test]
fn first_sender_determines_age_of_update() {
    let mut lone = Lone::settled(8, Options::default());
    let ages_after = |lone: &mut Lone, age| {
        lone.gossip(1, vec![alive(30)]);
        lone.receive(1, GossipMessage::Evidence { ages: vec![age], accusations: vec![] });
        (lone.protocol.stats().ages_known, lone.protocol.stats().ages_sum)
    };
    assert_eq!(ages_after(&mut lone, 3), (1, 4));
    assert_eq!(ages_after(&mut lone, 9), (1, 4), "a known update must not count");
    lone.gossip(1, vec![alive(31)]);
    lone.run(0.3);
    lone.receive(1, GossipMessage::Evidence { ages: vec![3, 3], accusations: vec![] });
    assert_eq!(lone.protocol.stats().ages_known, 1, "evidence that comes too late must not count");
}

#[test]
fn ping_of_suspect_carries_its_suspicion_once() {
    let mechanisms = Mechanisms { verify: false, quiet: false, ..Mechanisms::all() };
    let mut options = Options { mechanisms, ..Options::default() };
    options.gossip.base.suspicion_multiplier = 60;
    options.gossip.retransmit_mult = 300;
    let mut lone = Lone::settled(8, options);
    accusation(5, &[1]).into_iter().for_each(|message| lone.receive(1, message));
    lone.gossip(1, (20..24).map(alive).collect());
    lone.answers(20..24, 1);
    let (at, _) = lone.run_to_ping_of(5);
    let beside = lone.sent.iter().find_map(|(sent, to, message)| match message {
        GossipMessage::Gossip { updates } if (*sent, *to) == (at, 5) => Some(updates),
        _ => None,
    });
    let members: Vec<_> = beside.unwrap().iter().map(|update| update.id.clone()).collect();
    let times = |node| members.iter().filter(|it| **it == id(node)).count();
    assert_eq!((&members[0], times(5)), (&id(5), 1));
    assert_eq!((20..24).map(times).collect::<Vec<_>>(), [1; 4], "{members:?}");
}

/// Returns how many of two updates of this total size travel with the next ping.
fn updates_with_ping(bytes: usize) -> usize {
    let mechanisms = Mechanisms { gossip_rounds: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(20, Options { mechanisms, ..Options::default() });
    lone.gossip(1, vec![sized(30, 600), sized(31, bytes - 600)]);
    lone.run_until(|lone| (1..=31).any(|node| !lone.pings_of(node).is_empty()));
    updates_sent(&lone).into_iter().sum()
}

#[test]
fn ping_with_updates_fills_datagram_to_last_byte() {
    let ping = wire_size::PROBE + wire_size::text(id(0).0.len());
    let room = Options::default().datagram_budget - swim_core::ENVELOPE - ping - wire_size::GOSSIP;
    assert_eq!([updates_with_ping(room), updates_with_ping(room + 1)], [2, 1]);
}

/// Returns how many of two updates of this total size travel with an ack that carries a network
/// coordinate.
fn updates_with_coordinate(bytes: usize) -> usize {
    let mut lone = Lone::settled(20, Options::default());
    let ping = |lone: &mut Lone| {
        lone.clear_log();
        lone.receive(3, GossipMessage::Ping { seq: 1, from: id(3) });
        lone.sent.iter().any(|(_, _, message)| matches!(message, GossipMessage::LocatedAck { .. }))
    };
    assert!((0..9).any(|_| ping(&mut lone)), "one ack in eight must carry a coordinate");
    (0..6).for_each(|_| assert!(!ping(&mut lone)));
    lone.gossip(1, vec![sized(30, 600), sized(31, bytes - 600)]);
    assert!((0..3).any(|_| ping(&mut lone)), "one ack in eight must carry a coordinate");
    updates_sent(&lone).into_iter().sum()
}

#[test]
fn ack_with_coordinate_fills_datagram_to_last_byte() {
    let ack = wire_size::PROBE + wire_size::COORDINATE + wire_size::text(id(0).0.len());
    let room = Options::default().datagram_budget - swim_core::ENVELOPE - ack - wire_size::GOSSIP;
    assert_eq!([updates_with_coordinate(room), updates_with_coordinate(room + 1)], [2, 1]);
}

#[test]
fn ping_carries_at_most_max_piggyback_updates() {
    let mechanisms = Mechanisms { gossip_rounds: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(20, Options { mechanisms, ..Options::default() });
    lone.gossip(1, (30..60).map(alive).collect());
    lone.clear_log();
    lone.run_until(|lone| !lone.sent.is_empty());
    assert_eq!(updates_sent(&lone), [10]);
}

#[test]
fn new_accuser_does_not_reset_transmissions() {
    let mechanisms = Mechanisms { verify: false, quiet: false, ..Mechanisms::all() };
    let mut options = Options { mechanisms, ..Options::default() };
    options.gossip.base.suspicion_multiplier = 60;
    let mut lone = Lone::settled(30, options);
    accusation(5, &[1]).into_iter().for_each(|message| lone.receive(1, message));
    lone.run(0.03);
    assert_eq!(lone.gossip_about(5, MemberState::Suspect).len(), 3, "three of eight transmissions");
    accusation(5, &[2]).into_iter().for_each(|message| lone.receive(2, message));
    lone.run(1.9);
    let gossiped = lone.gossip_about(5, MemberState::Suspect);
    let times = gossiped.iter().filter(|(_, to)| *to != 5).count();
    assert!((7..=8).contains(&times), "{times}");
}

#[test]
fn round_splits_long_queue_among_recipients() {
    let mut lone = Lone::settled(20, gossiping_all());
    lone.gossip(1, (30..90).map(alive).collect());
    lone.run_until(|lone| !lone.sent.is_empty());
    let at = lone.sent[0].0;
    let members: BTreeSet<_> = lone
        .sent
        .iter()
        .filter(|(sent, ..)| *sent == at)
        .flat_map(|(_, _, message)| match message {
            GossipMessage::Gossip { updates } => {
                updates.iter().map(|update| update.id.0.clone()).collect()
            }
            _ => Vec::new(),
        })
        .collect();
    assert_eq!(
        members.len(),
        60,
        "the round must carry all updates, although a datagram holds fewer"
    );
}
