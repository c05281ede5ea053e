//! One processor that all nodes share: packets, streams and timers cost time, and wait for it.
//!
//! As in Linux, the waiting node that has used the least time runs next. A node with little work is
//! therefore only a little late, while one with a backlog can starve.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::engine::MemberIdx;

use super::{Condition, Event, Observer, World};
use crate::node::{Io, Node, Via};

// The costs are in microseconds. They fit the CPU time of 200 and 350 real agents on one core, from
// idle to overloaded, by the kernel's counts of switches, datagrams, connections and bytes.
/// A process wakes up with cold caches. That takes two switches of threads.
const WAKE_UP: u64 = 100;
/// A packet is sent or received.
const PACKET: u64 = 5;
/// One end opens and closes a stream.
const STREAM: u64 = 100;
/// A kilobyte is encoded or merged.
const KILOBYTE: u64 = 10;
/// A member changes its state, with the log line and the event.
const CHANGE: u64 = 20;
/// A node yields the processor after this much work.
const SLICE: u64 = 1_000;
/// Number of small datagrams in the receive buffer that an agent asks for.
const RECEIVE_BUFFER: usize = 2_500;

/// The scheduler of the shared processor.
#[derive(Debug)]
pub(super) struct Processor {
    /// The factor by which work takes longer than its cost.
    slowdown: f64,
    /// The waiting nodes, by the cost that each has used.
    waiting: BTreeSet<(u64, MemberIdx)>,
    sum_of_waiting: u64,
    used: Vec<u64>,
    /// The cost of all work so far, and the part for which the processor has taken its time.
    cost: u64,
    paid: u64,
    is_busy: bool,
}

impl Processor {
    /// Counts the cost of the results of a call.
    pub(super) fn charge<P>(&mut self, io: &Io<P>) {
        self.cost += io.sent.iter().map(|it| cost_of(it.via, it.bytes)).sum::<u64>();
        self.cost += CHANGE * io.changes.len() as u64;
    }

    /// Adds a node to the waiting ones. It gets no credit for the time in which it has slept.
    fn enqueue(&mut self, node: MemberIdx) {
        let index = node.0 as usize;
        self.used.resize(self.used.len().max(index + 1), 0);
        if self.waiting.contains(&(self.used[index], node)) {
            return;
        }
        let mean = self.sum_of_waiting.checked_div(self.waiting.len() as u64).unwrap_or(0);
        self.used[index] = self.used[index].max(mean);
        self.sum_of_waiting += self.used[index];
        self.waiting.insert((self.used[index], node));
    }

    fn take_next(&mut self) -> Option<MemberIdx> {
        let next = self.waiting.pop_first();
        self.is_busy = next.is_some();
        let (used, node) = next?;
        self.sum_of_waiting -= used;
        Some(node)
    }

    /// Ends the turn of a node, and returns the time that it takes.
    fn end_turn(&mut self, node: MemberIdx) -> Duration {
        let cost = self.cost - std::mem::replace(&mut self.paid, self.cost);
        self.used[node.0 as usize] += cost;
        Duration::from_micros(cost).mul_f64(self.slowdown)
    }
}

fn cost_of(via: Via, bytes: u32) -> u64 {
    let fixed = if via == Via::Stream { STREAM } else { PACKET };
    fixed + KILOBYTE * u64::from(bytes) / 1_000
}

impl<N: Node, W: Observer<N>> World<N, W> {
    /// Lets all nodes share one processor, which needs `slowdown` times as long as a real core.
    /// Call it once.
    pub fn share_processor(&mut self, slowdown: f64) {
        self.processor = Some(Processor {
            slowdown,
            waiting: BTreeSet::new(),
            sum_of_waiting: 0,
            used: Vec::new(),
            cost: 0,
            paid: 0,
            is_busy: false,
        });
    }

    /// Returns the time that a real core would have needed for the work of the shared processor.
    pub fn processor_time(&self) -> Duration {
        Duration::from_micros(self.processor.as_ref().map_or(0, |it| it.cost))
    }

    /// Puts a packet into the sockets of its node. Streams do not wait behind datagrams.
    pub(super) fn wait_for_processor(&mut self, to: MemberIdx, via: Via, flight: u32) {
        let slot = &mut self.slots[to.0 as usize];
        match via {
            Via::Datagram if slot.inbox.len() >= RECEIVE_BUFFER => self.drop_flight(flight),
            Via::Datagram => slot.inbox.push_back(flight),
            Via::Stream | Via::Answer => slot.streams.push_back(flight),
        }
        self.request_turn(to);
    }

    /// Lets a running node wait for its turn.
    pub(super) fn request_turn(&mut self, node: MemberIdx) {
        let Some(processor) = &mut self.processor else { return };
        if self.truth.of(node).condition != Condition::Up {
            return;
        }
        processor.enqueue(node);
        if !std::mem::replace(&mut processor.is_busy, true) {
            self.events.schedule(self.now, Event::NextTurn);
        }
    }

    /// Gives the processor to the next waiting node.
    pub(super) fn next_turn(&mut self) {
        let Some(node) = self.processor.as_mut().and_then(Processor::take_next) else { return };
        if self.truth.of(node).condition == Condition::Up {
            self.run_turn(node);
        }
        let length = self.processor.as_mut().map_or(Duration::ZERO, |it| it.end_turn(node));
        self.events.schedule(self.now + length, Event::NextTurn);
        let slot = &self.slots[node.0 as usize];
        if !slot.inbox.is_empty() || !slot.streams.is_empty() {
            self.request_turn(node);
        }
    }

    /// Handles waiting packets for at most one slice, and then the timers, as an agent does.
    fn run_turn(&mut self, node: MemberIdx) {
        let end_of_slice = self.add_cost(WAKE_UP) + SLICE;
        while self.add_cost(0) < end_of_slice {
            let slot = &mut self.slots[node.0 as usize];
            let flights = [slot.inbox.pop_front(), slot.streams.pop_front()];
            if flights == [None, None] {
                break;
            }
            for flight in flights.into_iter().flatten() {
                let packet = self.flights[flight as usize].as_ref();
                self.add_cost(packet.map_or(0, |it| cost_of(it.via, it.bytes)));
                self.deliver(flight);
            }
        }
        if self.has_due_timer(node) {
            self.call(node, |it, now, io| it.handle_timeout(now, io));
        }
        self.schedule_wake(node);
    }

    /// Returns the cost of all work so far.
    fn add_cost(&mut self, cost: u64) -> u64 {
        let Some(processor) = &mut self.processor else { return 0 };
        processor.cost += cost;
        processor.cost
    }
}
