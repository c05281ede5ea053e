//! A whole member of `swim` as a [`Node`]: a `NodeCore` with all of its checks, without sockets.

mod driver;
mod peers;

use std::collections::HashMap;
use std::time::Duration;

use bytes::BytesMut;
use swim_core::{GossipMessage, Reachability};
use swim_node::{Lookup, NodeCore, StreamId, Transmit};
use swim_wire::{Codec as _, ProtobufCodec};

use crate::{MemberVersion, Node, Wire, address, node_at, packets, protocol};
use driver::Driver;

/// Round-trip time in a data centre.
const ROUND_TRIP: Duration = Duration::from_micros(300);
/// Time from a request until its relays send a nack: 80 % of half the default timeout.
const NACK: Duration = Duration::from_millis(200);
/// Default number of relays, and of the members in a gossip round.
const FANOUT: u64 = 3;

/// `NodeCore` with its default settings.
pub type Swim = Member<false>;
/// `NodeCore` as `swim-cluster` and the program run it. All members announce keys, requests and
/// links in their metadata, and the driver keeps each snapshot of the members until the next one.
pub type Agent = Member<true>;
/// An [`Agent`] among members that all have [`PAIRS`] as their metadata.
pub type TaggedAgent = Member<true, true>;

/// Metadata as operators set it.
pub const PAIRS: [(&str, &str); 5] = [
    ("build", "1.42.0"),
    ("env", "production"),
    ("rack", "r17"),
    ("role", "web"),
    ("zone", "eu-central-1"),
];

/// One member of `swim`.
#[derive(Debug)]
pub struct Member<const IS_AGENT: bool, const IS_TAGGED: bool = false> {
    driver: Driver,
    /// The stream of the join request, until it is answered.
    join: Option<StreamId>,
    /// The packets to the member whose probe fails. It has paused, and answers them afterwards.
    delayed: Vec<(Transmit, Vec<u8>)>,
    /// The member of the latest ack.
    acked: usize,
    codec: ProtobufCodec,
    encoded: BytesMut,
}

impl<const IS_AGENT: bool, const IS_TAGGED: bool> Member<IS_AGENT, IS_TAGGED> {
    fn driver(n: usize) -> Driver {
        Driver::new(n, IS_AGENT, if IS_TAGGED { &PAIRS } else { &[] })
    }

    /// Returns the node.
    pub fn core(&self) -> &NodeCore {
        &self.driver.core
    }

    /// Returns a ping with an update that gives a member new metadata.
    pub(crate) fn ping_with_change(&self, from: usize, update: MemberVersion) -> Vec<u8> {
        let mut metadata = self.metadata().clone();
        metadata.insert("version".to_owned(), update.1.to_string());
        packets::ping_with_metadata(from, &[update], &metadata)
    }

    /// Returns the metadata that all members start with.
    fn metadata(&self) -> &HashMap<String, String> {
        &self.core().protocol().local_member().metadata
    }

    fn probes(&self) -> u64 {
        self.core().protocol().stats().probes
    }
}

fn is_ping((sent, packet): &(Transmit, Vec<u8>)) -> bool {
    let is_ping = |message: &_| matches!(message, GossipMessage::Ping { .. });
    sent.stream.is_none() && packets::decode(packet).iter().any(is_ping)
}

