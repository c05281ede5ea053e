//! Tests of which messages share a datagram or a stream.

use swim_core::{
    GossipMessage, MemberId, MemberState, MemberUpdate, Notice, Said, Stamp, UserEvent, UserNotice,
};
use swim_transport::{MemoryTransport, Network, Transport};
use swim_wire::ProtobufCodec;
use tokio::sync::mpsc;
use tokio::time::{Duration, timeout};

use super::*;
use crate::access::Allowed;
use crate::driver::streams::exchange::Exchange;

/// Creates a sender with a peer: the peer's address, transport and codec.
fn sender_with_peer() -> (MessageSender, SocketAddr, MemoryTransport, ProtobufCodec) {
    let network = Network::new();
    let [from, to] = ["10.0.0.1:7946", "10.0.0.2:7946"].map(|at| at.parse().unwrap());
    let (transport, there) = (Arc::new(network.bind(from).unwrap()), network.bind(to).unwrap());
    let codec = ProtobufCodec::new("swim").unwrap();
    let meter = Arc::new(Meter::default());
    let (inputs, _received) = mpsc::channel(1);
    let wire =
        Arc::new(Wire::new(Box::new(codec.clone()), None, Allowed::default(), Arc::clone(&meter)));
    let exchange = Arc::new(Exchange::new(Arc::clone(&wire), Arc::clone(&meter), inputs));
    let streams = OutboundStreams::new(transport.clone(), exchange);
    let signatures = Signatures::new("swim", "n1");
    (MessageSender::new(transport, wire, meter, streams, signatures, 1_400), to, there, codec)
}

#[tokio::test]
async fn messages_by_stream_share_their_own_packet() {
    let (mut sender, to, there, codec) = sender_with_peer();
    let ping = |seq| GossipMessage::Ping { seq, from: MemberId::from("n1") };
    sender.send(to, (&ping(1)).into(), &mut Origin::Validated);
    sender.send_by_stream(to, (&ping(2)).into());
    sender.send_by_stream(to, (&ping(3)).into());
    sender.send(to, (&ping(4)).into(), &mut Origin::Validated);
    sender.flush();
    let seqs = |packet: &[u8]| {
        let mut messages = Vec::new();
        codec.decode(packet, &mut messages).unwrap();
        let seq = |message: &GossipMessage| match message {
            GossipMessage::Ping { seq, .. } => *seq,
            other => panic!("{other:?}"),
        };
        messages.iter().map(seq).collect::<Vec<_>>()
    };
    let mut packet = BytesMut::new();
    for expected in [1, 4] {
        timeout(Duration::from_secs(30), there.recv_from(&mut packet)).await.unwrap().unwrap();
        assert_eq!(seqs(&packet), [expected]);
    }
    let (mut stream, _) = Transport::accept(&there).await.unwrap();
    let large = tokio::sync::Semaphore::new(1);
    let packet = crate::driver::streams::frame::read(&mut stream, &large, Duration::from_secs(30))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(seqs(&packet), [2, 3]);
}

#[tokio::test(start_paused = true)]
async fn streams_are_reserved_for_probes_and_requests() {
    let (mut sender, to, _there, _) = sender_with_peer();
    let me = MemberId::from("n1");
    let ping = GossipMessage::Ping { seq: 1, from: me.clone() };
    let request = GossipMessage::SyncRequest { from: me };
    let gossip = GossipMessage::Gossip { updates: Vec::new() };
    // Returns how many of `count` streams are opened.
    let mut open = |message: &GossipMessage, count: u64| {
        let before = sender.meter.read().streams_withheld;
        for _ in 0..count {
            match message {
                GossipMessage::SyncRequest { .. } => {
                    sender.send(to, message.into(), &mut Origin::Validated);
                }
                _ => sender.send_by_stream(to, message.into()),
            }
            sender.flush();
        }
        count - (sender.meter.read().streams_withheld - before)
    };
    assert_eq!([open(&gossip, 50), open(&request, 50), open(&ping, 50)], [32, 16, 16]);
    assert_eq!([open(&gossip, 1), open(&request, 1), open(&ping, 1)], [0, 0, 0]);
    // All streams are connected, and none gets an answer.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!([open(&gossip, 50), open(&request, 50), open(&ping, 50)], [16, 16, 16]);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!([open(&request, 50), open(&ping, 50)], [48, 16]);
}

/// Returns the messages of the next datagram.
async fn next(there: &MemoryTransport, codec: &ProtobufCodec) -> Vec<GossipMessage> {
    let (mut packet, mut messages) = (BytesMut::new(), Vec::new());
    let received = timeout(Duration::from_secs(30), there.recv_from(&mut packet)).await;
    received.expect("a datagram").unwrap();
    codec.decode(&packet, &mut messages).unwrap();
    messages
}

#[tokio::test]
async fn evidence_stays_with_its_gossip() {
    let (mut sender, to, there, codec) = sender_with_peer();
    let gossip = |name: &str, bytes| {
        let update = MemberUpdate {
            id: MemberId::from(name),
            state: MemberState::Suspect,
            incarnation: 1,
            address: Some(to),
            metadata: Some([("k".to_owned(), "v".repeat(bytes))].into()),
        };
        GossipMessage::Gossip { updates: vec![update] }
    };
    let evidence = GossipMessage::Evidence { ages: vec![1; 200], accusations: Vec::new() };
    for message in
        [gossip("a", 800), gossip("b", 400), evidence.clone(), gossip("c", 1_300), evidence]
    {
        sender.send(to, (&message).into(), &mut Origin::Validated);
    }
    sender.flush();
    let mut datagrams = Vec::new();
    for _ in 0..4 {
        let name = |message: &GossipMessage| match message {
            GossipMessage::Gossip { updates } => updates[0].id.0.clone(),
            _ => "evidence".to_owned(),
        };
        datagrams.push(next(&there, &codec).await.iter().map(name).collect::<Vec<_>>());
    }
    // The last two do not fit into one datagram.
    assert_eq!(datagrams, [vec!["a"], vec!["b", "evidence"], vec!["c"], vec!["evidence"]]);
}

