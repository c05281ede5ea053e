//! Tests of which messages share a datagram or a stream.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::SystemTime;

use swim_core::{
    GossipMessage, Hop, MemberId, MemberState, MemberUpdate, Notice, Said, Stamp, UserEvent,
    UserNotice,
};

use super::*;
use crate::config::Config;

const TO: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 7946));

fn outbox() -> Outbox {
    let mut config = Config::new("n1", ([10, 0, 0, 1], 7946).into(), SystemTime::UNIX_EPOCH);
    config.options.datagram_budget = 1_400;
    config.outbox(config.codec().unwrap(), NodeClock::for_tests())
}

type Packets = Vec<Vec<GossipMessage>>;

/// Returns the messages of the datagrams to [`TO`], and those of all streams.
fn sent(outbox: &mut Outbox) -> (Packets, Packets) {
    outbox.flush();
    let decode = |packet: &[u8]| {
        let mut messages = Vec::new();
        outbox.codec.decode(packet, &mut messages).unwrap();
        messages
    };
    let datagrams =
        outbox.datagrams.drain(..).filter(|it| it.to == TO).map(|it| decode(&it.packet));
    let streams = std::iter::from_fn(|| outbox.streams.next_ready());
    (datagrams.collect(), streams.map(|(_, packet)| decode(&packet)).collect())
}

#[test]
fn messages_by_stream_share_their_own_packet() {
    let mut outbox = outbox();
    let ping = |seq| MessageRef::Ping { seq, from: "n1" };
    outbox.send(TO, ping(1));
    outbox.send_by_stream(TO, ping(2));
    outbox.send_by_stream(TO, ping(3));
    outbox.send(TO, ping(4));
    let [one, two, three, four] = [1, 2, 3, 4].map(|seq| ping(seq).to_message());
    let expected = ([[one], [four]], [[two, three]]);
    assert_eq!(format!("{:?}", sent(&mut outbox)), format!("{expected:?}"));
}

#[test]
fn kind_of_message_decides_its_stream_slots() {
    let mut outbox = outbox();
    let gossip = GossipMessage::Gossip { updates: Vec::new() };
    let (request, ping) =
        (MessageRef::SyncRequest { from: "n1" }, MessageRef::Ping { seq: 1, from: "n1" });
    let opened = [(&gossip).into(), request, ping].map(|message| {
        for port in 1..=50 {
            outbox.send_by_stream((TO.ip(), port).into(), message);
            outbox.flush();
        }
        sent(&mut outbox).1.len()
    });
    assert_eq!((opened, outbox.unsent_requests.len()), ([32, 16, 16], 34));
}

#[test]
fn evidence_stays_with_its_gossip() {
    let mut outbox = outbox();
    let gossip = |name: &str, bytes| {
        let update = MemberUpdate {
            id: MemberId::from(name),
            state: MemberState::Suspect,
            incarnation: 1,
            address: Some(TO),
            metadata: Some([("k".to_owned(), "v".repeat(bytes))].into()),
        };
        GossipMessage::Gossip { updates: vec![update] }
    };
    let evidence = GossipMessage::Evidence { ages: vec![1; 200], accusations: Vec::new() };
    for message in
        [gossip("a", 800), gossip("b", 400), evidence.clone(), gossip("c", 1_300), evidence]
    {
        outbox.send(TO, (&message).into());
    }
    let name = |message: &GossipMessage| match message {
        GossipMessage::Gossip { updates } => updates[0].id.0.clone(),
        _ => "evidence".to_owned(),
    };
    let names = |datagram: &Vec<_>| datagram.iter().map(name).collect::<Vec<_>>();
    let datagrams: Vec<_> = sent(&mut outbox).0.iter().map(names).collect();
    // The last two do not fit into one datagram.
    assert_eq!(datagrams, [vec!["a"], vec!["b", "evidence"], vec!["c"], vec!["evidence"]]);
}

#[test]
fn leave_stays_urgent_in_the_next_packet() {
    let mut outbox = outbox();
    for (state, bytes) in [(MemberState::Alive, 800), (MemberState::Left, 400)] {
        let metadata = Some([("k".to_owned(), "v".repeat(bytes))].into());
        let update =
            MemberUpdate { id: "a".into(), state, incarnation: 1, address: None, metadata };
        outbox.send(TO, (&GossipMessage::Gossip { updates: vec![update] }).into());
    }
    outbox.send(TO, MessageRef::Evidence { ages: &[1; 200], accusations: &[] });
    outbox.flush();
    assert!(outbox.datagrams[1].is_urgent);
}

