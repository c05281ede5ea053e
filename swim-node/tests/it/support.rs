//! Nodes on a network without delays.

use std::net::SocketAddr;
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_node::swim_core::{EventKind, GossipMessage};
use swim_node::swim_wire::{Codec as _, ProtobufCodec};
use swim_node::{BytesMut, Config, Event, FailureKind, Lookup, NodeCore, StreamFailure, Transmit};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn addr(number: usize) -> SocketAddr {
    ([10, 0, 0, number as u8 + 1], 7946).into()
}

/// Returns the settings of node `n<number>`. All but `n0` join through `n0`.
pub(crate) fn config(number: usize) -> Config {
    let mut config = Config::new(format!("n{number}"), addr(number), UNIX_EPOCH + 100 * SECOND);
    config.secret = Some([number as u8; 16]);
    config.seeds.extend((number > 0).then(|| addr(0).to_string()));
    config
}

pub(crate) fn packet(messages: &[GossipMessage]) -> BytesMut {
    let (codec, mut packet) = (ProtobufCodec::new("swim").unwrap(), BytesMut::new());
    codec.start(&mut packet);
    messages.iter().for_each(|message| codec.append(message, &mut packet));
    packet
}

pub(crate) fn messages(packet: &[u8]) -> Vec<GossipMessage> {
    let mut messages = Vec::new();
    ProtobufCodec::new("swim").unwrap().decode(packet, &mut messages).unwrap();
    messages
}

/// The nodes by their numbers, with all that they have put out.
pub(crate) struct Cluster {
    pub(crate) now: Instant,
    pub(crate) nodes: Vec<NodeCore>,
    pub(crate) events: Vec<(usize, Event)>,
    pub(crate) sent: Vec<(usize, Transmit, BytesMut)>,
}

impl Cluster {
    /// Starts nodes, and runs them for three seconds.
    pub(crate) fn new(configs: impl IntoIterator<Item = Config>) -> Self {
        let now = Instant::now();
        let nodes = configs.into_iter().map(|it| NodeCore::new(it, now).unwrap()).collect();
        let mut cluster = Self { now, nodes, events: Vec::new(), sent: Vec::new() };
        cluster.run(3 * SECOND);
        cluster
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            while (0..self.nodes.len()).filter(|&number| self.pass_on_output(number)).count() > 0 {}
            let timeouts = self.nodes.iter().map(|node| node.next_timeout().unwrap_or(end));
            let (number, due) = timeouts.enumerate().min_by_key(|(_, due)| *due).unwrap();
            self.now = due.clamp(self.now, end);
            if due >= end {
                return;
            }
            self.nodes[number].handle_timeout(self.now);
        }
    }

    /// Returns false if the node has no output.
    fn pass_on_output(&mut self, number: usize) -> bool {
        let (now, mut bytes) = (self.now, BytesMut::new());
        if let Some(event) = self.nodes[number].poll_event() {
            if let Event::LookUp(seeds) = &event {
                let found = seeds.iter().map(|it| Lookup::new(it, Ok(vec![it.parse().unwrap()])));
                self.nodes[number].handle_lookup(now, found.collect());
            }
            self.events.push((number, event));
            return true;
        }
        let Some(transmit) = self.nodes[number].poll_transmit(&mut bytes) else { return false };
        self.sent.push((number, transmit, bytes.clone()));
        let receiver = (0..self.nodes.len()).find(|&it| addr(it) == transmit.to);
        match (receiver, transmit.stream) {
            (Some(to), None) => self.nodes[to].handle_datagram(now, addr(number), &mut bytes),
            (Some(to), Some(stream)) => {
                let from = (addr(number).ip(), 50_000).into();
                if let Some(mut answer) = self.nodes[to].handle_request(now, from, &mut bytes) {
                    let goes_on =
                        self.nodes[number].handle_answer(now, stream.id, &mut answer.packet);
                    if goes_on && stream.is_watch {
                        return true;
                    }
                }
                self.nodes[number].handle_stream_end(now, stream.id, Ok(()));
            }
            (None, Some(stream)) => {
                let failure = StreamFailure::new(FailureKind::NoListener, "refused", None);
                self.nodes[number].handle_stream_end(now, stream.id, Err(failure));
            }
            (None, None) => {}
        }
        true
    }

    pub(crate) fn assert_healthy(&self) {
        assert!(self.nodes.iter().all(|node| node.members().live_count() == self.nodes.len()));
        for (_, event) in &self.events {
            assert!(!matches!(event, Event::Member(it) if it.kind == EventKind::Suspected));
        }
    }
}
