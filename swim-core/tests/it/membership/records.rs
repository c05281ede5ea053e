//! The stored records, their shared metadata, and the `Member`s that are made from them.

use std::collections::HashMap;

use swim_core::{MemberState, MemberUpdate, Metadata, MetadataRef, Options};

use crate::support::lone::{Lone, alive, claim};
use crate::support::{addr, id, unchecked};

fn in_zone(node: usize, zone: &str, incarnation: u64) -> MemberUpdate {
    let metadata = Some(HashMap::from([("zone".to_owned(), zone.to_owned())]));
    MemberUpdate { incarnation, metadata, ..alive(node) }
}

#[test]
fn member_follows_its_record_after_a_read() {
    let mut lone = Lone::settled(2, unchecked());
    let updates = [
        MemberUpdate { incarnation: 1, ..claim(2, MemberState::Alive) },
        in_zone(2, "north", 2),
        MemberUpdate { incarnation: 2, ..claim(2, MemberState::Suspect) },
        MemberUpdate { incarnation: 3, address: Some(addr(7)), ..claim(2, MemberState::Alive) },
        MemberUpdate { incarnation: 3, ..claim(2, MemberState::Left) },
    ];
    for update in updates {
        let before = lone.protocol.member(&id(2)).unwrap().last_update;
        lone.run(0.01);
        lone.gossip(1, vec![update.clone()]);
        let member = lone.protocol.member(&id(2)).unwrap();
        let record = lone.protocol.record(id(2).as_str()).unwrap();
        assert_eq!((member.state, member.incarnation), (update.state, update.incarnation));
        assert_eq!((member.address, member.last_update), (record.address, record.last_update));
        assert_eq!(member.metadata, record.metadata.to_map());
        assert!(member.last_update > before, "{update:?}");
    }
    assert_eq!(lone.protocol.member(&id(2)).unwrap().metadata["zone"], "north");
}

#[test]
fn members_share_equal_metadata() {
    let mut lone = Lone::knowing(2, Options::default());
    lone.gossip(1, vec![in_zone(1, "north", 1), in_zone(2, "north", 1)]);
    let zone = |node| lone.protocol.record(id(node).as_str())?.metadata.get("zone");
    assert!(std::ptr::eq(zone(1).unwrap(), zone(2).unwrap()));
}

/// Each of these short updates makes the node compare the old metadata with the new one.
#[test]
fn repeated_updates_without_metadata_end_a_message() {
    for (repeats, is_read_to_end) in [(2, true), (100, false)] {
        let mut lone = Lone::knowing(2, Options::default());
        lone.gossip(1, vec![in_zone(2, "north", 1)]);
        let mut updates = vec![in_zone(2, "south", 2)];
        updates.resize(1 + repeats, MemberUpdate { incarnation: 2, metadata: None, ..alive(2) });
        updates.push(alive(3));
        lone.gossip(1, updates);
        assert_eq!(lone.state(3).is_some(), is_read_to_end, "{repeats} repeats");
    }
}

#[test]
fn only_their_own_codec_gets_received_bytes() {
    fn key_first<'a>(rest: &mut &'a [u8]) -> Option<(&'a str, &'a str)> {
        Some(str::from_utf8(rest.split_off(..2)?).ok()?.split_at(1))
    }
    fn value_first<'a>(rest: &mut &'a [u8]) -> Option<(&'a str, &'a str)> {
        key_first(rest).map(|(value, key)| (key, value))
    }
    let own: swim_core::NextEntry = key_first;
    let stored = Metadata::from(MetadataRef::encoded(b"a1b2", own));
    assert_eq!(MetadataRef::from(&stored).as_received(own), Some(&b"a1b2"[..]));
    assert_eq!(MetadataRef::from(&stored).as_received(value_first), None);
}

#[test]
fn shared_address_always_yields_the_same_member() {
    // Each table has other hash keys, and reorders its entries when it grows.
    for _ in 0..100 {
        let mut lone = Lone::knowing(1, unchecked());
        for node in 2..20 {
            lone.gossip(1, vec![MemberUpdate { id: id(node), ..alive(node % 2) }]);
            assert_eq!(lone.state(node), Some(MemberState::Alive));
        }
        for first in 0..2 {
            assert_eq!(lone.protocol.record_at(&addr(first)).unwrap().id, id(first));
        }
    }
}
