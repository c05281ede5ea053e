//! Whole nodes without a runtime. The input delivers their packets, changes them, and adds its own.

mod security;

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_core::{MemberId, UserQuery};
use swim_node::extension::{Context, Extension, ExtensionId};
use swim_node::stored::Stored;
use swim_node::{BytesMut, Config, Event, FailureKind, Lookup, NodeCore, StreamFailure, Transmit};

use crate::source::Source;
use security::Security;

const NODES: usize = 3;
const MAX_STEPS: usize = 200;
/// More outputs of one input mean a loop.
const MAX_OUTPUTS: usize = 10_000;
const MAX_DATAGRAM: usize = 1_232;
const MAX_AMPLIFICATION: usize = 3;
/// The forged source of datagrams. It never answers.
const VICTIM_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 9);
const VICTIM: SocketAddr = SocketAddr::V4(SocketAddrV4::new(VICTIM_IP, 7946));

fn address(node: usize) -> SocketAddr {
    ([10, 0, 0, node as u8 + 1], 7946).into()
}

/// Fills datagrams, and answers each frame with a shorter one.
struct Echo;

impl Extension for Echo {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("echo")
    }

    fn on_frame(&mut self, cx: &mut Context<'_>, from: &MemberId, frame: &[u8]) {
        let _ = match frame {
            [1, rest @ ..] => cx.send(from, rest),
            [2, rest @ ..] => cx.send_by_stream(from, rest),
            _ => Ok(()),
        };
    }

    fn fill(&mut self, _: &MemberId, room: usize, out: &mut BytesMut) {
        out.extend_from_slice(&[1, 2][..room.min(2)]);
    }
}

struct Cluster {
    now: Instant,
    nodes: Vec<NodeCore>,
    /// Packets that are under way, with their senders.
    packets: Vec<(usize, Transmit, BytesMut)>,
    /// Bytes that the victim may still receive. `None` once a packet has named its address, because
    /// the bytes of that packet pay for pings too.
    victim_budget: Option<usize>,
}

/// Runs three nodes, whose packets are lost, reordered, changed and forged.
///
/// # Panics
/// A node panics, puts out packets without end, exceeds the size of a datagram or the amplification
/// limit, or keeps a timer that is due.
pub fn node(bytes: &[u8]) {
    let source = &mut Source::new(bytes);
    let mut cluster = Cluster::new(source);
    for _ in 0..MAX_STEPS {
        if source.is_empty() {
            return;
        }
        cluster.step(source);
    }
}

impl Cluster {
    fn new(source: &mut Source<'_>) -> Self {
        let (now, security) = (Instant::now(), Security::choose(source));
        let start = |node: usize| {
            let started = UNIX_EPOCH + Duration::from_secs(100);
            let mut config = Config::new(format!("n{node}"), address(node), started);
            config.secret = Some([node as u8; 16]);
            config.seeds.push(address(0).to_string());
            config.max_members = 2 + source.below(8);
            config.stored = source.flag().then(Stored::default);
            if source.flag() {
                config.extensions.push(Box::new(Echo));
            }
            security.apply(&mut config, source);
            NodeCore::new(config, now).expect("valid settings")
        };
        let nodes = (0..NODES).map(start).collect();
        let mut cluster = Self { now, nodes, packets: Vec::new(), victim_budget: Some(0) };
        (0..NODES).for_each(|node| cluster.take_outputs(node));
        cluster
    }

    fn step(&mut self, source: &mut Source<'_>) {
        let (node, now) = (source.below(NODES), self.now);
        match source.below(16) {
            0..=2 => {
                self.now += Duration::from_millis(u64::from(source.byte()).pow(2) / 8);
                (0..NODES).for_each(|node| self.fire_timers(node));
            }
            3..=7 => {
                for (from, transmit, bytes) in std::mem::take(&mut self.packets) {
                    self.deliver(from, transmit, bytes, &mut Source::new(&[]));
                }
            }
            8..=11 => {
                if let Some(index) = source.pick(self.packets.len()) {
                    let (from, transmit, bytes) = self.packets.remove(index);
                    self.deliver(from, transmit, bytes, source);
                }
            }
            12..=14 => {
                let index = source.pick(self.packets.len());
                let mut bytes = index.map(|it| self.packets[it].2.clone()).unwrap_or_default();
                self.change(&mut bytes, source);
                self.victim_budget =
                    self.victim_budget.map(|it| it + MAX_AMPLIFICATION * bytes.len());
                self.nodes[node].handle_datagram(now, VICTIM, &mut bytes);
            }
            _ => command(&mut self.nodes[node], now, source),
        }
        self.take_outputs(node);
    }