/// Returns an event with a payload of `bytes` bytes.
fn event(ltime: u64, bytes: usize) -> Notice<UserNotice> {
    let (origin, name, payload) = (MemberId::from("n1"), "e".to_owned(), vec![0; bytes]);
    let said = Said::Whole(UserNotice::Event(Arc::new(UserEvent { origin, name, payload })));
    Notice { stamp: Stamp { ltime, id: 1 }, after: [].into(), said }
}

#[tokio::test]
async fn user_events_never_share_a_stream() {
    let (mut sender, to, there, codec) = sender_with_peer();
    let event = GossipMessage::Notices { notices: vec![event(1, 0)] };
    let fetch = GossipMessage::Fetch { stamps: vec![Stamp { ltime: 1, id: 1 }] };
    for message in [&event, &fetch, &event] {
        sender.send(to, message.into(), &mut Origin::Validated);
    }
    sender.flush();
    for _ in 0..2 {
        let messages = next(&there, &codec).await;
        assert!(matches!(messages[..], [GossipMessage::Notices { .. }]), "{messages:?}");
    }
    Transport::accept(&there).await.unwrap();
}

#[tokio::test]
async fn oversized_user_events_go_by_datagram() {
    let (mut sender, to, there, codec) = sender_with_peer();
    // 4 events of 500 bytes take two datagrams, and one of 2,000 bytes does not fit into any.
    let notices = [500, 500, 500, 500, 2_000].into_iter().zip(1..);
    let notices: Vec<_> = notices.map(|(bytes, ltime)| event(ltime, bytes)).collect();
    sender.send(to, MessageRef::Notices { notices: &notices }, &mut Origin::Validated);
    sender.flush();
    let mut arrived = Vec::new();
    while arrived.len() < 5 {
        for message in next(&there, &codec).await {
            let GossipMessage::Notices { notices } = message else { panic!("{message:?}") };
            let is_whole = |notice: &Notice<_>| matches!(notice.said, Said::Whole(_));
            arrived.extend(notices.iter().map(|notice| (notice.stamp.ltime, is_whole(notice))));
        }
    }
    assert_eq!(arrived, [(1, true), (2, true), (3, true), (4, true), (5, false)]);
}

#[tokio::test]
async fn oversized_user_events_answer_the_source() {
    let (mut sender, source, there, codec) = sender_with_peer();
    let member = "10.0.0.3:7946".parse().unwrap();
    let notices = vec![event(1, 1_000), event(2, 1_000)];
    let mut origin = Origin::OtherAddress { member, source };
    sender.send(member, MessageRef::Notices { notices: &notices }, &mut origin);
    sender.flush();
    for _ in 0..2 {
        let messages = next(&there, &codec).await;
        assert!(matches!(messages[..], [GossipMessage::Notices { .. }]), "{messages:?}");
    }
}

#[tokio::test]
async fn many_user_events_are_announced() {
    let (mut sender, to, there, codec) = sender_with_peer();
    // 250 small events have less than 10,000 bytes together, and more if each is a message.
    for (count, bytes, whole, announced) in [
        (8, 1_000, 8, 0..=0),
        (250, 15, 250, 0..=0),
        (20, 1_000, 0, 20..=20),
        (10_000, 1_000, 0, 200..=600),
    ] {
        let notices: Vec<_> = (1..=count).map(|ltime| event(ltime, bytes)).collect();
        sender.send(to, MessageRef::Notices { notices: &notices }, &mut Origin::Validated);
        sender.send(to, MessageRef::Nack { seq: 1, from: "n1" }, &mut Origin::Validated);
        sender.flush();
        let mut arrived = [0, 0];
        'receive: loop {
            for message in next(&there, &codec).await {
                let GossipMessage::Notices { notices } = message else { break 'receive };
                for notice in notices {
                    arrived[usize::from(matches!(notice.said, Said::Announced(_)))] += 1;
                }
            }
        }
        assert!(arrived[0] == whole && announced.contains(&arrived[1]), "{arrived:?} of {count}");
    }
}

#[tokio::test]
async fn repeated_gossip_has_the_latest_updates() {
    let (mut sender, to, there, codec) = sender_with_peer();
    let (mut packet, mut received) = (BytesMut::new(), Vec::new());
    for incarnation in [1, 2] {
        let (id, state) = ("n3".into(), MemberState::Alive);
        let update = MemberUpdate { id, state, incarnation, address: None, metadata: None };
        let round = [
            GossipMessage::Gossip { updates: vec![update] },
            GossipMessage::Evidence { ages: vec![incarnation as u8], accusations: vec![] },
        ];
        for (to, again) in [("10.0.0.9:7946".parse().unwrap(), false), (to, true)] {
            round.iter().for_each(|message| sender.send_to_live(to, message.into(), again));
        }
        sender.flush();
        timeout(Duration::from_secs(30), there.recv_from(&mut packet)).await.unwrap().unwrap();
        codec.decode(&packet, &mut received).unwrap();
        assert_eq!(format!("{received:?}"), format!("{round:?}"));
    }
}
