//! Agents on an in-memory network, and functions that wait for a state.
#![allow(dead_code, reason = "each test file uses a part of it")]

mod buffered;
#[cfg(feature = "dns")]
pub(crate) mod dns;
#[cfg(feature = "seal")]
pub(crate) mod encryption;
pub(crate) mod identifying;
pub(crate) mod log;
pub(crate) mod namespace;
pub(crate) mod rerouted;
pub(crate) mod skip;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use bytes::BytesMut;
use swim_cluster::access::Subnet;
use swim_cluster::{EventItem, EventStream, MemberEvent, Members, Node, NodeBuilder};
use swim_core::{EventKind, GossipMessage, Kind, Member, MemberState, MemberUpdate, Options};
use swim_transport::{MemoryStream, MemoryTransport, Network, Transport};
use swim_wire::{Codec, ProtobufCodec, encode_frame_header};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) use buffered::{Buffered, buffered};

pub(crate) const SEED: &str = "10.0.0.1:7946";

/// Returns the address of the agent with that number.
pub(crate) fn addr(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 7946))
}

/// Returns options with short intervals and a fixed random seed.
pub(crate) fn options(seed: u64) -> Options {
    Options { seed: Some(seed), boot_epoch: 1, ..Options::local() }
}

/// A system clock that keeps pace with the runtime's time. The real one goes on while virtual time
/// stands still, as on a busy machine. A node takes that for a sleep of its host.
pub(crate) fn runtime_clock() -> SystemTime {
    static ORIGIN: LazyLock<(Instant, SystemTime)> =
        LazyLock::new(|| (Instant::now(), SystemTime::now()));
    let (origin, system_origin) = *ORIGIN;
    let now = tokio::time::Instant::now().into_std();
    // A paused runtime can be behind the origin. One of the two differences is zero.
    system_origin + now.duration_since(origin) - origin.duration_since(now)
}

/// Returns the default builder, with a system clock that suits virtual time.
pub(crate) fn node_builder() -> NodeBuilder {
    Node::builder().system_clock(runtime_clock)
}

/// Builds agent `n<number>` at `addr(number)`. All but the first one join through the first one.
pub(crate) fn builder(network: &Network, number: u8) -> NodeBuilder<Buffered> {
    let transport = network.bind(addr(number)).expect("a free address");
    over(transport, number)
}

/// Builds the same agent over any transport, whose streams become [`Buffered`].
pub(crate) fn over<T: Transport>(transport: T, number: u8) -> NodeBuilder<Buffered<T>> {
    let seeds = (number != 1).then_some(SEED);
    node_builder()
        .name(format!("n{number}"))
        .transport(buffered(transport))
        .options(options(number.into()))
        .join(seeds)
}

pub(crate) async fn spawn(network: &Network, number: u8) -> Node {
    builder(network, number).spawn().await.expect("an agent")
}

/// Starts agents 1 to `count` and waits until they know each other.
pub(crate) async fn cluster(network: &Network, count: u8) -> Vec<Node> {
    cluster_of(1..=count, |number| builder(network, number)).await
}

/// Starts the agent that `build` returns for each item, and waits until all know each other.
pub(crate) async fn cluster_of<I, T: Transport, C: Codec>(
    items: impl IntoIterator<Item = I>,
    build: impl Fn(I) -> NodeBuilder<T, C>,
) -> Vec<Node> {
    let mut agents = Vec::new();
    for item in items {
        agents.push(build(item).spawn().await.expect("an agent"));
    }
    for agent in &agents {
        alive(agent, agents.len()).await;
    }
    agents
}

/// Returns the hosts with these numbers as subnets.
pub(crate) fn hosts(numbers: &[u8]) -> Vec<Subnet> {
    numbers.iter().map(|&number| addr(number).ip().to_string().parse().unwrap()).collect()
}

/// Starts four agents, the first of which allows only these hosts. Returns after five minutes, when
/// the views no longer change.
pub(crate) async fn four_with_restricted_first(network: &Network, numbers: &[u8]) -> Vec<Node> {
    let first = builder(network, 1).allow(hosts(numbers)).spawn().await;
    let mut agents = vec![first.expect("an agent")];
    for number in 2..=4 {
        let agent = builder(network, number).join([addr(2).to_string()]);
        agents.push(agent.spawn().await.expect("an agent"));
    }
    for agent in &agents[1..] {
        alive(agent, 4).await;
    }
    tokio::time::sleep(Duration::from_secs(300)).await;
    agents
}