impl<const IS_AGENT: bool, const IS_TAGGED: bool> Node for Member<IS_AGENT, IS_TAGGED> {
    const NAME: &'static str = match (IS_AGENT, IS_TAGGED) {
        (false, _) => "NodeCore",
        (true, false) => "agent",
        (true, true) => "tagged_agent",
    };
    const VERSIONS: u32 = u32::MAX;
    type Decoded = Vec<GossipMessage>;

    fn view(n: usize) -> Vec<u8> {
        let own = Self::driver(n).core.protocol().local_member().clone();
        let mut view = protocol::view(1..=n);
        if let GossipMessage::Sync { members } = &mut view {
            members.iter_mut().for_each(|member| member.metadata.clone_from(&own.metadata));
            members.push(own.clone());
        }
        let reached = GossipMessage::Reachability {
            node: own.id,
            address: own.address,
            incarnation: own.incarnation,
            answer: Some(Reachability::Reached),
        };
        packets::encode(&[view, reached])
    }

    fn newcomer(n: usize, joins: bool) -> Self {
        let mut driver = Self::driver(n);
        driver.input(|core, now| core.join(now, vec![Lookup::new("seed", Ok(vec![address(1)]))]));
        let join = driver.take_requests().iter().find_map(|(sent, _)| Some(sent.stream?.id));
        let (codec, encoded) = (packets::codec(), BytesMut::new());
        let mut node = Self { driver, join, delayed: Vec::new(), acked: 0, codec, encoded };
        if !joins {
            // The node accepts a view that it has not requested only from a member.
            node.learn(&Self::view(1));
        }
        node
    }

    fn learn(&mut self, view: &[u8]) {
        let (join, view) = (self.join.take(), &mut view.to_vec());
        self.driver.input(|core, now| match join {
            Some(stream) => {
                core.handle_answer(now, stream, view);
                core.handle_stream_end(now, stream, Ok(()));
            }
            None => drop(core.handle_request(now, address(1), view)),
        });
    }

    fn ping(&self, from: usize, updates: &[MemberVersion]) -> Vec<u8> {
        packets::ping_with_metadata(from, updates, self.metadata())
    }

    fn receive(&mut self, from: usize, datagram: &[u8]) {
        self.driver.receive(from, datagram);
    }

    fn start_probe(&mut self) {
        let probes = self.probes();
        while self.probes() == probes {
            self.driver.wake();
        }
    }

    fn pinged(&self) -> usize {
        let ping = self.driver.requests().into_iter().rfind(is_ping);
        ping.map_or(self.acked, |(sent, _)| node_at(sent.to))
    }

    fn ack(&mut self) -> Vec<u8> {
        let mut requests = self.driver.take_requests();
        let ping = requests.iter().rposition(is_ping).expect("a member was pinged");
        let (sent, ping) = requests.remove(ping);
        for request in self.delayed.drain(..).chain(requests) {
            peers::respond(&mut self.driver, request);
        }
        self.answer_requests();
        self.acked = node_at(sent.to);
        peers::answer(self.acked, &ping).expect("a ping has an answer")
    }

    fn ask_relays(&mut self) {
        while self.driver.wake() < FANOUT {}
        let nacks = self.driver.now + NACK;
        while self.driver.next_timeout < nacks {
            self.driver.wake();
        }
        self.driver.now = nacks;
    }

    fn nacks(&mut self) -> Vec<(usize, Vec<u8>)> {
        let mut nacks = Vec::new();
        for (sent, packet) in self.driver.take_requests() {
            if let [GossipMessage::PingReq { .. }, ..] = packets::decode(&packet)[..] {
                let relay = node_at(sent.to);
                nacks.extend(peers::answer(relay, &packet).map(|nack| (relay, nack)));
            } else {
                self.delayed.push((sent, packet));
            }
        }
        nacks
    }

    /// Does nothing, because `start_probe` handles all other timers on its way.
    fn idle(&mut self) {}

    fn gossip(&mut self) -> bool {
        let messages = |node: &Self| node.core().protocol().stats().messages_sent;
        let (probes, before) = (self.probes(), messages(self));
        self.driver.wake();
        self.probes() == probes && messages(self) - before >= FANOUT
    }

    fn answer_requests(&mut self) {
        self.driver.now += ROUND_TRIP;
        loop {
            let requests = self.driver.take_requests();
            if requests.is_empty() {
                return;
            }
            requests.into_iter().for_each(|request| peers::respond(&mut self.driver, request));
        }
    }

    fn waiting(&self) -> usize {
        self.core().protocol().queue_len()
    }

    fn wake_ups(&self) -> u64 {
        self.driver.wake_ups
    }

    fn wire(&self) -> &Wire {
        &self.driver.wire
    }

    fn decode(&mut self, datagram: &[u8]) -> Vec<GossipMessage> {
        let mut messages = Vec::new();
        self.codec.decode(datagram, &mut messages).expect("our own packet");
        messages
    }

    fn encode(&mut self, messages: &Vec<GossipMessage>) -> usize {
        self.codec.start(&mut self.encoded);
        messages.iter().for_each(|message| self.codec.append(message, &mut self.encoded));
        self.encoded.len()
    }
}

#[cfg(test)]
mod tests;
