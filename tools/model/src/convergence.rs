//! The run without faults, after which all views must be correct.
//!
//! In that run no packet is lost, each takes a millisecond, and all clocks run at the same speed.
//! It is a single run, not a search.

use std::collections::VecDeque;
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};
use swim_sim::node::{Io, Node};
use swim_sim::nodes::swim::SwimPacket;

use crate::cluster::Cluster;
use crate::hosts::{Flight, Hosts};
use crate::machine::Machine;
use crate::mistake::Mistake;
use crate::properties::{ConvergenceResult, Observations};

/// Number of packets at which a run is stopped. A small cluster never needs as many to converge.
const MAX_PACKETS: u32 = 20_000;
const LATENCY: Duration = Duration::from_millis(1);
/// Interval of the checks. Two in a row must succeed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the cluster for at most `limit`, and returns the remaining errors.
pub(crate) fn run_without_faults(
    cluster: &Cluster,
    limit: Duration,
    mistake: Mistake,
) -> ConvergenceResult {
    let mut run = Run::new(cluster, mistake);
    let (mut checked_at, mut converged_before) = (Time::ZERO, false);
    while checked_at < Time::ZERO + limit && run.delivered < MAX_PACKETS {
        checked_at += CHECK_INTERVAL;
        run.run_until(checked_at);
        let now = run.check();
        if now.is_converged() && converged_before {
            return now;
        }
        converged_before = now.is_converged();
    }
    run.check()
}

/// Run in common time that starts at the cluster's last moment.
struct Run {
    nodes: Vec<(Machine, Time)>,
    /// Packets in flight with their arrival time; all take equally long.
    in_flight: VecDeque<(Time, Flight)>,
    hosts: Hosts,
    /// Number of packets that have arrived.
    delivered: u32,
    observations: Observations,
    mistake: Mistake,
}

impl Run {
    fn new(cluster: &Cluster, mistake: Mistake) -> Self {
        let first = Time::ZERO + LATENCY;
        Self {
            nodes: cluster.up().map(|machine| (machine.clone(), machine.now)).collect(),
            in_flight: cluster.flights().map(|flight| (first, Flight::clone(flight))).collect(),
            hosts: Hosts { rejecting: None, ..cluster.hosts },
            delivered: 0,
            observations: cluster.observations,
            mistake,
        }
    }

    /// Returns the next timeout of any node, in common time.
    fn next_wake(&self) -> Option<(Time, usize)> {
        let due = |(at, (machine, start)): (usize, &(Machine, Time))| {
            Some((Time::ZERO + machine.due()?.since(*start), at))
        };
        self.nodes.iter().enumerate().filter_map(due).min()
    }

    fn run_until(&mut self, end: Time) {
        while self.delivered < MAX_PACKETS {
            let arrival = self.in_flight.front().map(|(at, _)| *at);
            let wake = self.next_wake();
            match (arrival, wake) {
                (Some(at), _) if at <= end && wake.is_none_or(|(wake, _)| at <= wake) => {
                    self.deliver(at);
                }
                (_, Some((at, node))) if at <= end => self.wake(at, node),
                _ => return,
            }
        }
    }

    fn wake(&mut self, at: Time, node: usize) {
        let (machine, _) = &mut self.nodes[node];
        let from = machine.me;
        // The seed differs from call to call, as random numbers would.
        let io = machine.wake(at.0, self.mistake, &mut self.observations);
        self.send(at, from, io);
    }

    fn deliver(&mut self, at: Time) {
        let Some((_, flight)) = self.in_flight.pop_front() else { return };
        self.delivered += 1;
        let to = self.nodes.iter_mut().find(|(machine, _)| machine.me == flight.to);
        let Some((machine, start)) = to else { return };
        machine.now = machine.now.max(*start + at.since(Time::ZERO));
        let io = machine.receive(&flight, self.mistake, &mut self.observations);
        self.send(at, flight.to, io);
    }

    fn send(&mut self, at: Time, from: MemberIdx, io: Io<SwimPacket>) {
        for flight in io.sent.into_iter().filter_map(|sent| self.hosts.route(from, sent)) {
            self.in_flight.push_back((at + LATENCY, flight));
        }
    }

    fn check(&self) -> ConvergenceResult {
        let storm = self.delivered >= MAX_PACKETS;
        let mut result = ConvergenceResult {
            storm,
            observations: self.observations,
            ..ConvergenceResult::default()
        };
        for (machine, _) in &self.nodes {
            for (subject, _) in &self.nodes {
                result.accused |= machine.node.state(subject.me) != Some(MemberState::Alive);
            }
            let crashed_state = self.hosts.crashed.and_then(|crashed| machine.node.state(crashed));
            result.undetected |= crashed_state.is_some_and(MemberState::is_live);
            result.differ |= machine.node.view_hash() != self.nodes[0].0.node.view_hash();
        }
        result
    }
}