/// Waits until an agent's members satisfy `wanted`. Fails after two minutes of the runtime's time.
pub(crate) async fn until(agent: &Node, what: &str, wanted: impl Fn(&Members) -> bool) -> Members {
    let mut watch = agent.watch();
    let waiting = async {
        loop {
            let members = watch.borrow_and_update().clone();
            if wanted(&members) {
                return members;
            }
            watch.changed().await.expect("a running agent");
        }
    };
    match tokio::time::timeout(Duration::from_secs(120), waiting).await {
        Ok(members) => members,
        Err(_) => panic!("{} timed out waiting for {what}: {:?}", agent.name(), agent.members()),
    }
}

/// Waits until an agent has exactly `count` alive members.
pub(crate) async fn alive(agent: &Node, count: usize) -> Members {
    until(agent, &format!("{count} alive"), |members| members.count(MemberState::Alive) == count)
        .await
}

/// Waits until an agent has a member in a state.
pub(crate) async fn state(agent: &Node, name: &str, state: MemberState) -> Members {
    until(agent, &format!("{name} {state}"), |members| {
        members.get(name).is_some_and(|member| member.state == state)
    })
    .await
}

/// Waits for an event about a member.
pub(crate) async fn event(events: &mut EventStream, kind: EventKind, name: &str) -> MemberEvent {
    let waiting = async {
        loop {
            match events.next().await.expect("a running agent") {
                EventItem::Event(event) if event.kind == kind && event.name == name => {
                    return event;
                }
                _ => {}
            }
        }
    };
    match tokio::time::timeout(Duration::from_secs(120), waiting).await {
        Ok(event) => event,
        Err(_) => panic!("no event that {name} {}", kind.as_str()),
    }
}

/// Peer that speaks the wire format without the protocol behind it.
pub(crate) struct Raw {
    pub(crate) transport: MemoryTransport,
    codec: ProtobufCodec,
}

/// Removes the questions that identify an unknown sender.
pub(crate) fn without_validation(mut messages: Vec<GossipMessage>) -> Vec<GossipMessage> {
    messages.retain(|message| match Kind::read(message.into()) {
        Kind::Ping(_, from) => !from.starts_with('?'),
        Kind::MembershipQuestion(..) => false,
        _ => true,
    });
    messages
}

impl Raw {
    pub(crate) fn new(network: &Network, number: u8) -> Self {
        Self::at(network, addr(number))
    }

    pub(crate) fn at(network: &Network, address: SocketAddr) -> Self {
        let transport = network.bind(address).expect("a free address");
        Self { transport, codec: ProtobufCodec::new("swim").expect("a cluster's name") }
    }

    pub(crate) fn packet(&self, messages: &[GossipMessage]) -> BytesMut {
        let mut packet = BytesMut::new();
        self.codec.start(&mut packet);
        messages.iter().for_each(|message| self.codec.append(message, &mut packet));
        packet
    }

    /// Sends one datagram to the agent with that number and returns its length.
    pub(crate) fn send(&self, to: u8, messages: &[GossipMessage]) -> usize {
        let packet = self.packet(messages);
        self.transport.send_to(addr(to), &packet).expect("a whole transport");
        packet.len()
    }

    /// Returns the messages of the next datagram.
    pub(crate) async fn recv(&self) -> Vec<GossipMessage> {
        let mut packet = BytesMut::new();
        self.transport.recv_from(&mut packet).await.expect("a whole transport");
        self.decode(&packet)
    }

    /// Receives datagrams for `time` and returns their bytes and messages.
    pub(crate) async fn recv_for(&self, time: Duration) -> (usize, Vec<GossipMessage>) {
        let (mut bytes, mut messages) = (0, Vec::new());
        let mut packet = BytesMut::new();
        let until = tokio::time::Instant::now() + time;
        while let Ok(received) =
            tokio::time::timeout_at(until, self.transport.recv_from(&mut packet)).await
        {
            received.expect("a whole transport");
            bytes += packet.len();
            messages.extend(self.decode(&packet));
        }
        (bytes, messages)
    }

