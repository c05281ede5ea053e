//! Moves the datagrams, streams and links of nodes on virtual time.
//!
//! The fuzzers include this file too. They deliver packets one by one, with [`Faults`].

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_node::{
    BytesMut, Config, Event, FailureKind, LinkAction, LinkId, Lookup, NodeCore, StreamFailure,
    Transmit,
};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// More rounds at one instant mean a loop.
pub(crate) const MAX_ROUNDS: usize = 100_000;

pub(crate) fn addr(number: usize) -> SocketAddr {
    ([10, 0, 0, number as u8 + 1], 7946).into()
}

/// Returns the address from which the streams of a node come.
pub(crate) fn stream_source(number: usize) -> SocketAddr {
    (addr(number).ip(), 50_000).into()
}

/// Returns the settings of node `n<number>`. All but `n0` join through `n0`.
pub(crate) fn config(number: usize) -> Config {
    let mut config = Config::new(format!("n{number}"), addr(number), UNIX_EPOCH + 100 * SECOND);
    config.secret = Some([number as u8; 16]);
    config.seeds.extend((number > 0).then(|| addr(0).to_string()));
    config
}

/// The faults of one delivery. By default, there are none.
pub(crate) trait Faults {
    /// Changes the packet, and then its answer.
    fn change(&mut self, _packet: &mut BytesMut) {}

    fn loses_packet(&mut self) -> bool {
        false
    }

    fn closes_watch(&mut self) -> bool {
        false
    }

    /// Returns the end of a stream that reaches no node.
    fn failure(&mut self) -> StreamFailure {
        StreamFailure::new(FailureKind::NoListener, "refused", None)
    }
}

pub(crate) struct NoFaults;

impl Faults for NoFaults {}

/// A datagram or the request of a stream, after the number of its sender.
pub(crate) type Packet = (usize, Transmit, BytesMut);

/// One end of a link: the number of the node, and its ID for the link.
pub(crate) type End = (usize, LinkId);

/// The connection of a link.
pub(crate) struct Link {
    pub(crate) sender: End,
    pub(crate) to: SocketAddr,
    /// `None` until the first packet has arrived.
    pub(crate) receiver: Option<End>,
    pub(crate) in_flight: VecDeque<BytesMut>,
    unacknowledged: usize,
    /// Whether the sender has closed it. The packets in flight still arrive.
    is_closed: bool,
}

/// The nodes by their numbers, with all that they have put out.
pub(crate) struct Cluster {
    pub(crate) now: Instant,
    pub(crate) nodes: Vec<NodeCore>,
    pub(crate) events: Vec<(usize, Event)>,
    pub(crate) sent: Vec<Packet>,
    pub(crate) closed_links: Vec<End>,
    pub(crate) in_flight: VecDeque<Packet>,
    pub(crate) links: Vec<Link>,
    /// The result of a lookup of any seed that is no address.
    pub(crate) named_seed: SocketAddr,
    /// The port from which all datagrams come. Behind a NAT, it is not the advertised one.
    pub(crate) source_port: u16,
}

impl Cluster {
    /// Starts nodes, and runs them for three seconds.
    pub(crate) fn new(configs: impl IntoIterator<Item = Config>) -> Self {
        let mut cluster = Self::unconnected(configs);
        cluster.run(3 * SECOND);
        cluster
    }

    /// Starts nodes, and takes none of their outputs.
    pub(crate) fn unconnected(configs: impl IntoIterator<Item = Config>) -> Self {
        let now = Instant::now();
        let nodes = configs.into_iter().map(|it| NodeCore::new(it, now).unwrap()).collect();
        let (events, sent, closed_links, in_flight, links) = Default::default();
        let (named_seed, source_port) = (addr(0), addr(0).port());
        Self { now, nodes, events, sent, closed_links, in_flight, links, named_seed, source_port }
    }

    /// Returns the address from which the datagrams of a node come.
    pub(crate) fn source(&self, number: usize) -> SocketAddr {
        (addr(number).ip(), self.source_port).into()
    }

    /// Runs the nodes on a network without faults and delays.
    pub(crate) fn run(&mut self, time: Duration) {
        let (end, mut rounds) = (self.now + time, 0);
        loop {
            rounds += 1;
            assert!(rounds < MAX_ROUNDS, "the nodes do not come to rest");
            if self.pass_on_outputs() {
                continue;
            }
            let timeouts = self.nodes.iter().map(|node| node.next_timeout().unwrap_or(end));
            let (number, due) = timeouts.enumerate().min_by_key(|(_, due)| *due).unwrap();
            if due > self.now {
                (self.now, rounds) = (due.min(end), 0);
            }
            if due >= end {
                return;
            }
            self.nodes[number].handle_timeout(self.now);
        }
    }

    /// Passes on one output of each node. Returns false if nothing has happened.
    pub(crate) fn pass_on_outputs(&mut self) -> bool {
        let mut is_busy = false;
        for number in 0..self.nodes.len() {
            is_busy |= self.take_output(number);
            while let Some(packet) = self.in_flight.pop_front() {
                self.deliver(packet, &mut NoFaults);
                is_busy = true;
            }
        }
        for index in (0..self.links.len()).rev() {
            is_busy |= self.acknowledge(index) || self.deliver_on_link(index, &mut NoFaults);
        }
        is_busy
    }

