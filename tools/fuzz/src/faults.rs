//! Lets the input decide when and whether the packets of whole nodes arrive.

use std::io::ErrorKind;
use std::time::Duration;

use swim_node::{BytesMut, Config, FailureKind, NodeCore, StreamFailure};

use crate::network::{Cluster, Faults, MAX_ROUNDS, NoFaults, addr};
use crate::source::Source;

const MAX_DATAGRAM: usize = 1_232;

/// Loses packets, and changes none.
impl Faults for Source<'_> {
    fn loses_packet(&mut self) -> bool {
        self.below(8) == 7
    }

    fn failure(&mut self) -> StreamFailure {
        let kinds = [FailureKind::Unanswered, FailureKind::NotAccepted, FailureKind::Shortage];
        StreamFailure::new(self.choose(&kinds), "lost", Some(ErrorKind::TimedOut))
    }
}

/// Changes, cuts or extends a packet. A source without bytes leaves it as it is.
pub(crate) fn damage(bytes: &mut BytesMut, source: &mut Source<'_>) {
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
}

/// Returns up to eight seconds, and often a short time.
pub(crate) fn pause(source: &mut Source<'_>) -> Duration {
    Duration::from_millis(u64::from(source.byte()).pow(2) / 8)
}

impl Cluster {
    /// Takes all outputs, and checks the rules that hold after any input.
    pub(crate) fn take_outputs(&mut self) {
        for number in 0..self.nodes.len() {
            assert!((0..MAX_ROUNDS).any(|_| !self.take_output(number)), "the outputs do not end");
        }
        for (_, transmit, bytes) in &self.sent {
            assert!(transmit.stream.is_some() || bytes.len() <= MAX_DATAGRAM);
        }
    }

    /// A node catches the panics of its extensions, so a replay would miss them.
    pub(crate) fn assert_no_panics(&mut self) {
        for node in &mut self.nodes {
            assert_eq!(node.status(self.now).counters.extension_panics, 0);
        }
    }

    /// Lets time pass in which no packet arrives.
    pub(crate) fn wait(&mut self, time: Duration) {
        self.now += time;
        for number in 0..self.nodes.len() {
            let mut calls = 0..8;
            while self.nodes[number].next_timeout().is_some_and(|due| due <= self.now) {
                calls.next().expect("no timer stays due");
                self.nodes[number].handle_timeout(self.now);
                self.take_outputs();
            }
        }
    }

    /// Delivers the packets in flight, and the next one of each link, but none that they cause.
    pub(crate) fn deliver_round(&mut self, faults: &mut impl Faults) {
        for packet in std::mem::take(&mut self.in_flight) {
            self.deliver(packet, faults);
        }
        for index in (0..self.links.len()).rev() {
            self.acknowledge(index);
            self.deliver_on_link(index, faults);
        }
    }

    /// Takes one step of a network that delays, reorders, repeats and loses packets.
    pub(crate) fn disturb(&mut self, source: &mut Source<'_>) {
        let step = source.below(12);
        let index = match step {
            5 | 6 => source.pick(self.in_flight.len()),
            7.. => source.pick(self.links.len()),
            _ => None,
        };
        match (step, index) {
            (0, _) => self.run(pause(source) / 8),
            (1 | 2, _) => self.wait(pause(source)),
            (3, _) => self.deliver_round(&mut NoFaults),
            (4, _) => self.in_flight.retain(|(_, transmit, _)| transmit.stream.is_some()),
            (5, Some(index)) => {
                let packet = self.in_flight.remove(index).expect("a packet");
                self.deliver(packet, source);
            }
            (6, Some(index)) if self.in_flight[index].1.stream.is_none() => {
                self.deliver(self.in_flight[index].clone(), &mut NoFaults);
            }
            (7 | 8, Some(index)) => _ = self.deliver_on_link(index, source),
            (9, Some(index)) => _ = self.acknowledge(index),
            (10, Some(index)) => self.end_link(index, Err(source.failure())),
            // A firewall forgets the connection, and informs neither end.
            (11, Some(index)) => _ = self.links.remove(index),
            _ => {}
        }
    }

    /// Replaces a node by a new process. The datagrams of the old one stay in flight.
    pub(crate) fn restart(&mut self, number: usize, config: Config) {
        self.assert_no_panics();
        self.in_flight.retain(|(from, transmit, _)| *from != number || transmit.stream.is_none());
        for index in (0..self.links.len()).rev() {
            let link = &self.links[index];
            if link.sender.0 == number || link.to == addr(number) && link.receiver.is_some() {
                self.end_link(index, Ok(()));
            }
        }
        self.nodes[number] = NodeCore::new(config, self.now).expect("valid settings");
    }
}
