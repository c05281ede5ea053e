//! Tests of unknown peers: which answers they get, and that they do no damage. Virtual time.

use std::time::Duration;

use crate::support::{
    Raw, SEED, addr, alive, buffered, builder, cluster, crowd, gossip_of, member, node_builder,
    options, over, sized, spawn, state, without_validation,
};
use swim_cluster::Node;
use swim_cluster::diagnostics::Incident;
use swim_core::{Digest, EventKind, GossipMessage, MemberState, Options, Recent};
use swim_transport::{Network, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const WHILE: Duration = Duration::from_secs(1);

/// Sends one datagram as an unknown peer. Returns the bytes sent, the bytes received and the
/// answers.
async fn answered(raw: &Raw, messages: &[GossipMessage]) -> (usize, usize, Vec<GossipMessage>) {
    let sent = raw.send(1, messages);
    let (bytes, answers) = raw.recv_for(WHILE).await;
    assert!(bytes <= 3 * sent, "{bytes} bytes for {sent}: {answers:?}");
    (sent, bytes, without_validation(answers))
}

/// Starts an agent that has much to gossip: a large view, a full queue and metadata.
async fn busy_agent(network: &Network) -> (Node, Raw) {
    let metadata = [("note", "x".repeat(400))];
    let agent = builder(network, 1).metadata(metadata).spawn().await.unwrap();
    let raw = Raw::new(network, 99);
    raw.ask(1, &[GossipMessage::Sync { members: crowd(60) }]).await;
    crate::support::until(&agent, "the crowd", |members| members.len() == 61).await;
    (agent, raw)
}

#[tokio::test(start_paused = true)]
async fn ping_of_unknown_peer_gets_only_an_ack() {
    let network = Network::new();
    let (agent, raw) = busy_agent(&network).await;
    let ping = GossipMessage::Ping { seq: 7, from: "newcomer".into() };
    let (_, _, answers) = answered(&raw, &[ping]).await;
    assert!(matches!(&answers[..], [GossipMessage::Ack { seq: 7, .. }]), "{answers:?}");
    agent.update_metadata("note", "new text").await.unwrap();
    // The same holds for a ping with the name of a member at another address.
    let ping = GossipMessage::Ping { seq: 8, from: "crowd-5".into() };
    let (_, _, answers) = answered(&raw, &[ping]).await;
    assert!(matches!(&answers[..], [GossipMessage::Ack { seq: 8, .. }]), "{answers:?}");
}

#[tokio::test(start_paused = true)]
async fn member_list_request_by_datagram_is_dropped() {
    let network = Network::new();
    let (agent, raw) = busy_agent(&network).await;
    let request = GossipMessage::SyncRequest { from: "newcomer".into() };
    assert_eq!(answered(&raw, std::slice::from_ref(&request)).await.1, 0);
    assert_eq!(agent.info().await.unwrap().counters.sync_requests_dropped, 1);
    let (_, answers) = raw.ask(1, &[request]).await;
    let [GossipMessage::Sync { members }] = &answers[..] else { panic!("{answers:?}") };
    assert_eq!(members.len(), 61);
    assert!(agent.members().get("newcomer").is_none(), "a request adds no member");
}

#[tokio::test(start_paused = true)]
async fn datagram_cannot_answer_a_join_request() {
    let network = Network::new();
    let joiner = spawn(&network, 2).await;
    // The seed itself does not run.
    let forger = Raw::new(&network, 1);
    tokio::time::sleep(WHILE).await;
    let recent = Recent { clock: 1, above: 1, upto: 1, hash: 0 };
    forger.send(2, &[GossipMessage::Recent { recent }, GossipMessage::Sync { members: vec![] }]);
    tokio::time::sleep(WHILE).await;
    let info = joiner.info().await.unwrap();
    assert_eq!(info.counters.views_dropped, 2);
    assert!(info.join_attempts.is_some(), "it goes on asking");
}

#[tokio::test(start_paused = true)]
async fn requests_in_one_packet_are_limited() {
    let network = Network::new();
    let (agent, raw) = busy_agent(&network).await;
    let request = GossipMessage::SyncRequest { from: "newcomer".into() };
    let (_, answers) = raw.ask(1, &vec![request; 1_000]).await;
    assert!((1..=4).contains(&answers.len()), "{}", answers.len());
    assert_eq!(agent.info().await.unwrap().counters.requests_dropped, 996);
}

#[tokio::test(start_paused = true)]
async fn digests_of_unknown_peers_are_rate_limited() {
    let network = Network::new();
    let (agent, raw) = busy_agent(&network).await;
    let versions = Digest::Versions { of: 1, buckets: vec![0], versions: vec![1] };
    let digest = GossipMessage::Digest { digest: versions };
    raw.send(1, &vec![digest.clone(); 1_000]);
    tokio::time::sleep(2 * WHILE).await;
    assert_eq!(agent.info().await.unwrap().counters.requests_dropped, 968);
    for _ in 0..100 {
        raw.send(1, std::slice::from_ref(&digest));
    }
    tokio::time::sleep(WHILE).await;
    assert_eq!(agent.info().await.unwrap().counters.requests_dropped, 968 + 68);
}

/// Checks that the answers to a digest contain requests at most, and no updates.
fn assert_no_updates(answers: &[GossipMessage]) {
    for answer in answers {
        let GossipMessage::Delta { updates, .. } = answer else { panic!("{answers:?}") };
        assert!(updates.is_empty(), "{answers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn digests_and_suspicions_are_not_amplified() {
    let network = Network::new();
    let (agent, raw) = busy_agent(&network).await;
    answered(&raw, &[GossipMessage::Digest { digest: Digest::View { hash: 1 } }]).await;
    let hashes = vec![5; 4];
    answered(&raw, &[GossipMessage::Digest { digest: Digest::Buckets { hashes } }]).await;
    let versions = Digest::Versions { of: 1, buckets: vec![0], versions: vec![1] };
    let (_, _, answers) = answered(&raw, &[GossipMessage::Digest { digest: versions }]).await;
    assert_no_updates(&answers);
    // The same holds for a large datagram, which would allow a large answer.
    let padding = vec![5; 3_000];
    let versions = Digest::Versions { of: 1, buckets: vec![0], versions: padding };
    let (_, _, answers) = answered(&raw, &[GossipMessage::Digest { digest: versions }]).await;
    assert_no_updates(&answers);
    answered(&raw, &[gossip_of("n1", addr(1), MemberState::Dead)]).await;
    answered(&raw, &[GossipMessage::Sync { members: vec![member("n1", addr(5))] }]).await;
    let delta = GossipMessage::Delta { updates: Vec::new(), wanted: vec![1, 2, 3] };
    answered(&raw, &[delta]).await;
    let traffic = network.traffic(addr(1), addr(99));
    assert_eq!(traffic.streams, 0, "no stream to an unvalidated address");
    assert!(agent.info().await.unwrap().counters.answers_withheld > 0);
    assert_eq!(agent.members().local().state, MemberState::Alive);
}

#[tokio::test(start_paused = true)]
async fn known_member_receives_all_pending_updates() {
    let network = Network::new();
    let (_agent, raw) = busy_agent(&network).await;
    raw.introduce("raw", 1).await;
    let ping = GossipMessage::Ping { seq: 7, from: "raw".into() };
    let sent = raw.send(1, &[ping]);
    let (bytes, answers) = raw.recv_for(Duration::from_millis(10)).await;
    assert!(bytes > 3 * sent, "{bytes} {answers:?}");
}

#[tokio::test(start_paused = true)]
async fn packets_of_another_cluster_are_dropped() {
    let network = Network::new();
    let agents = cluster(&network, 2).await;
    let other = over(network.bind(addr(3)).unwrap(), 3).cluster("other").spawn().await.unwrap();
    let error = other.join(vec![SEED.to_owned()]).await.unwrap_err();
    assert!(error.to_string().contains("the cluster name"), "{error}");
    assert!(agents[0].info().await.unwrap().counters.refused_cluster > 0);
    assert_eq!(agents[0].members().len(), 2);
    assert_eq!(other.members().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn garbage_does_not_stop_an_agent() {
    let network = Network::new();
    let agent = spawn(&network, 1).await;
    let raw = Raw::new(&network, 99);
    let mut noise = 0x2545_f491_u32;
    let mut garbage = |len: usize| -> Vec<u8> {
        let mut byte = || {
            noise = noise.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (noise >> 24) as u8
        };
        (0..len).map(|_| byte()).collect()
    };
    for len in 0..500 {
        raw.transport.send_to(addr(1), &garbage(len)).unwrap();
        let mut packet = raw.packet(&[gossip_of("x", addr(98), MemberState::Alive)]);
        let at = len % packet.len();
        packet[at] ^= 1 << (len % 8);
        raw.transport.send_to(addr(1), &packet).unwrap();
    }
    for len in 0..100 {
        let mut stream = raw.transport.connect(addr(1)).await.unwrap();
        // The agent may have closed the stream already.
        let _ = stream.write_all(&garbage(len * 7)).await;
        drop(stream);
        tokio::task::yield_now().await;
    }
    tokio::time::sleep(WHILE).await;
    let counters = agent.info().await.unwrap().counters;
    assert!(counters.refused_malformed > 100, "{counters:?}");
    assert!(counters.streams_failed > 50, "{counters:?}");
    assert_eq!(counters.datagrams_received, 1_000);
    let second = spawn(&network, 2).await;
    state(&second, "n1", MemberState::Alive).await;
}

#[tokio::test(start_paused = true)]
async fn idle_streams_are_closed_while_others_are_served() {
    let network = Network::new();
    let first = spawn(&network, 1).await;
    let raw = Raw::new(&network, 99);
    let mut idle = Vec::new();
    for _ in 0..60 {
        idle.push(raw.transport.connect(addr(1)).await.unwrap());
    }
    let second = spawn(&network, 2).await;
    alive(&second, 2).await;
    // Idle streams get a quarter of the slots at a time, for two seconds each.
    tokio::time::sleep(Duration::from_secs(9)).await;
    for stream in &mut idle {
        assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0, "closed");
    }
    assert_eq!(first.info().await.unwrap().counters.streams_failed, 60);
}

#[tokio::test(start_paused = true)]
async fn large_view_is_sent_by_stream() {
    let network = Network::new().with_mtu(1_400);
    let first = spawn(&network, 1).await;
    let raw = Raw::new(&network, 99);
    raw.ask(1, &[GossipMessage::Sync { members: crowd(300) }]).await;
    assert_eq!(first.members().len(), 301);
    let second = over(network.bind(addr(2)).unwrap(), 2).options(options(2)).spawn().await.unwrap();
    crate::support::until(&second, "all members", |members| members.len() == 302).await;
    let traffic = network.traffic(addr(1), addr(2));
    assert!(traffic.stream_bytes > 300 * 10, "{traffic:?}");
    assert_eq!(first.info().await.unwrap().counters.transport_errors, 0);
}

/// Starts two agents with the same name and metadata of these sizes in a cluster of three. Checks
/// that all five agents report the name conflict.
async fn check_name_conflict(bytes: [usize; 2]) {
    let network = Network::new();
    let agents = cluster(&network, 3).await;
    let other_seed =
        node_builder().name("n20").transport(buffered(network.bind(addr(20)).unwrap()));
    let other_seed = other_seed.options(options(20)).spawn().await.unwrap();
    let duplicate = |(number, bytes): (u8, usize), seed: u8| {
        let options = Options { boot_epoch: number.into(), ..options(number.into()) };
        let metadata = (bytes > 0).then(|| ("note", "x".repeat(bytes)));
        let node = node_builder().transport(buffered(network.bind(addr(number)).unwrap()));
        node.join([addr(seed).to_string()]).name("db-1").options(options).metadata(metadata).spawn()
    };
    // The second agent has the greater address and therefore keeps the name.
    let first = duplicate((10, bytes[0]), 1).await.unwrap();
    alive(&agents[0], 4).await;
    let second = duplicate((200, bytes[1]), 20).await.unwrap();
    // A newcomer would be refused, but here two clusters merge that both have the name.
    alive(&other_seed, 2).await;
    other_seed.join(vec![addr(1).to_string()]).await.unwrap();
    let reported = async |agent: &Node| {
        let places = [addr(10), addr(200)];
        agent.history("db-1").await.unwrap().into_iter().any(|incident| match incident {
            Incident::Event(event) => {
                let both = [event.address, event.old_address.unwrap_or(event.address)];
                matches!(event.kind, EventKind::Conflict | EventKind::Refuted)
                    && places.iter().all(|place| both.contains(place))
            }
            _ => false,
        })
    };
    let counted = async |agent: &Node| agent.info().await.unwrap().stats.conflicts > 0;
    for agent in agents.iter().chain([&first, &second]) {
        let what = format!("{} at {} with {bytes:?}", agent.name(), agent.local_addr());
        for _ in 0..120 {
            if reported(agent).await && counted(agent).await {
                break;
            }
            tokio::time::sleep(WHILE).await;
        }
        assert!(reported(agent).await, "{what} did not report both addresses");
        assert!(counted(agent).await, "{what} did not count the conflict");
    }
    tokio::time::sleep(30 * WHILE).await;
    for agent in &agents {
        assert_eq!(agent.members().get("db-1").unwrap().address, addr(200), "{bytes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn name_conflict_is_reported_for_any_metadata_size() {
    let sizes = [[0, 0], [500, 0], [0, 500], [500, 500], [8, 8], [0, 8], [8, 0], [60, 60]];
    for bytes in sizes.into_iter().take(sized(4, sizes.len())) {
        check_name_conflict(bytes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn streams_to_retired_seed_are_counted_apart() {
    let network = Network::new();
    let _first = spawn(&network, 1).await;
    let second = spawn(&network, 2).await;
    second.join(vec![addr(9).to_string()]).await.unwrap_err();
    let counters = second.info().await.unwrap().counters;
    assert!(counters.streams_failed > 0);
    assert_eq!(counters.streams_failed_no_member, counters.streams_failed);
}
