//! Tests of the question whether other members reach a joining agent. Virtual time.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::access::Subnet;
use swim_cluster::diagnostics::{Info, Unreached, UnreachedReason};
use swim_cluster::{Node, NodeBuilder};
use swim_core::{GossipMessage, MemberState, Options};
use swim_transport::{Direction, Faults, Faulty, MemoryTransport, Network, Protocol, Transport};
use swim_wire::{Codec, DecodeError, Decoded, ProtobufCodec};
use tokio::time::Instant;

use crate::support::log::Log;
use crate::support::rerouted::{BALANCER, balanced};
use crate::support::{
    Buffered, Raw, SEED, addr, alive, buffered, builder, cluster, hosts, node_builder, options,
    over, spawn, state,
};

/// January 2070, in seconds since 1970.
const FUTURE: u32 = 3_155_760_000;

/// Waits until the state of an agent satisfies `wanted`. Fails after a minute.
async fn info(agent: &Node, what: &str, wanted: impl Fn(&Info) -> bool) -> Info {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let info = agent.info().await.unwrap();
        if wanted(&info) {
            return info;
        }
        assert!(Instant::now() < deadline, "{} timed out waiting for {what}: {info:?}", info.name);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn ready(agent: &Node) -> Info {
    info(agent, "the end of the join", |info| info.ready).await
}

/// Waits until an agent that is not ready knows why.
async fn unreached(agent: &Node) -> Unreached {
    let info = info(agent, "a reason", |info| info.unreached.is_some()).await;
    assert!(!info.ready, "{info:?}");
    info.unreached.unwrap()
}

/// Number of members behind the load balancer.
const BALANCED: u8 = 20;

/// Blocks all that goes to other hosts. Streams that they open still work.
fn block_outbound(faults: &Faults) {
    faults.block_protocol(Protocol::Udp, Direction::Outbound);
    faults.refuse_all();
}

fn without_outbound(inner: MemoryTransport) -> Faulty<MemoryTransport> {
    let transport = Faulty::new(inner, 0);
    block_outbound(&transport.faults());
    transport
}

/// A codec that skips the messages about reachability, as a bare core does.
struct Bare(ProtobufCodec);

impl Codec for Bare {
    fn start(&self, packet: &mut BytesMut) {
        self.0.start(packet);
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        match message {
            GossipMessage::Reachability { .. } | GossipMessage::Signatures { .. } => 0,
            _ => self.0.encoded_len(message),
        }
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        match message {
            GossipMessage::Reachability { .. } | GossipMessage::Signatures { .. } => {}
            _ => self.0.append(message, packet),
        }
    }

    fn decode(
        &self,
        packet: &[u8],
        messages: &mut Vec<GossipMessage>,
    ) -> Result<Decoded, DecodeError> {
        let decoded = self.0.decode(packet, messages);
        messages.retain(|message| !matches!(message, GossipMessage::Reachability { .. }));
        decoded
    }
}

#[tokio::test(start_paused = true)]
async fn reached_agent_is_ready_soon_after_join() {
    let network = Network::new();
    let seed = spawn(&network, 1).await;
    assert!(seed.info().await.unwrap().ready, "an agent without seeds is ready at once");
    let mut agents = Vec::new();
    for number in 2..=32 {
        agents.push(spawn(&network, number).await);
    }
    let start = Instant::now();
    for agent in &agents {
        let info = ready(agent).await;
        assert_eq!((info.joined, info.unreached), (true, None));
    }
    assert!(start.elapsed() < Duration::from_millis(150), "{:?}", start.elapsed());
    assert_eq!(seed.members().count(MemberState::Alive), 32);
    drop(seed);
    assert!(agents[0].info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn wrong_advertised_address_is_reported() {
    Log::start();
    let network = Network::new();
    let _seed = spawn(&network, 1).await;
    let other_port = SocketAddr::new(addr(2).ip(), 7);
    let loopback = SocketAddr::from(([127, 0, 0, 1], 7946));
    let mut agents = Vec::new();
    for (number, advertised) in [(2, other_port), (3, addr(66)), (4, loopback)] {
        agents.push(builder(&network, number).advertise(advertised).spawn().await.unwrap());
    }
    let start = Instant::now();
    let mut texts = Vec::new();
    for agent in &agents {
        let unreached = unreached(agent).await;
        assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
        assert_eq!((unreached.reason, unreached.member), (UnreachedReason::NoAnswer, addr(1)));
        let text = unreached.to_string();
        assert!(text.contains(&agent.advertise_addr().to_string()), "{text}");
        assert!(text.contains("`advertise`"), "{text}");
        texts.push(text);
    }
    tokio::time::sleep(Duration::from_secs(200)).await;
    let lines = Log::lines();
    let count = |text: &str, more: &str| {
        lines.iter().filter(|line| line.contains(text) && line.contains(more)).count()
    };
    for (agent, text) in agents.iter().zip(&texts) {
        assert!((3..=4).contains(&count(text, "")), "once a minute: {}", count(text, ""));
        // The seed logs it, and so may the others.
        assert!((1..=3).contains(&count("open for UDP and TCP?", agent.name())));
        assert!(!agent.info().await.unwrap().ready);
    }
}

#[tokio::test(start_paused = true)]
async fn agent_is_ready_when_firewall_opens() {
    let network = Network::new();
    let outbound = without_outbound(network.bind(addr(1)).unwrap());
    let faults = outbound.faults();
    let _seed = over(outbound, 1).spawn().await.unwrap();
    let agent = spawn(&network, 2).await;
    assert_eq!(unreached(&agent).await.reason, UnreachedReason::NoAnswer);
    faults.clear();
    assert_eq!(ready(&agent).await.unreached, None);
    // A later fault of the network is a matter of failure detection.
    block_outbound(&faults);
    tokio::time::sleep(Duration::from_secs(100)).await;
    assert!(agent.info().await.unwrap().ready);
}

/// Builds agent 2, and agent 1 that rejects it.
async fn rejected(
    seed: impl FnOnce(NodeBuilder<Buffered>) -> NodeBuilder<Buffered>,
    agent: impl FnOnce(NodeBuilder<Buffered>) -> NodeBuilder<Buffered>,
) -> (Unreached, String) {
    let network = Network::new();
    let seed = seed(builder(&network, 1)).spawn().await.unwrap();
    let agent = agent(builder(&network, 2)).spawn().await.unwrap();
    let unreached = unreached(&agent).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!((seed.members().len(), agent.members().len()), (1, 1), "neither lists the other");
    let error = agent.join(vec![SEED.to_owned()]).await.unwrap_err();
    (unreached, error.to_string())
}

#[tokio::test(start_paused = true)]
async fn rejected_agent_knows_the_reason() {
    let allow: [Subnet; 2] = hosts(&[1, 2]).try_into().unwrap();
    let at_66 = |agent: NodeBuilder<_>| agent.advertise(addr(66));
    let (unreached, error) = rejected(|seed| seed.allow(allow), at_66).await;
    assert_eq!(unreached.reason, UnreachedReason::AddressNotAllowed);
    assert!(error.contains("`allow`"), "{error}");
    let (unreached, error) = rejected(|seed| seed.max_members(1), |agent| agent).await;
    assert_eq!(unreached.reason, UnreachedReason::TableFull);
    assert!(error.contains("`max_members`"), "{error}");
    let veto = |seed: NodeBuilder<_>| seed.admit(|_| Err("no".to_owned()));
    let (unreached, error) = rejected(veto, |agent| agent).await;
    assert_eq!(unreached.reason, UnreachedReason::Rejected);
    assert!(error.contains("its log has the reason"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn clocks_decades_apart_prevent_a_join() {
    Log::start();
    let at = |boot_epoch| {
        let options = Options { boot_epoch, ..options(9) };
        move |agent: NodeBuilder<_>| agent.options(options)
    };
    for (seed, agent) in [(1_800_000_000, FUTURE), (FUTURE, 1_800_000_000)] {
        let (unreached, error) = rejected(at(seed), at(agent)).await;
        assert_eq!(unreached.reason, UnreachedReason::ClockAhead);
        assert!(error.contains("set the clocks"), "{error}");
    }
    let lines = Log::lines();
    let by_seed = lines.iter().filter(|line| line.contains("member rejected: its clock")).count();
    assert_eq!(by_seed, 2, "{lines:?}");
}

#[tokio::test(start_paused = true)]
async fn bare_member_completes_the_join() {
    let network = Network::new();
    let bare = Bare(ProtobufCodec::new("swim").unwrap());
    let _seed = builder(&network, 1).codec(bare).spawn().await.unwrap();
    let start = Instant::now();
    // The agent cannot be reached, but the bare member does not say so.
    let agent = builder(&network, 2).advertise(addr(66)).spawn().await.unwrap();
    assert_eq!(ready(&agent).await.unreached, None);
    assert!(start.elapsed() < Duration::from_millis(100), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn members_with_an_bare_codec_become_ready() {
    let network = Network::new();
    let mut agents = Vec::new();
    for number in 1..=3 {
        let bare = Bare(ProtobufCodec::new("swim").unwrap());
        agents.push(builder(&network, number).codec(bare).spawn().await.unwrap());
    }
    let start = Instant::now();
    for agent in &agents {
        assert_eq!(ready(agent).await.unreached, None);
        alive(agent, 3).await;
    }
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn another_member_is_asked_if_first_is_gone() {
    let network = Network::new();
    let outbound = without_outbound(network.bind(addr(1)).unwrap());
    let seed = over(outbound, 1).spawn().await.unwrap();
    let other = spawn(&network, 3).await;
    alive(&other, 2).await;
    let agent = spawn(&network, 2).await;
    alive(&agent, 3).await;
    assert!(!agent.info().await.unwrap().ready);
    seed.abort().await;
    let start = Instant::now();
    ready(&agent).await;
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
    state(&agent, "n1", MemberState::Dead).await;
}

#[tokio::test(start_paused = true)]
async fn another_member_can_disprove_a_no() {
    let network = Network::new();
    let outbound = without_outbound(network.bind(addr(1)).unwrap());
    let _seed = over(outbound, 1).spawn().await.unwrap();
    let other = spawn(&network, 3).await;
    alive(&other, 2).await;
    let agent = spawn(&network, 2).await;
    assert_eq!(unreached(&agent).await.member, addr(1));
    let start = Instant::now();
    assert_eq!(ready(&agent).await.unreached, None);
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn bare_member_completes_join_after_rejection() {
    let network = Network::new();
    let _full = builder(&network, 1).max_members(1).spawn().await.unwrap();
    let agent = spawn(&network, 2).await;
    assert_eq!(unreached(&agent).await.reason, UnreachedReason::TableFull);
    let bare = node_builder().name("n3").transport(buffered(network.bind(addr(3)).unwrap()));
    let bare = bare.codec(Bare(ProtobufCodec::new("swim").unwrap())).options(options(3));
    let _older = bare.spawn().await.unwrap();
    agent.join(vec![addr(3).to_string()]).await.unwrap();
    let start = Instant::now();
    assert_eq!(ready(&agent).await.unreached, None);
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn bare_member_cannot_disprove_a_no() {
    let network = Network::new();
    let _seed = spawn(&network, 1).await;
    let bare = Bare(ProtobufCodec::new("swim").unwrap());
    let bare = builder(&network, 3).codec(bare).spawn().await.unwrap();
    alive(&bare, 2).await;
    let agent = builder(&network, 2).advertise(addr(66)).spawn().await.unwrap();
    unreached(&agent).await;
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let info = agent.info().await.unwrap();
        assert!(!info.ready && info.unreached.is_some(), "{info:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn loopback_address_is_reached_on_one_host_only() {
    let network = Network::new();
    let _seed = spawn(&network, 1).await;
    let loopback = |port| network.bind(SocketAddr::from(([127, 0, 0, 1], port))).unwrap();
    let agent = over(loopback(1), 2).spawn().await.unwrap();
    assert_eq!(unreached(&agent).await.reason, UnreachedReason::NoAnswer);
    // All members of a test cluster may use loopback addresses.
    let seed = over(loopback(2), 1).spawn().await.unwrap();
    let seed = seed.advertise_addr().to_string();
    ready(&over(loopback(3), 3).join([seed]).spawn().await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn agent_behind_load_balancer_becomes_ready() {
    let network = Network::new();
    let _members = cluster(&network, BALANCED).await;
    let streams = AtomicU8::new(0);
    let transport = balanced(&network, 200, move || 1 + streams.fetch_add(1, Relaxed) % BALANCED);
    let agent = node_builder().name("n200").transport(buffered(transport)).options(options(99));
    let agent = agent.join([addr(BALANCER).to_string()]).spawn().await.unwrap();
    let start = Instant::now();
    ready(&agent).await;
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn questions_cause_few_bytes_at_a_victim() {
    let network = Network::new();
    let _agent = spawn(&network, 1).await;
    let (raw, victim) = (Raw::new(&network, 99), network.bind(addr(66)).unwrap());
    let mut sent = 0;
    for name in ["x", &"n".repeat(255)] {
        let question = GossipMessage::Reachability {
            node: name.into(),
            address: victim.local_addr(),
            incarnation: 1 << 32,
            answer: None,
        };
        // Only the first question of a packet counts.
        for questions in [1, 20] {
            let messages = vec![question.clone(); questions];
            let (_, answers) = raw.ask(1, &messages).await;
            assert!(matches!(answers[..], [GossipMessage::Reachability { .. }]), "{answers:?}");
        }
        sent += raw.packet(std::slice::from_ref(&question)).len();
        raw.send(1, &[question]);
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    let traffic = network.traffic(addr(1), victim.local_addr());
    assert!((1..=3 * sent as u64).contains(&traffic.bytes), "{traffic:?} for {sent}");
    assert_eq!(traffic.streams, 0);
}

#[tokio::test(start_paused = true)]
async fn refused_join_is_logged_once_per_host() {
    Log::start();
    let network = Network::new();
    let _seed = builder(&network, 1).allow(hosts(&[1, 2])).spawn().await.unwrap();
    let other_cluster = builder(&network, 2).cluster("other").spawn().await.unwrap();
    let outside = spawn(&network, 3).await;
    tokio::time::sleep(Duration::from_secs(300)).await;
    for (agent, why) in [(&other_cluster, "\"other\""), (&outside, "outside of the networks")] {
        assert!(!agent.info().await.unwrap().ready);
        let mut lines = Log::lines();
        lines.retain(|line| line.contains("join refused") && line.contains(why));
        assert_eq!(lines.len(), 1, "{lines:?}");
    }
}

#[cfg(feature = "seal")]
#[tokio::test(start_paused = true)]
async fn each_wrong_setting_is_logged_once() {
    use swim_cluster::keys::{Keyring, Mode};

    Log::start();
    let network = Network::new();
    let [ring, other] = [(); 2].map(|()| Keyring::new(crate::support::encryption::new_key()));
    let seed = builder(&network, 1).cluster("production").seal(ring.clone(), Mode::Require);
    let _seed = seed.spawn().await.unwrap();
    let _plain_seed = over(network.bind(addr(9)).unwrap(), 1).spawn().await.unwrap();
    // The operator of two hosts corrects one setting after the other.
    for (ring, seed, why) in [
        (None, 1, "plaintext packet"),
        (Some(&other), 1, "not in this node's keyring"),
        (Some(&ring), 1, "the cluster name is probably not \"production\""),
        (Some(&ring), 9, "this agent has no keys"),
    ] {
        let mut agents = Vec::new();
        for number in [2, 3] {
            let mut agent = builder(&network, number).cluster("prod");
            if let Some(ring) = ring {
                agent = agent.seal(ring.clone(), Mode::Require);
            }
            let agent = agent.spawn().await.unwrap();
            agent.set_seeds(vec![addr(seed).to_string()]).await.unwrap();
            agents.push(agent);
        }
        tokio::time::sleep(Duration::from_secs(120)).await;
        for agent in agents {
            let host = format!("{}:", agent.local_addr().ip());
            let mut lines = Log::lines();
            lines
                .retain(|it| it.contains("join refused") && it.contains(why) && it.contains(&host));
            assert_eq!(lines.len(), 1, "{why}: {:?}", Log::lines());
            agent.abort().await;
        }
    }
}