    fn fire_timers(&mut self, node: usize) {
        for _ in 0..8 {
            if self.nodes[node].next_timeout().is_none_or(|due| due > self.now) {
                return;
            }
            self.nodes[node].handle_timeout(self.now);
            self.take_outputs(node);
        }
        panic!("a timer stays due");
    }

    /// Changes, cuts or extends a packet. A source without bytes leaves it as it is.
    fn change(&mut self, bytes: &mut BytesMut, source: &mut Source<'_>) {
        for _ in 0..source.below(3) {
            match (source.below(8), source.pick(bytes.len())) {
                (0, Some(at)) => bytes.truncate(at),
                (2.., Some(at)) => bytes[at] = source.byte(),
                _ => {
                    let len = source.below(64);
                    bytes.extend_from_slice(source.take(len));
                }
            }
        }
        if bytes.windows(4).any(|window| window == VICTIM_IP.octets()) {
            self.victim_budget = None;
        }
    }

    fn deliver(
        &mut self,
        from: usize,
        transmit: Transmit,
        mut bytes: BytesMut,
        source: &mut Source<'_>,
    ) {
        let now = self.now;
        self.change(&mut bytes, source);
        let is_lost = source.below(8) == 7;
        let to = (0..NODES).find(|&node| address(node) == transmit.to && !is_lost);
        match (to, transmit.stream) {
            (Some(to), None) => self.nodes[to].handle_datagram(now, address(from), &mut bytes),
            (Some(to), Some(stream)) => {
                if let Some(mut answer) =
                    self.nodes[to].handle_request(now, address(from), &mut bytes)
                {
                    self.change(&mut answer.packet, source);
                    self.nodes[from].handle_answer(now, stream.id, &mut answer.packet);
                }
                self.nodes[from].handle_stream_end(now, stream.id, Ok(()));
            }
            (None, Some(stream)) => {
                let kind =
                    if source.flag() { FailureKind::NoListener } else { FailureKind::Unanswered };
                let failure = StreamFailure::new(kind, "lost", Some(ErrorKind::ConnectionRefused));
                self.nodes[from].handle_stream_end(now, stream.id, Err(failure));
            }
            (None, None) => {}
        }
        to.into_iter().chain([from]).for_each(|node| self.take_outputs(node));
    }

    fn take_outputs(&mut self, number: usize) {
        let (node, now) = (&mut self.nodes[number], self.now);
        for _ in 0..MAX_OUTPUTS {
            let mut bytes = BytesMut::new();
            if let Some(transmit) = node.poll_transmit(&mut bytes) {
                assert!(transmit.stream.is_some() || bytes.len() <= MAX_DATAGRAM);
                if transmit.to == VICTIM
                    && let Some(budget) = &mut self.victim_budget
                {
                    *budget = budget.checked_sub(bytes.len()).expect("no amplification");
                }
                self.packets.push((number, transmit, bytes));
                continue;
            }
            match node.poll_event() {
                Some(Event::LookUp(seeds)) => {
                    node.handle_lookup(now, vec![Lookup::new(&seeds[0], Ok(vec![address(0)]))]);
                }
                Some(Event::Query(query)) => _ = node.answer_query(now, &query, b"answer"),
                Some(_) => {}
                None => return assert_eq!(node.status(now).counters.extension_panics, 0),
            }
        }
        panic!("the outputs do not end");
    }
}

/// Gives a command of a user. A node may refuse any of them.
fn command(node: &mut NodeCore, now: Instant, source: &mut Source<'_>) {
    let other = source.below(NODES);
    match source.below(12) {
        0..=3 => _ = node.send_event(now, "e".to_owned(), vec![0; 8 * source.below(256)]),
        4..=6 => _ = node.start_query(now, UserQuery::new("q")),
        7 | 8 => _ = node.change_metadata(now, [("k".to_owned(), "v".repeat(other))].into(), &[]),
        9 => {
            let seeds = vec![Lookup::new("a", Ok(vec![address(other)]))];
            _ = if source.flag() { node.join_all(now, seeds) } else { node.join(now, seeds) };
        }
        10 => _ = node.force_leave(now, &MemberId(format!("n{other}")), source.flag()),
        _ => node.leave(now),
    }
}