/// Returns an event with a payload of `bytes` bytes.
fn event(ltime: u64, bytes: usize) -> Notice<UserNotice> {
    let (origin, name, payload) = (MemberId::from("n1"), "e".to_owned(), vec![0; bytes]);
    let body = UserNotice::Event(Arc::new(UserEvent { origin, name, payload }));
    Notice {
        stamp: Stamp { ltime, id: 1 },
        after: [].into(),
        said: Said::Whole(body),
        hop: Hop::default(),
    }
}

/// Returns the time of each event in the datagrams, and whether the event has its body.
fn sent_events(outbox: &mut Outbox) -> Vec<(u64, bool)> {
    let events = sent(outbox).0.into_iter().flatten().flat_map(|message| match message {
        GossipMessage::Notices { notices } => notices,
        other => panic!("{other:?}"),
    });
    events.map(|event| (event.stamp.ltime, matches!(event.said, Said::Whole(_)))).collect()
}

#[test]
fn user_events_never_share_a_stream() {
    let mut outbox = outbox();
    let event = GossipMessage::Notices { notices: vec![event(1, 0)] };
    let fetch = GossipMessage::Fetch { stamps: vec![Stamp { ltime: 1, id: 1 }] };
    for message in [&event, &fetch, &event] {
        outbox.send(TO, message.into());
    }
    assert_eq!(format!("{:?}", sent(&mut outbox)), format!("{:?}", ([[&event]; 2], [[&fetch]])));
}

#[test]
fn oversized_user_events_go_by_datagram() {
    let mut outbox = outbox();
    // 4 events of 500 bytes take two datagrams, and one of 2,000 bytes does not fit into any.
    let events = [500, 500, 500, 500, 2_000].into_iter().zip(1..);
    let events: Vec<_> = events.map(|(bytes, ltime)| event(ltime, bytes)).collect();
    outbox.send(TO, MessageRef::Notices { notices: &events });
    assert_eq!(sent_events(&mut outbox), [(1, true), (2, true), (3, true), (4, true), (5, false)]);
}

#[test]
fn oversized_user_events_answer_the_source() {
    let mut outbox = outbox();
    let member = "10.0.0.3:7946".parse().unwrap();
    let message = MessageRef::Notices { notices: &[event(1, 1_000), event(2, 1_000)] };
    outbox.reply(member, message, &mut Origin::OtherAddress { member, source: TO });
    assert_eq!(sent_events(&mut outbox), [(1, true), (2, true)]);
}

#[test]
fn many_user_events_are_announced() {
    let mut outbox = outbox();
    // 250 small events have less than 10,000 bytes together, and more if each is a message.
    for (count, bytes, whole, announced) in [
        (8, 1_000, 8, 0..=0),
        (250, 15, 250, 0..=0),
        (20, 1_000, 0, 20..=20),
        (10_000, 1_000, 0, 200..=600),
    ] {
        let events: Vec<_> = (1..=count).map(|ltime| event(ltime, bytes)).collect();
        outbox.send(TO, MessageRef::Notices { notices: &events });
        let sent = sent_events(&mut outbox);
        let [with, without] =
            [true, false].map(|body| sent.iter().filter(|it| it.1 == body).count());
        assert!(with == whole && announced.contains(&without), "{with} and {without} of {count}");
    }
}

#[test]
fn repeated_gossip_has_the_latest_updates() {
    let mut outbox = outbox();
    for incarnation in [1, 2] {
        let (id, state) = ("n3".into(), MemberState::Alive);
        let update = MemberUpdate { id, state, incarnation, address: None, metadata: None };
        let round = [
            GossipMessage::Gossip { updates: vec![update] },
            GossipMessage::Evidence { ages: vec![incarnation as u8], accusations: vec![] },
        ];
        for (to, again) in [("10.0.0.9:7946".parse().unwrap(), false), (TO, true)] {
            round.iter().for_each(|message| outbox.send_to_live(to, message.into(), again));
        }
        assert_eq!(format!("{:?}", sent(&mut outbox).0), format!("{:?}", [round]));
    }
}
