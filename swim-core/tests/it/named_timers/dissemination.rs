use swim_core::UserQuery;

use super::*;

#[test]
fn gossip_holds_at_most_max_piggyback_updates() {
    let config = GossipConfig { max_piggyback: 4, ..GossipConfig::default() };
    let mut protocol = GossipProtocol::new(name(0), addr(0), config);
    receive(&mut protocol, 1, (1..=30).map(|node| alive(node, 0)).collect());
    let mut seen = BTreeSet::new();
    for _ in 0..40 {
        for (_, message) in sends(&protocol.handle_timer("gossip")) {
            if let GossipMessage::Gossip { updates } = message {
                assert!(updates.len() <= 4);
                seen.extend(updates.iter().map(|update| update.id.0.clone()));
            }
        }
    }
    assert_eq!(seen.len(), 30);
}

#[test]
fn update_is_sent_up_to_retransmit_limit() {
    let mut protocol = knowing(8);
    receive(&mut protocol, 1, vec![alive(20, 0)]);
    let sent: usize =
        (0..50).map(|_| updates_about(&protocol.handle_timer("gossip"), 20).len()).sum();
    assert_eq!(sent, 4 * 2, "retransmit_mult * ceil(log10(n + 1))");
}

#[test]
fn newer_update_replaces_older_one() {
    let mut protocol = knowing(8);
    receive(&mut protocol, 1, vec![alive(20, 0)]);
    receive(&mut protocol, 1, vec![alive(20, 5)]);
    for _ in 0..20 {
        for (_, update) in updates_about(&protocol.handle_timer("gossip"), 20) {
            assert_eq!(update.incarnation, 5);
        }
    }
}

#[test]
fn full_queue_drops_updates_and_counts_them() {
    let config = AdvancedGossipConfig { broadcast_queue_size: 5, ..Default::default() };
    let mut protocol = GossipProtocol::with_advanced(name(0), addr(0), config);
    receive(&mut protocol, 1, (1..=20).map(|node| alive(node, 0)).collect());
    assert_eq!(protocol.queue_len(), 5);
    assert_eq!(protocol.stats().broadcasts_dropped, 15);
    assert_eq!(
        protocol.cluster_size(),
        21,
        "the members must be known although their updates were dropped"
    );
}

#[test]
fn empty_queue_schedules_no_gossip() {
    let mut protocol = knowing(3);
    let seq = ping_of(&mut protocol, 1);
    let ack = GossipMessage::Ack { seq, from: name(1) };
    assert!(!timers(&protocol.handle_message(addr(1), ack)).contains_key("gossip"));
}

#[test]
fn oversized_update_does_not_block_queue() {
    let mut protocol = knowing(8);
    let map = HashMap::from([("k".to_string(), "v".repeat(2_000))]);
    let large = |node| MemberUpdate { metadata: Some(map.clone()), ..alive(node, 1) };
    receive(&mut protocol, 1, vec![alive(50, 0)]);
    receive(&mut protocol, 1, (1..=5).map(large).collect());
    assert!(!updates_about(&protocol.handle_timer("gossip"), 50).is_empty());
    (0..20).for_each(|_| drop(protocol.handle_timer("gossip")));
    assert_eq!(protocol.queue_len(), 0);
    assert_eq!(protocol.stats().broadcasts_dropped, 5);
    assert_eq!(protocol.get_metadata(&name(5)), Some(&map));
}

#[test]
fn immediate_transmissions_count_towards_limit() {
    let updated = |p: &mut GossipProtocol| p.update_metadata("a".into(), "1".into());
    let accused = |p: &mut GossipProtocol| receive(p, 1, vec![claim(0, MemberState::Suspect, 0)]);
    for change in [updated, accused, GossipProtocol::leave] {
        let mut protocol = knowing(19);
        let at_once = updates_about(&change(&mut protocol), 0).len();
        let rounds = (0..50).map(|_| updates_about(&protocol.handle_timer("gossip"), 0).len());
        assert_eq!(at_once + rounds.sum::<usize>(), 8);
    }
}

#[test]
fn delta_lists_each_member_once() {
    let mut protocol = knowing(3);
    receive(&mut protocol, 1, vec![alive(1, 9)]);
    let updates = vec![claim(1, MemberState::Alive, 3); 500];
    let delta = GossipMessage::Delta { updates, wanted: vec![] };
    let actions = protocol.handle_message(addr(77), delta);
    let sent = sends(&actions);
    let GossipMessage::Delta { updates, .. } = sent[0].1 else { panic!("{sent:?}") };
    assert_eq!(updates.len(), 1);
}

/// Returns how often a member is gossiped in 20 rounds.
fn times_gossiped(protocol: &mut GossipProtocol, node: u8) -> usize {
    (0..20).map(|_| updates_about(&protocol.handle_timer("gossip"), node).len()).sum()
}

#[test]
fn copies_within_message_do_not_stop_gossip() {
    let mut protocol = knowing(9);
    receive(&mut protocol, 9, (0..20).map(|_| alive(30, 0)).collect());
    assert!(times_gossiped(&mut protocol, 30) > 0);
}

#[test]
fn copies_from_others_do_not_stop_refutation() {
    let mut echoed = knowing(9);
    let mut updates = vec![claim(0, MemberState::Dead, 0)];
    updates.extend((0..20).map(|_| alive(0, 1)));
    receive(&mut echoed, 9, updates);
    (0..20).for_each(|_| drop(receive(&mut echoed, 8, vec![alive(0, 1)])));
    let mut undisturbed = knowing(9);
    receive(&mut undisturbed, 9, vec![claim(0, MemberState::Dead, 0)]);
    let (echoed, undisturbed) =
        (times_gossiped(&mut echoed, 0), times_gossiped(&mut undisturbed, 0));
    assert!(echoed > 0);
    assert_eq!(echoed, undisturbed);
}

#[test]
fn answer_to_degraded_member_needs_no_stream() {
    let mut protocol = protocol();
    let metadata = Some(HashMap::from([(Member::DEGRADED.to_owned(), "1".to_owned())]));
    receive(&mut protocol, 1, vec![MemberUpdate { metadata, ..alive(1, 0) }]);
    let query = UserQuery { origin: name(1), ..UserQuery::new("load") };
    let actions = protocol.answer_query(7, &query, b"low").unwrap();
    assert!(matches!(actions[..], [GossipAction::Send { .. }]), "{actions:?}");
}