    /// Takes an event, or a packet that is then in flight. Returns false if the node has none.
    pub(crate) fn take_output(&mut self, number: usize) -> bool {
        let (node, mut bytes) = (&mut self.nodes[number], BytesMut::new());
        if let Some(event) = node.poll_event() {
            if let Event::LookUp(seeds) = &event {
                let address = |seed: &str| seed.parse().unwrap_or(self.named_seed);
                let found = seeds.iter().map(|it| Lookup::new(it, Ok(vec![address(it)])));
                let mut found = Vec::from_iter(found);
                // A driver passes on the first result at once.
                if found.len() > 1 {
                    node.handle_partial_lookup(self.now, vec![found.remove(0)]);
                }
                node.handle_lookup(self.now, found);
            }
            self.events.push((number, event));
        } else if let Some(transmit) = node.poll_transmit(&mut bytes) {
            self.sent.push((number, transmit, bytes.clone()));
            self.in_flight.push_back((number, transmit, bytes));
        } else if let Some(action) = node.poll_link(&mut bytes) {
            self.handle_link_action(number, action, bytes);
        } else {
            return false;
        }
        true
    }

    /// Ignores the links whose first packet a test has taken itself.
    fn handle_link_action(&mut self, number: usize, action: LinkAction, bytes: BytesMut) {
        match action {
            LinkAction::Open(id, to) => self.links.push(Link {
                sender: (number, id),
                to,
                receiver: None,
                in_flight: [bytes].into(),
                unacknowledged: 0,
                is_closed: false,
            }),
            LinkAction::Write(id) => {
                if let Some(link) = self.links.iter_mut().find(|it| it.sender == (number, id)) {
                    assert!(!link.is_closed, "a write to a closed link");
                    link.in_flight.push_back(bytes);
                }
            }
            LinkAction::Close(id) => {
                let end = (number, id);
                self.closed_links.push(end);
                self.links.iter_mut().for_each(|link| link.is_closed |= link.sender == end);
                if let Some(index) = self.links.iter().position(|it| it.receiver == Some(end)) {
                    self.links[index].receiver = None;
                    self.end_link(index, Ok(()));
                }
            }
            _ => panic!("the unknown action {action:?}"),
        }
    }

    fn receiver(&self, to: SocketAddr, faults: &mut impl Faults) -> Option<usize> {
        let is_lost = faults.loses_packet();
        let is_at = |number| addr(number) == to || self.source(number) == to;
        (0..self.nodes.len()).find(|&number| is_at(number) && !is_lost)
    }

    /// Delivers a datagram, or the request of a stream and then its answer.
    pub(crate) fn deliver(&mut self, packet: Packet, faults: &mut impl Faults) {
        let (now, (from, transmit, mut bytes)) = (self.now, packet);
        let source = self.source(from);
        faults.change(&mut bytes);
        match (self.receiver(transmit.to, faults), transmit.stream) {
            (Some(to), None) => self.nodes[to].handle_datagram(now, source, &mut bytes),
            (Some(to), Some(stream)) => {
                let answer = self.nodes[to].handle_request(now, stream_source(from), &mut bytes);
                if let Some(mut answer) = answer.map(|it| it.packet) {
                    faults.change(&mut answer);
                    let goes_on = self.nodes[from].handle_answer(now, stream.id, &mut answer);
                    if goes_on && stream.is_watch && !faults.closes_watch() {
                        return;
                    }
                }
                self.nodes[from].handle_stream_end(now, stream.id, Ok(()));
            }
            (None, Some(stream)) => {
                self.nodes[from].handle_stream_end(now, stream.id, Err(faults.failure()));
            }
            (None, None) => {}
        }
    }

    /// Delivers the next packet of a link, or its end. Returns false if there is neither.
    pub(crate) fn deliver_on_link(&mut self, index: usize, faults: &mut impl Faults) -> bool {
        let Some(mut bytes) = self.links[index].in_flight.pop_front() else {
            let is_closed = self.links[index].is_closed;
            if is_closed {
                self.end_link(index, Ok(()));
            }
            return is_closed;
        };
        faults.change(&mut bytes);
        let Some(to) = self.receiver(self.links[index].to, faults) else {
            self.end_link(index, Err(faults.failure()));
            return true;
        };
        let (link, node) = (&mut self.links[index], &mut self.nodes[to]);
        let accepted = match link.receiver {
            Some((_, id)) => node.handle_link_packet(self.now, id, &mut bytes).then_some(id),
            None => {
                let source = stream_source(link.sender.0);
                node.handle_request(self.now, source, &mut bytes).and_then(|answer| answer.link)
            }
        };
        link.receiver = accepted.map(|id| (to, id));
        link.unacknowledged += 1;
        if accepted.is_none() {
            self.end_link(index, Ok(()));
        }
        true
    }

    /// Acknowledges the packets that have arrived on a link. Returns false if there are none.
    pub(crate) fn acknowledge(&mut self, index: usize) -> bool {
        let Link { sender: (from, id), unacknowledged, .. } = &mut self.links[index];
        let packets = u8::try_from(*unacknowledged).unwrap_or(u8::MAX);
        if packets > 0 {
            *unacknowledged -= usize::from(packets);
            self.nodes[*from].handle_link_ack(self.now, *id, packets);
        }
        packets > 0
    }

    /// Removes a link with its packets, and informs the ends that are open.
    pub(crate) fn end_link(&mut self, index: usize, result: Result<(), StreamFailure>) {
        let Link { sender, receiver, is_closed, .. } = self.links.remove(index);
        for (number, id) in receiver.into_iter().chain((!is_closed).then_some(sender)) {
            self.nodes[number].handle_link_end(self.now, id, result.clone());
        }
    }
}
