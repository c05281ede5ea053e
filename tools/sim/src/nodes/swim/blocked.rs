//! Blocked nodes of the Lifeguard paper (section 5.1): a node stops at its first send, or after it
//! has received a packet, while suspicion timers go on.
//!
//! In memberlist, probing and gossiping are loops that wait for their sends, and suspicions are
//! timers of the runtime. So each loop runs until its first send. A probe that was blocked for
//! longer than its timeout fails when the loop goes on, because the loop no longer waits for its
//! ack.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::{MemberIdx, Timer};

/// Deadlines that matter while a node is blocked.
#[derive(Debug, Default, Clone)]
pub(super) struct Blocked {
    active: bool,
    suspicions: BTreeMap<MemberIdx, Time>,
    probes: BTreeMap<MemberIdx, Time>,
    /// Next iteration of each loop that has not reached its first send.
    period: Option<Time>,
    gossip: Option<Time>,
}

impl Blocked {
    pub(super) fn is_active(&self) -> bool {
        self.active
    }

    /// Starts or ends the block.
    pub(super) fn set_active(&mut self, active: bool) {
        self.active = active;
    }

    /// Records a timer that was set or reset.
    pub(super) fn record_timer(&mut self, timer: Timer, at: Time) {
        match timer {
            Timer::Suspicion(member) => _ = self.suspicions.insert(member, at),
            Timer::Probe(member) => _ = self.probes.insert(member, at),
            // A stopped loop has no next iteration.
            Timer::Period if !self.active => self.period = Some(at),
            Timer::Gossip if !self.active => self.gossip = Some(at),
            _ => {}
        }
    }

    /// Returns the next deadline of a blocked node. Its timer may have been cancelled since.
    pub(super) fn next(&self) -> Option<Time> {
        let loops = self.period.into_iter().chain(self.gossip);
        loops.chain(self.suspicions.values().copied()).min()
    }

    /// Removes and returns a timer that is due.
    pub(super) fn pop_due(&mut self, now: Time) -> Option<Timer> {
        if self.period.take_if(|at| *at <= now).is_some() {
            return Some(Timer::Period);
        }
        if self.gossip.take_if(|at| *at <= now).is_some() {
            return Some(Timer::Gossip);
        }
        let (&member, _) = self.suspicions.iter().find(|(_, at)| **at <= now)?;
        self.suspicions.remove(&member);
        Some(Timer::Suspicion(member))
    }

    /// Removes and returns the probes whose timeout has passed, `rest` after their first stage.
    pub(super) fn failed_probes(&mut self, now: Time, rest: Duration) -> Vec<MemberIdx> {
        let is_expired = |at: &Time| *at + rest <= now;
        let failed: Vec<_> = self
            .probes
            .iter()
            .filter(|(_, at)| is_expired(at))
            .map(|(member, _)| *member)
            .collect();
        self.probes.retain(|_, at| !is_expired(at));
        failed
    }

    /// Removes deadlines that passed while the node was not blocked, because the engine has handled
    /// them.
    pub(super) fn remove_expired(&mut self, now: Time) {
        self.suspicions.retain(|_, at| *at > now);
        self.probes.retain(|_, at| *at > now);
    }
}
