//! State of one node in the world: the node, its clock, and its waiting packets.

use std::collections::VecDeque;
use std::time::Duration;

use swim_core::Time;

use crate::node::Sent;

/// Clock that runs fast or slow by this many parts per million.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Clock {
    pub(super) ppm: i64,
}

const MILLION: i64 = 1_000_000;

impl Clock {
    /// Returns the time that the clock shows at a true time.
    pub(super) fn local_time(self, now: Time) -> Time {
        if self.ppm == 0 {
            return now;
        }
        let shown = i128::from(now.0) * i128::from(MILLION + self.ppm) / i128::from(MILLION);
        Time(shown as u64)
    }

    /// Returns the first true time at which the clock shows `local`.
    pub(super) fn true_time(self, local: Time) -> Time {
        if self.ppm == 0 {
            return local;
        }
        let rate = i128::from(MILLION + self.ppm);
        let at = (i128::from(local.0) * i128::from(MILLION) + rate - 1) / rate;
        Time(u64::try_from(at).unwrap_or(u64::MAX))
    }
}

/// Processor time for packets. The node does nothing else in that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cpu {
    /// Time for each packet.
    pub per_packet: Duration,
    /// Time for each kilobyte of a packet, and of the node's immediate answers.
    pub per_kilobyte: Duration,
}

impl Cpu {
    /// Returns the time that a packet needs before the node handles it.
    pub(super) fn cost(&self, bytes: u32) -> Duration {
        self.per_packet + self.cost_of_bytes(bytes.into())
    }

    pub(super) fn cost_of_bytes(&self, bytes: u64) -> Duration {
        self.per_kilobyte.mul_f64(bytes as f64 / 1_000.0)
    }
}

/// Treatment of the packets that wait for a slow or paused node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backlog {
    /// No packet is lost, and timers wait until all are handled.
    Unbounded,
    /// As in a throttled agent, a full socket drops datagrams. The node waits only for the first
    /// packet of a turn, and timers fire between the turns.
    Socket,
}

impl Backlog {
    pub(super) fn packets_in_a_turn(self) -> usize {
        match self {
            Self::Unbounded => 1,
            // `MAX_DATAGRAMS` of the driver in `swim-cluster`.
            Self::Socket => 64,
        }
    }
}

/// Number of small datagrams in a socket with the default buffer of Linux.
pub(super) const SOCKET_BUFFER: usize = 256;

pub(super) const NEVER: Time = Time(u64::MAX);

pub(super) struct Slot<N, P> {
    pub(super) node: Option<N>,
    /// Time of the next scheduled wake-up.
    pub(super) wake: Time,
    /// Packets that wait while the node cannot receive.
    pub(super) inbox: VecDeque<u32>,
    /// Packets of streams that wait for a shared processor.
    pub(super) streams: VecDeque<u32>,
    /// Packets that wait while the node cannot send.
    pub(super) outbox: Vec<Sent<P>>,
    pub(super) clock: Clock,
    pub(super) cpu: Option<Cpu>,
    pub(super) busy_until: Time,
    /// Whether the node's host refuses connections.
    pub(super) refuses_streams: bool,
    /// When a process on this host last ended.
    pub(super) ended: Option<Time>,
    /// When the host itself last failed.
    pub(super) failed: Option<Time>,
}

impl<N, P> Slot<N, P> {
    pub(super) fn new() -> Self {
        Self {
            node: None,
            wake: NEVER,
            inbox: VecDeque::new(),
            streams: VecDeque::new(),
            outbox: Vec::new(),
            clock: Clock::default(),
            cpu: None,
            busy_until: Time::ZERO,
            refuses_streams: false,
            ended: None,
            failed: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_never_wakes_a_node_early() {
        for ppm in [-200_000, -137, 0, 91, 300_000] {
            let clock = Clock { ppm };
            for local in [1, 999_983, 123_456_789_012] {
                let at = clock.true_time(Time(local));
                assert!(clock.local_time(at) >= Time(local), "{ppm} {local}");
                assert!(clock.local_time(Time(at.0 - 1)) < Time(local), "{ppm} {local}");
            }
        }
    }
}
