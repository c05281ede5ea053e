//! The packer keeps datagrams within their size, loses no update, and chooses streams as nodes do.

use std::net::SocketAddr;

use proptest::collection::vec;
use proptest::prelude::*;
use swim_core::{
    Accusation, Digest, GossipAction, GossipMessage, Hop, MemberUpdate, Notice, Said, Stamp,
    UserEvent, UserNotice,
};
use swim_wire::{Packer, Packet};

use crate::common::{self, alive, codec, decode, meaning, member, message};

const MAX_DATAGRAM: usize = 1_232;

fn addr(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

fn send(message: GossipMessage) -> GossipAction {
    GossipAction::Send { to: addr(1), message }
}

fn ping() -> GossipMessage {
    GossipMessage::Ping { seq: 1, from: "a".into() }
}

fn updates(count: usize) -> Vec<MemberUpdate> {
    (0..count).map(|number| alive(&format!("member-{number}"), "10.0.0.9:7946", 1)).collect()
}

fn events(lens: &[usize]) -> GossipMessage {
    let notices = (1..).zip(lens).map(|(id, &len)| {
        let event = UserEvent { origin: "a".into(), name: "e".into(), payload: vec![0; len] };
        let said = Said::Whole(UserNotice::Event(event.into()));
        Notice { stamp: Stamp { ltime: id, id }, after: [].into(), said, hop: Hop::default() }
    });
    GossipMessage::Notices { notices: notices.collect() }
}

fn messages(packets: &[Packet]) -> Vec<GossipMessage> {
    packets.iter().flat_map(|packet| decode(&packet.bytes).unwrap().0).collect()
}

/// Returns for each packet whether it goes by stream, and the number of its messages.
fn shapes(packets: &[Packet]) -> Vec<(bool, usize)> {
    packets.iter().map(|it| (it.by_stream, decode(&it.bytes).unwrap().0.len())).collect()
}

/// Packs one message for a driver without streams, and returns the messages in its datagrams.
fn divided(message: GossipMessage, max_datagram: usize) -> Vec<GossipMessage> {
    let packets = Packer::new(&codec(), max_datagram).without_streams().pack(&[send(message)]);
    assert!(packets.iter().all(|it| !it.by_stream && it.bytes.len() <= max_datagram));
    messages(&packets)
}

#[test]
fn messages_to_one_address_share_a_packet() {
    let other = GossipAction::Send { to: addr(2), message: ping() };
    let by_stream = || GossipAction::SendByStream { to: addr(2), message: ping() };
    let actions = [send(ping()), send(ping()), other, by_stream(), by_stream()];
    let packets = Packer::new(&codec(), MAX_DATAGRAM).pack(&actions);
    assert_eq!(shapes(&packets), [(false, 2), (false, 1), (true, 2)]);
}

#[test]
fn join_request_takes_its_record_along() {
    let record = GossipMessage::Gossip { updates: updates(1) };
    let actions = [ping(), record, GossipMessage::SyncRequest { from: "a".into() }].map(send);
    let packets = Packer::new(&codec(), MAX_DATAGRAM).pack(&actions);
    assert_eq!(shapes(&packets), [(false, 1), (true, 2)]);
}

#[test]
fn evidence_stays_with_its_gossip() {
    let gossip = GossipMessage::Gossip { updates: updates(1) };
    let evidence = GossipMessage::Evidence { ages: vec![1], accusations: Vec::new() };
    let max_datagram = common::packet(&[ping(), gossip.clone()]).len();
    let packets = Packer::new(&codec(), max_datagram).pack(&[ping(), gossip, evidence].map(send));
    assert_eq!(shapes(&packets), [(false, 1), (false, 2)]);
}

#[test]
fn divided_gossip_keeps_its_evidence() {
    let accusation = |update| Accusation { update, accuser: "b".into(), health: 0 };
    let gossip = GossipMessage::Gossip { updates: updates(100) };
    let evidence =
        GossipMessage::Evidence { ages: (0..100).collect(), accusations: vec![accusation(70)] };
    let actions = [gossip, evidence].map(send);
    let packets = Packer::new(&codec(), MAX_DATAGRAM).without_streams().pack(&actions);
    let (mut aged, mut accused) = (Vec::new(), Vec::new());
    for packet in packets {
        assert!(!packet.by_stream && packet.bytes.len() <= MAX_DATAGRAM);
        for pair in messages(&[packet]).chunks(2) {
            use GossipMessage::{Evidence, Gossip};
            let [Gossip { updates }, Evidence { ages, accusations }] = pair else {
                panic!("{pair:?}")
            };
            aged.extend(updates.iter().zip(ages).map(|(it, age)| (it.id.clone(), *age)));
            accused.extend(accusations.iter().map(|it| updates[usize::from(it.update)].id.clone()));
        }
    }
    assert_eq!(aged, Vec::from_iter(updates(100).into_iter().map(|it| it.id).zip(0..)));
    assert_eq!(accused, ["member-70".into()]);
}

#[test]
fn long_list_goes_whole_by_stream() {
    let members = updates(300).iter().map(member).collect();
    let actions = [ping(), GossipMessage::Sync { members }].map(send);
    let packets = Packer::new(&codec(), MAX_DATAGRAM).pack(&actions);
    assert_eq!(shapes(&packets), [(false, 1), (true, 1)]);
}

#[test]
fn parts_of_a_list_have_all_members() {
    let members: Vec<_> = updates(300).iter().map(member).collect();
    let sync = GossipMessage::Sync { members };
    let parts = divided(sync.clone(), MAX_DATAGRAM);
    assert!(parts.len() <= common::packet(std::slice::from_ref(&sync)).len() / MAX_DATAGRAM + 2);
    let members = parts.into_iter().flat_map(|part| match part {
        GossipMessage::Sync { members } => members,
        other => panic!("{other:?}"),
    });
    assert_eq!(meaning(&GossipMessage::Sync { members: members.collect() }), meaning(&sync));
}

#[test]
fn parts_of_a_delta_have_all_entries() {
    let delta = GossipMessage::Delta { updates: updates(100), wanted: (0..1_000).collect() };
    let (mut all_updates, mut all_wanted) = (Vec::new(), Vec::new());
    for part in divided(delta.clone(), 512) {
        let GossipMessage::Delta { updates, wanted } = part else { panic!("{part:?}") };
        all_updates.extend(updates);
        all_wanted.extend(wanted);
    }
    let joined = GossipMessage::Delta { updates: all_updates, wanted: all_wanted };
    assert_eq!(meaning(&joined), meaning(&delta));
}

#[test]
fn long_digest_gets_fewer_buckets() {
    let digest = Digest::Buckets { hashes: vec![3; 128] };
    let parts = divided(GossipMessage::Digest { digest }, 512);
    let expected = Digest::Buckets { hashes: vec![12; 32] };
    assert!(matches!(&parts[..], [GossipMessage::Digest { digest }] if *digest == expected));
}

#[test]
fn long_event_is_announced_by_datagram() {
    let packets = Packer::new(&codec(), 512).pack(&[send(events(&[300, 300, 600]))]);
    assert_eq!(shapes(&packets), [(false, 1), (false, 1)]);
    let [_, GossipMessage::Notices { notices }] = &messages(&packets)[..] else { panic!() };
    assert!(matches!(notices[..], [_, Notice { said: Said::Announced(600..), .. }]));
}

#[test]
fn indivisible_message_still_needs_a_stream() {
    let actions = [send(events(&[300, 600, 300]))];
    let packets = Packer::new(&codec(), 512).without_streams().pack(&actions);
    assert_eq!(shapes(&packets), [(false, 1), (true, 1), (false, 1)]);
}

#[test]
fn answer_has_all_messages_to_the_source() {
    let other = GossipAction::Send { to: addr(2), message: ping() };
    let mut actions = vec![send(ping()), other, send(events(&[9_000]))];
    let codec = codec();
    let packer = Packer::new(&codec, MAX_DATAGRAM);
    let answer = packer.take_answer(addr(1), &mut actions).unwrap();
    assert_eq!(answer, common::packet(&[ping(), events(&[9_000])]));
    assert_eq!(packer.take_answer(addr(1), &mut actions), None);
    assert_eq!(actions.len(), 1);
}

proptest! {
    #![proptest_config(common::config())]

    #[test]
    fn datagrams_fit_and_can_be_decoded(
        sent in vec(message(), 0..6),
        max_datagram in 0..1_500usize,
        has_streams: bool,
    ) {
        let codec = codec();
        let packer = Packer::new(&codec, max_datagram);
        let packer = if has_streams { packer } else { packer.without_streams() };
        for packet in packer.pack(&sent.into_iter().map(send).collect::<Vec<_>>()) {
            prop_assert!(packet.by_stream || packet.bytes.len() <= max_datagram);
            prop_assert!(decode(&packet.bytes).is_ok());
        }
    }
}
