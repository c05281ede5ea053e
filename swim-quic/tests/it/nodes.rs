//! Nodes of `swim-cluster` over QUIC, and a member that uses the names of others. Virtual time.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::diagnostics::Counters;
use swim_cluster::swim_core::{
    Decline, GossipMessage, Hop, MemberUpdate, Notice, Said, Stamp, UserEvent, UserNotice,
};
use swim_cluster::{
    Codec, EventItem, EventStream, MemberState, Node, Options, ProtobufCodec, Query,
};
use swim_quic::{Identity, Mode, QuicTransport};
use swim_transport::{Faulty, Hooked, MemoryTransport, Network, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufWriter};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{Authority, skip_unless_sweep};

pub(crate) fn addr(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

pub(crate) fn transport(
    network: &Network,
    number: u8,
    identity: Identity,
    mode: Mode,
) -> QuicTransport<MemoryTransport> {
    let inner = network.bind(addr(number)).expect("a free address");
    QuicTransport::over(inner, identity, mode)
}

pub(crate) async fn node(network: &Network, authority: &Authority, number: u8, mode: Mode) -> Node {
    let name = format!("n{number}");
    // Small writes leave these streams only on a flush.
    let inner = Hooked::new(network.bind(addr(number)).expect("a free address"), ());
    let inner = inner.map_streams(|stream, _| BufWriter::new(stream));
    let node = Node::builder()
        .name(&name)
        .transport(QuicTransport::over(inner, authority.identity(&name), mode))
        .options(Options { seed: Some(number.into()), ..Options::lan() })
        .join((number != 1).then(|| addr(1).to_string()));
    node.spawn().await.expect("a node")
}

/// Starts a node in each of these modes, and waits until they know each other.
pub(crate) async fn cluster(network: &Network, authority: &Authority, modes: &[Mode]) -> Vec<Node> {
    let mut nodes = Vec::new();
    for (number, mode) in (1..).zip(modes) {
        nodes.push(node(network, authority, number, *mode).await);
    }
    for node in &nodes {
        until(node, "all are alive", |node| node.members().live_count() == modes.len()).await;
    }
    nodes
}

/// Returns the origin of the next user event.
pub(crate) async fn next_origin(events: &mut EventStream) -> String {
    loop {
        match timeout(Duration::from_secs(30), events.next()).await.expect("an event") {
            Some(EventItem::User(event)) => return event.origin,
            Some(_) => {}
            None => panic!("the node runs"),
        }
    }
}

pub(crate) async fn until(node: &Node, what: &str, is_so: impl Fn(&Node) -> bool) {
    let start = Instant::now();
    while !is_so(node) {
        assert!(start.elapsed() < Duration::from_secs(60), "{}: {what}", node.name());
        sleep(Duration::from_millis(10)).await;
    }
}

fn state(node: &Node, name: &str) -> Option<MemberState> {
    node.members().get(name).map(|member| member.state)
}

async fn counters(node: &Node) -> Counters {
    node.info().await.expect("a running node").counters
}

#[tokio::test(start_paused = true)]
async fn nodes_over_quic_detect_crashes_and_share_events() {
    let (network, authority) = (Network::new().with_mtu(1_232), Authority::new());
    let mut nodes = cluster(&network, &authority, &[Mode::Require; 8]).await;
    let mut streams: Vec<_> = nodes.iter().map(Node::events).collect();
    nodes[3].send_event("deploy", vec![1; 5_000]).await.expect("an event");
    for events in &mut streams {
        assert_eq!(next_origin(events).await, "n4");
    }
    let query = Query::new("nobody-answers").with_relays(3);
    let mut answers = nodes[5].query(query).await.expect("a query");
    while answers.next().await.is_some() {}
    assert_eq!(answers.missing().count(), 0);

    nodes.pop().expect("a node").leave().await.expect("a running node");
    for number in 1..=8 {
        network.cut(addr(7), addr(number));
    }
    let cut = Instant::now();
    for node in &nodes[..6] {
        until(node, "the leave is known", |node| state(node, "n8") == Some(MemberState::Left))
            .await;
        until(node, "the crash is known", |node| state(node, "n7") == Some(MemberState::Dead))
            .await;
    }
    assert!(cut.elapsed() < Duration::from_secs(10), "{:?}", cut.elapsed());
    for node in &nodes[..6] {
        assert_eq!(node.members().live_count(), 6);
        let counters = counters(node).await;
        assert_eq!((counters.names_refused, counters.signatures_refused), (0, 0));
    }
}

/// The certificate of a member is from the same authority, and its cluster has another name. Another
/// peer has no certificate.
#[tokio::test(start_paused = true)]
async fn start_connects_few_pairs() {
    if skip_unless_sweep() {
        return;
    }
    let (network, authority) = (Network::new(), Authority::new());
    let (mut nodes, mut transports) = (Vec::new(), Vec::new());
    for number in 1..=80 {
        let name = format!("n{number}");
        let quic = Arc::new(transport(&network, number, authority.identity(&name), Mode::Require));
        transports.push(Arc::clone(&quic));
        let options = Options { seed: Some(number.into()), ..Options::lan() };
        let node = Node::builder().name(name).transport(quic).options(options);
        nodes.push(node.join([addr(1).to_string()]).spawn().await.expect("a node"));
    }
    sleep(Duration::from_secs(60)).await;
    assert!(nodes.iter().all(|node| node.members().live_count() == 80));
    let pairs = transports.iter().map(|quic| quic.connections()).sum::<usize>() / 2;
    assert!(pairs < 80 * 16, "{pairs} of 3,160 pairs");
}

#[tokio::test(start_paused = true)]
async fn foreign_clusters_and_plain_peers_are_ignored() {
    let (network, authority) = (Network::new().with_mtu(1_232), Authority::new());
    let first = node(&network, &authority, 1, Mode::Require).await;
    let foreign = Node::builder()
        .name("n2")
        .cluster("other")
        .transport(transport(&network, 2, authority.identity("n2"), Mode::Require))
        .join([addr(1).to_string()]);
    let foreign = foreign.spawn().await.expect("a node");
    let plain = network.bind(addr(3)).expect("a free address");
    let codec = ProtobufCodec::new("swim").expect("a valid name");
    let mut packet = BytesMut::new();
    codec.start(&mut packet);
    codec.append(&GossipMessage::Ping { seq: 1, from: "n3".into() }, &mut packet);
    for _ in 0..30 {
        plain.send_to(addr(1), &packet).expect("a datagram may be lost");
        sleep(Duration::from_secs(1)).await;
    }
    for node in [&first, &foreign] {
        assert_eq!(node.members().live_count(), 1, "{:?}", node.members());
    }
    assert!(counters(&first).await.refused_cluster > 0);
    assert_eq!(network.traffic(addr(1), addr(3)).datagrams, 0, "no answer to a plain peer");
}

/// Members replace their authority one after the other, and no connection is lost for long.
#[tokio::test(start_paused = true)]
async fn authority_is_replaced_without_a_suspicion() {
    let (network, old, new) = (Network::new().with_mtu(1_232), Authority::new(), Authority::new());
    let both = [old.pem(), new.pem()].concat();
    let identity = |name: &str, issuer: &Authority, trusted: &[u8]| {
        let [certificate, key] = issuer.issue(name, |_| {});
        Identity::from_pem(trusted, certificate.as_bytes(), key.as_bytes()).expect("an identity")
    };
    let (mut nodes, mut transports) = (Vec::new(), Vec::new());
    for number in 1..=4 {
        let name = format!("n{number}");
        let transport = transport(&network, number, old.identity(&name), Mode::Require);
        transports.push(Arc::new(transport));
        let node = Node::builder()
            .name(name)
            .transport(Arc::clone(&transports[transports.len() - 1]))
            .options(Options { seed: Some(number.into()), ..Options::lan() })
            .join((number != 1).then(|| addr(1).to_string()));
        nodes.push(node.spawn().await.expect("a node"));
    }
    for node in &nodes {
        until(node, "all are alive", |node| node.members().live_count() == 4).await;
    }
    let [mut streams, mut changes] =
        [(); 2].map(|()| nodes.iter().map(Node::events).collect::<Vec<_>>());
    for (issuer, trusted) in [(&old, &both[..]), (&new, &both[..]), (&new, new.pem())] {
        for (transport, node) in transports.iter().zip(&nodes) {
            transport.set_identity(identity(node.name(), issuer, trusted));
            sleep(Duration::from_secs(5)).await;
        }
    }
    nodes[3].send_event("deploy", "").await.expect("an event");
    for events in &mut streams {
        assert_eq!(next_origin(events).await, "n4");
    }
    for events in &mut changes {
        while let Some(item) = events.try_next() {
            assert!(matches!(item, EventItem::User(_)), "{item:?}");
        }
    }
}

/// While a cluster changes to QUIC, some members ask for signatures and others do not.
#[tokio::test(start_paused = true)]
async fn members_one_step_apart_share_events_acks_and_leaves() {
    let (send, require) = (Mode::Send, Mode::Require);
    for modes in
        [[Mode::Accept, send, Mode::Accept, send, send], [send, require, send, send, require]]
    {
        let (network, authority) = (Network::new().with_mtu(1_232), Authority::new());
        let mut nodes = cluster(&network, &authority, &modes).await;
        let mut streams: Vec<_> = nodes.iter().map(Node::events).collect();
        for node in &nodes {
            node.send_event("deploy", vec![1; 300]).await.expect("an event");
        }
        for events in &mut streams {
            let mut origins = Vec::new();
            for _ in 0..nodes.len() {
                origins.push(next_origin(events).await);
            }
            origins.sort();
            assert_eq!(origins, ["n1", "n2", "n3", "n4", "n5"], "{modes:?}");
        }
        // These pairs reach each other through relays.
        for (a, b) in [(1, 2), (2, 3), (3, 5)] {
            network.cut(addr(a), addr(b));
        }
        sleep(Duration::from_secs(60)).await;
        for node in &nodes {
            assert_eq!(node.members().live_count(), 5, "{modes:?} {:?}", node.members());
            assert_eq!(counters(node).await.names_refused, 0, "{modes:?}");
        }
        network.heal_all();
        nodes.remove(3).leave().await.expect("a running node");
        for node in &nodes {
            until(node, "n4 is gone", |node| node.members().live_count() == 4).await;
            assert_eq!(state(node, "n4"), Some(MemberState::Left), "{modes:?}");
        }
    }
}

/// A member with a valid certificate says what only another member may say.
#[tokio::test(start_paused = true)]
async fn insider_cannot_act_as_another_member() {
    let (network, authority) = (Network::new().with_mtu(1_232), Authority::new());
    let nodes = cluster(&network, &authority, &[Mode::Require; 3]).await;
    let insider = transport(&network, 9, authority.identity("n9"), Mode::Require);
    let codec = ProtobufCodec::new("swim").expect("a valid name");
    let packet = |messages: &[GossipMessage]| {
        let mut packet = BytesMut::new();
        codec.start(&mut packet);
        for message in messages {
            codec.append(message, &mut packet);
        }
        packet
    };
    let update = |id: &str, state, incarnation, number| MemberUpdate {
        id: id.into(),
        state,
        incarnation,
        address: Some(addr(number)),
        metadata: Some(HashMap::new()),
    };
    let gossip = |update| GossipMessage::Gossip { updates: vec![update] };
    // The insider is a member itself.
    let mut stream = insider.connect(addr(1)).await.expect("a stream");
    let alive = gossip(update("n9", MemberState::Alive, 1 << 40, 9));
    let hello = packet(&[alive, GossipMessage::SyncRequest { from: "n9".into() }]);
    stream.write_u32(hello.len() as u32).await.expect("a stream");
    stream.write_all(&hello).await.expect("a stream");
    stream.shutdown().await.expect("a stream");
    stream.read_to_end(&mut Vec::new()).await.expect("an answer");
    until(&nodes[0], "the insider is a member", |node| state(node, "n9").is_some()).await;

    let mut events = nodes[0].events();
    let victim = nodes[0].members().get("n2").expect("a member").clone();
    let event = UserEvent { origin: "n2".into(), name: "forged".into(), payload: Vec::new() };
    let event = Notice {
        stamp: Stamp { ltime: 1, id: 1 },
        after: [].into(),
        said: Said::Whole(UserNotice::Event(event.into())),
        hop: Hop::default(),
    };
    let answer = GossipMessage::QueryAnswer {
        query: 1,
        from: "n2".into(),
        to: "n1".into(),
        relay: false,
        payload: None,
        declined: Some(Decline::Busy),
    };
    let left = update("n2", MemberState::Left, victim.incarnation + 1, 2);
    let moved = update("n2", MemberState::Alive, victim.incarnation + 1, 9);
    let forgeries = [
        GossipMessage::Ping { seq: 1, from: "n2".into() },
        GossipMessage::Ack { seq: 1, from: "n2".into() },
        GossipMessage::Notices { notices: vec![event] },
        answer,
        gossip(left),
        gossip(moved),
    ];
    for _ in 0..20 {
        for forgery in &forgeries {
            insider.send_to(addr(1), &packet(std::slice::from_ref(forgery))).expect("a datagram");
        }
        sleep(Duration::from_millis(100)).await;
        let known = nodes[0].members().get("n2").expect("a member").clone();
        assert_eq!((known.state, known.address), (MemberState::Alive, addr(2)));
    }
    while let Some(item) = events.try_next() {
        assert!(!matches!(item, EventItem::User(_)), "{item:?}");
    }
    let counters = counters(&nodes[0]).await;
    assert!(counters.names_refused >= 20 && counters.signatures_refused >= 60, "{counters:?}");
}

#[tokio::test(start_paused = true)]
async fn connections_end_with_their_members() {
    let (network, authority) = (Network::new(), Authority::new());
    let first = Arc::new(transport(&network, 1, authority.identity("n1"), Mode::Require));
    let options = Options { seed: Some(1), ..Options::lan() };
    let builder = Node::builder().name("n1").transport(Arc::clone(&first)).options(options);
    let mut nodes = vec![builder.spawn().await.unwrap()];
    for number in 2..=4 {
        nodes.push(node(&network, &authority, number, Mode::Require).await);
    }
    until(&nodes[0], "all are alive", |node| node.members().live_count() == 4).await;
    assert_eq!(first.connections(), 3);

    // Neither member can close its connection itself.
    network.freeze(addr(3));
    nodes[3].leave().await.unwrap();
    network.cut(addr(1), addr(4));
    until(&nodes[0], "two are gone", |node| node.members().live_count() == 2).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(first.connections(), 1);

    network.thaw(addr(3));
    until(&nodes[0], "one has returned", |node| node.members().live_count() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn handshake_that_begins_with_its_close_leaves_nothing() {
    let (network, authority) = (Network::new(), Authority::new());
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let _server = transport(&network, 1, authority.identity("n1"), Mode::Require);
    sleep(Duration::from_secs(1)).await;
    let before = tasks();

    let client = transport(&network, 2, authority.identity("n2"), Mode::Require);
    network.cut(addr(1), addr(2));
    client.send_to(addr(1), b"lost").unwrap();
    sleep(Duration::from_secs(1)).await;
    network.heal_all();
    drop(client);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(tasks(), before);
}

#[tokio::test(start_paused = true)]
async fn answers_arrive_over_lossy_quic() {
    let (network, authority) = (Network::new(), Authority::new());
    let (mut nodes, mut faults) = (Vec::new(), Vec::new());
    for number in 1..=8 {
        let name = format!("n{number}");
        let inner = Faulty::new(network.bind(addr(number)).expect("a free address"), number.into());
        faults.push(inner.faults());
        let transport = QuicTransport::over(inner, authority.identity(&name), Mode::Require);
        let options = Options { seed: Some(number.into()), ..Options::lan() };
        let builder = Node::builder().name(name).transport(transport).options(options);
        let node = builder.join([addr(1).to_string()]).spawn().await.expect("a node");
        node.handle_queries("load", async |_| Ok("0.7".into()));
        nodes.push(node);
    }
    sleep(Duration::from_secs(15)).await;
    faults.iter().for_each(|it| it.set_loss(0.05));
    for asker in &nodes {
        let mut answers = asker.query(Query::new("load")).await.expect("a running node");
        for _ in &nodes {
            assert!(answers.next_answer().await.is_some(), "{}", asker.name());
        }
    }
}
