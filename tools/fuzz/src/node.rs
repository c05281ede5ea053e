//! Whole nodes without a runtime. The input delivers their packets, changes them, and adds its own.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::time::Instant;

use swim_core::{MemberId, UserQuery};
use swim_node::extension::{Context, Extension, ExtensionId};
use swim_node::stored::Stored;
use swim_node::{BytesMut, Event, FailureKind, Lookup, NodeCore, StreamFailure};

use crate::faults::{damage, pause};
use crate::network::{Cluster, Faults, SECOND, addr, config};
use crate::security::Security;
use crate::source::Source;

const NODES: usize = 3;
const MAX_STEPS: usize = 200;
const MAX_AMPLIFICATION: usize = 3;
/// The forged source of datagrams. It never answers.
const VICTIM_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 9);
const VICTIM: SocketAddr = SocketAddr::V4(SocketAddrV4::new(VICTIM_IP, 7946));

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

/// Changes and loses packets, and closes each watch as a crash would.
struct Attack<'a> {
    source: Source<'a>,
    /// Bytes that the victim may still receive. `None` once a packet has named its address, because
    /// the bytes of that packet pay for pings too.
    victim_budget: Option<usize>,
}

impl Faults for Attack<'_> {
    fn change(&mut self, packet: &mut BytesMut) {
        damage(packet, &mut self.source);
        if packet.windows(4).any(|window| window == VICTIM_IP.octets()) {
            self.victim_budget = None;
        }
    }

    fn loses_packet(&mut self) -> bool {
        self.source.loses_packet()
    }

    fn closes_watch(&mut self) -> bool {
        true
    }

    fn failure(&mut self) -> StreamFailure {
        let kind = self.source.choose(&[FailureKind::Unanswered, FailureKind::NoListener]);
        StreamFailure::new(kind, "lost", Some(ErrorKind::ConnectionRefused))
    }
}

/// Runs three nodes, whose packets are lost, reordered, changed and forged.
///
/// # Panics
/// A node panics, puts out packets without end, exceeds the size of a datagram or the amplification
/// limit, or keeps a timer that is due.
pub fn node(bytes: &[u8]) {
    let mut attack = Attack { source: Source::new(bytes), victim_budget: Some(0) };
    let mut cluster = start(&mut attack.source);
    for _ in 0..MAX_STEPS {
        attack.handle_outputs(&mut cluster);
        if attack.source.is_empty() {
            break;
        }
        attack.step(&mut cluster);
    }
    cluster.assert_no_panics();
}

fn start(source: &mut Source<'_>) -> Cluster {
    let security = Security::choose(source);
    Cluster::unconnected((0..NODES).map(|number| {
        let (mut config, choice) = (config(number), source.below(32));
        config.seeds = vec![addr(0).to_string()];
        config.max_members = 2 + choice % 8;
        (config.requests, config.links) = (choice >= 8, choice >= 16);
        config.stored = source.flag().then(Stored::default);
        if source.flag() {
            config.extensions.push(Box::new(Echo));
        }
        security.apply(&mut config, source);
        config
    }))
}

impl Attack<'_> {
    fn step(&mut self, cluster: &mut Cluster) {
        let (node, now) = (self.source.below(NODES), cluster.now);
        match self.source.below(16) {
            0..=2 => cluster.wait(pause(&mut self.source)),
            3..=7 => {
                let mut harmless = Attack { source: Source::new(&[]), ..*self };
                cluster.deliver_round(&mut harmless);
                self.victim_budget = harmless.victim_budget;
            }
            8..=11 => {
                let packets = cluster.in_flight.len();
                let Some(index) = self.source.pick(packets + cluster.links.len()) else { return };
                match cluster.in_flight.remove(index) {
                    Some(packet) => cluster.deliver(packet, self),
                    None => _ = cluster.deliver_on_link(index - packets, self),
                }
            }
            12..=14 => {
                let index = self.source.pick(cluster.in_flight.len());
                let mut bytes = index.map(|it| cluster.in_flight[it].2.clone()).unwrap_or_default();
                self.change(&mut bytes);
                self.victim_budget =
                    self.victim_budget.map(|it| it + MAX_AMPLIFICATION * bytes.len());
                cluster.nodes[node].handle_datagram(now, VICTIM, &mut bytes);
            }
            _ => command(&mut cluster.nodes[node], now, &mut self.source),
        }
    }

    /// Answers queries and requests, and counts the bytes to the victim.
    fn handle_outputs(&mut self, cluster: &mut Cluster) {
        cluster.take_outputs();
        for (number, event) in cluster.events.drain(..) {
            let (node, now) = (&mut cluster.nodes[number], cluster.now);
            match event {
                Event::Query(query) => _ = node.answer_query(now, &query, b"answer"),
                Event::Request(request) => node.respond(now, &request, Ok(&request.payload)),
                _ => {}
            }
        }
        cluster.take_outputs();
        for (.., bytes) in cluster.sent.drain(..).filter(|(_, it, _)| it.to == VICTIM) {
            if let Some(budget) = &mut self.victim_budget {
                *budget = budget.checked_sub(bytes.len()).expect("no amplification");
            }
        }
    }
}

/// Gives a command of a user. A node may refuse any of them.
fn command(node: &mut NodeCore, now: Instant, source: &mut Source<'_>) {
    let other = source.below(NODES);
    match source.below(12) {
        0 => {
            let payload = vec![0; 16 * source.below(256)];
            _ = node.request(now, &format!("n{other}"), ("echo", &payload), 5 * SECOND);
        }
        1 | 2 => _ = node.send_event(now, "e".to_owned(), vec![0; 8 * source.below(256)]),
        // A burst fills several batches of the tree.
        3 => (0..source.below(64))
            .for_each(|_| _ = node.send_event(now, "e".to_owned(), vec![0; 64])),
        4..=6 => _ = node.start_query(now, UserQuery::new("q")),
        7 | 8 => _ = node.change_metadata(now, [("k".to_owned(), "v".repeat(other))].into(), &[]),
        9 => {
            let seeds = vec![Lookup::new("a", Ok(vec![addr(other)]))];
            _ = if source.flag() { node.join_all(now, seeds) } else { node.join(now, seeds) };
        }
        10 => _ = node.force_leave(now, &MemberId(format!("n{other}")), source.flag()),
        _ => node.leave(now),
    }
}
