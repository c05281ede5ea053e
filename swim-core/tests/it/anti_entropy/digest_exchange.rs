//! Digest exchange: the hashes that a node sends, how often it sends them, and how it answers.

use swim_core::{Digest, GossipMessage, Mechanisms, MemberState, MemberUpdate, Options};

use crate::support::lone::{Lone, claim};
use crate::support::with;

#[test]
fn views_are_compared_every_interval() {
    let mechanisms = Mechanisms { checks: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(8, with(mechanisms));
    lone.run(300.0);
    let is_view = |message: &GossipMessage| {
        matches!(message, GossipMessage::Digest { digest: Digest::View { .. } })
    };
    let compared = lone.sent.iter().filter(|(_, _, message)| is_view(message)).count();
    assert!((8..=14).contains(&compared), "{compared} comparisons in ten intervals");
}

#[test]
fn view_hash_is_stable_across_versions() {
    let mut lone = Lone::settled(3, Options { boot_epoch: 1, ..Options::default() });
    lone.receive(1, GossipMessage::Digest { digest: Digest::View { hash: 1 } });
    let hashes = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Digest { digest: Digest::Buckets { hashes } } => Some(hashes.clone()),
        _ => None,
    });
    assert_eq!(hashes, Some(vec![6_866_587_564_669_544_764]));
}

/// Returns the number of bucket hashes that the node sends when another has a different view.
fn buckets(others: usize) -> usize {
    let mut lone = Lone::settled(others, Options::default());
    lone.receive(1, GossipMessage::Digest { digest: Digest::View { hash: 1 } });
    let hashes = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Digest { digest: Digest::Buckets { hashes } } => Some(hashes.len()),
        _ => None,
    });
    hashes.expect("different views must lead to an answer")
}

#[test]
fn bucket_holds_about_eight_members() {
    assert_eq!([buckets(3), buckets(15), buckets(31), buckets(63)], [1, 2, 4, 8]);
}

#[test]
fn requested_versions_are_answered_with_updates() {
    let mut lone = Lone::settled(3, Options::default());
    lone.receive(1, GossipMessage::Digest { digest: Digest::Buckets { hashes: vec![1] } });
    let versions = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Digest { digest: Digest::Versions { versions, .. } } => Some(versions),
        _ => None,
    });
    let wanted = versions.expect("different views must lead to an answer")[..3].to_vec();
    lone.receive(1, GossipMessage::Delta { updates: vec![], wanted });
    let answered = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Delta { updates, .. } => Some(updates.len()),
        _ => None,
    });
    assert_eq!(answered, Some(3));
}

#[test]
fn suspicion_of_a_dead_member_is_answered() {
    let mut lone = Lone::settled(8, Options::default());
    lone.silence(5);
    lone.nacks([1, 2, 3, 4, 6, 7, 8]);
    lone.run_until(|lone| lone.state(5) == Some(MemberState::Dead));
    lone.clear_log();
    let updates = vec![claim(5, MemberState::Suspect)];
    lone.receive(1, GossipMessage::Delta { updates, wanted: vec![] });
    let answered = lone.sent.iter().find_map(|(_, _, message)| match message {
        GossipMessage::Delta { updates, .. } => Some(updates[0].state),
        _ => None,
    });
    assert_eq!(answered, Some(MemberState::Dead));
}

#[test]
fn suspicion_newer_than_a_leave_is_not_answered() {
    let mut lone = Lone::settled(8, Options::default());
    lone.gossip(5, vec![claim(5, MemberState::Left)]);
    lone.clear_log();
    let updates = vec![MemberUpdate { incarnation: 1, ..claim(5, MemberState::Suspect) }];
    lone.receive(1, GossipMessage::Delta { updates, wanted: vec![] });
    assert!(!lone.sent.iter().any(|(.., it)| matches!(it, GossipMessage::Delta { .. })));
}

#[test]
fn malformed_digests_are_ignored() {
    let mut lone = Lone::settled(30, Options::default());
    for number in [0, 3, 6, 2_048] {
        let hashes = vec![1; number];
        lone.receive(1, GossipMessage::Digest { digest: Digest::Buckets { hashes } });
        let (of, buckets, versions) = (number as u32, vec![0], vec![1]);
        lone.receive(
            1,
            GossipMessage::Digest { digest: Digest::Versions { of, buckets, versions } },
        );
    }
    assert!(lone.sent.is_empty() && lone.streamed.is_empty(), "{:?}", lone.sent);
    lone.receive(1, GossipMessage::Digest { digest: Digest::Buckets { hashes: vec![1; 4] } });
    assert!(!lone.sent.is_empty() || !lone.streamed.is_empty());
}