    /// Sends messages on a new stream and returns the answer's bytes and messages.
    pub(crate) async fn ask(
        &self,
        to: u8,
        messages: &[GossipMessage],
    ) -> (usize, Vec<GossipMessage>) {
        let packet = self.packet(messages);
        self.exchange(&self.transport, to, &packet).await
    }

    /// Sends a packet on a new stream of any transport and returns the answer.
    async fn exchange(
        &self,
        transport: &impl Transport,
        to: u8,
        packet: &[u8],
    ) -> (usize, Vec<GossipMessage>) {
        let mut stream = transport.connect(addr(to)).await.expect("a listener");
        stream.write_all(&encode_frame_header(packet.len()).expect("a length")).await.unwrap();
        stream.write_all(packet).await.unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.unwrap();
        // One byte stands for a request that could not be read.
        if answer.len() <= 5 { (0, Vec::new()) } else { (answer.len(), self.decode(&answer[4..])) }
    }

    /// Becomes a member in the view of the agent with that number. The stream validates the
    /// address.
    pub(crate) async fn introduce(&self, name: &str, to: u8) {
        self.introduce_at(&self.transport, name, to).await;
    }

    /// Adds a member at the address of another transport.
    pub(crate) async fn introduce_at(&self, at: &impl Transport, name: &str, to: u8) {
        let packet = self.packet(&[gossip_of(name, at.local_addr(), MemberState::Alive)]);
        self.exchange(at, to, &packet).await;
    }

    /// Reads the only packet on a stream that another peer opened.
    pub(crate) async fn read(&self, stream: &mut MemoryStream) -> Vec<GossipMessage> {
        let mut packet = Vec::new();
        stream.read_to_end(&mut packet).await.expect("a whole stream");
        self.decode(&packet[4..])
    }

    fn decode(&self, packet: &[u8]) -> Vec<GossipMessage> {
        let mut messages = Vec::new();
        self.codec.decode(packet, &mut messages).expect("a packet of an agent");
        messages
    }
}

/// Returns a member as a peer might gossip it.
pub(crate) fn member(name: &str, address: SocketAddr) -> Member {
    Member {
        id: name.into(),
        address,
        state: MemberState::Alive,
        incarnation: 1 << 32,
        metadata: HashMap::new(),
        last_update: Instant::now(),
    }
}

/// Returns members at unused addresses of host 99, whose streams validate them.
pub(crate) fn crowd(count: u16) -> Vec<Member> {
    let at = |number: u16| SocketAddr::new(addr(99).ip(), 10_000 + number);
    (0..count).map(|number| member(&format!("crowd-{number}"), at(number))).collect()
}

/// Returns an update about a member's address and state.
pub(crate) fn gossip_of(name: &str, address: SocketAddr, state: MemberState) -> GossipMessage {
    let update = MemberUpdate {
        id: name.into(),
        state,
        incarnation: 1 << 32,
        address: Some(address),
        metadata: Some(HashMap::new()),
    };
    GossipMessage::Gossip { updates: vec![update] }
}

/// Returns every kind of message that can carry an update about a member.
pub(crate) fn all_messages_about(
    name: &str,
    at: SocketAddr,
    incarnation: u64,
) -> Vec<GossipMessage> {
    let states = [MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left];
    let member = |state| Member { state, incarnation, ..member(name, at) };
    let update = |state| MemberUpdate {
        id: name.into(),
        state,
        incarnation,
        address: Some(at),
        metadata: Some(HashMap::new()),
    };
    let mut all = Vec::new();
    for state in states {
        all.push(GossipMessage::Gossip { updates: vec![update(state)] });
        all.push(GossipMessage::Delta { updates: vec![update(state)], wanted: Vec::new() });
        all.push(GossipMessage::Sync { members: vec![member(state)] });
        // The first update has no address, as if the member were known already.
        let only = MemberUpdate { address: None, ..update(state) };
        all.push(GossipMessage::Gossip { updates: vec![only, update(state)] });
    }
    all
}

/// Returns the first of some seeds or sizes. With `SWIM_SWEEP=1`, as in CI, it returns all.
pub(crate) fn sweep<T>(all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    all.into_iter().take(sized(1, usize::MAX))
}

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if is_sweep() {
        return false;
    }
    let thread = std::thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}
