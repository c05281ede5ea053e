//! Actions on nodes: start, join, leave, crash, and all faults.

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Stamp, Time};

use super::slot::{Clock, Cpu, NEVER, Slot};
use super::{Condition, Observer, World};
use crate::node::Node;

impl<N: Node, W: Observer<N>> World<N, W> {
    /// Adds `n` nodes that know each other, as after joins long ago. Their periods start at random.
    pub fn add_converged(&mut self, n: u32) {
        let started = self.truth.iter().filter(|(_, of)| of.boot > 0).count();
        let first = started as u32;
        let members: Vec<(MemberIdx, u32)> =
            (first..first + n).map(|i| (MemberIdx(i), 1)).collect();
        for &(node, _) in &members {
            self.start(node);
        }
        for &(node, _) in &members {
            self.call(node, |it, now, io| it.preload(now, &members, io));
        }
    }

    /// Starts a node that knows no other. The index of a new node must be the next free one.
    pub fn start(&mut self, node: MemberIdx) {
        self.add_hosts_up_to(node);
        let process = (self.make)(node, self.truth.of(node).boot + 1, self.rng.fork());
        self.start_as(node, process);
    }

    fn add_hosts_up_to(&mut self, node: MemberIdx) {
        while self.slots.len() <= node.0 as usize {
            self.slots.push(Slot::new());
            self.traffic.push(super::Traffic::default());
            self.truth.add(self.now);
        }
    }

    /// Like [`start`](Self::start), with a node that the caller has made.
    pub fn start_as(&mut self, node: MemberIdx, process: N) {
        self.add_hosts_up_to(node);
        let truth = self.truth.of_mut(node);
        truth.boot += 1;
        truth.left = false;
        let slot = &mut self.slots[node.0 as usize];
        slot.node = Some(process);
        slot.wake = NEVER;
        slot.refuses_streams = false;
        slot.busy_until = Time::ZERO;
        self.set_condition(node, Condition::Up);
        self.call(node, |it, now, io| it.handle_timeout(now, io));
    }

    /// Lets a node join through `seeds`.
    pub fn join(&mut self, node: MemberIdx, seeds: &[MemberIdx]) {
        self.call(node, |it, now, io| it.join(now, seeds, io));
    }

    /// Lets a node leave gracefully. It answers until it crashes.
    pub fn leave(&mut self, node: MemberIdx) {
        self.truth.of_mut(node).left = true;
        self.call(node, |it, now, io| it.leave(now, io));
    }

    /// Lets a node send a user event of this size to all members. Returns the event ID, or `None`
    /// if the node rejects the event.
    pub fn send_event(&mut self, node: MemberIdx, bytes: u32) -> Option<Stamp> {
        let mut stamp = None;
        self.call(node, |it, now, io| stamp = it.send_event(now, bytes, io));
        stamp
    }

    /// Ends the process of a node without a leave message. Its host closes its streams, and refuses
    /// new ones.
    pub fn kill(&mut self, node: MemberIdx) {
        self.call(node, |it, _, io| it.close_streams(io));
        self.end_process(node);
        self.reject_streams(node);
    }

    /// Lets the host of a node refuse new connections until the node's next start, as a firewall
    /// can.
    pub fn reject_streams(&mut self, node: MemberIdx) {
        self.slots[node.0 as usize].refuses_streams = true;
    }

    /// Crashes a node with its host, which falls silent. Its waiting packets are lost.
    pub fn crash(&mut self, node: MemberIdx) {
        self.slots[node.0 as usize].failed = Some(self.now);
        self.end_process(node);
    }

    fn end_process(&mut self, node: MemberIdx) {
        let slot = &mut self.slots[node.0 as usize];
        slot.node = None;
        slot.ended = Some(self.now);
        slot.outbox.clear();
        let mut waiting = std::mem::take(&mut slot.inbox);
        waiting.append(&mut slot.streams);
        waiting.into_iter().for_each(|flight| self.drop_flight(flight));
        self.set_condition(node, Condition::Down);
    }

    /// Crashes a node and starts it again at once, without its members.
    pub fn restart(&mut self, node: MemberIdx) {
        self.crash(node);
        self.start(node);
    }

    /// Crashes a node and starts it again at once, with the members that were live in its view.
    pub fn restart_with_memory(&mut self, node: MemberIdx) {
        let Some(old) = self.node(node) else { return self.start(node) };
        let is_live = |state: MemberState| state.is_live();
        let known: Vec<(MemberIdx, u32)> = self
            .truth
            .iter()
            .filter(|&(member, _)| member != node && old.state(member).is_some_and(is_live))
            .map(|(member, of)| (member, of.boot))
            .collect();
        self.restart(node);
        self.call(node, |it, now, io| it.preload(now, &known, io));
    }

    /// Stops a process (SIGSTOP): packets wait in its sockets.
    pub fn freeze(&mut self, node: MemberIdx) {
        self.set_condition(node, Condition::Frozen);
    }

    /// Delays a node's packets in both directions until its release; its timers go on.
    pub fn hold(&mut self, node: MemberIdx) {
        self.set_condition(node, Condition::Held);
    }

    /// Blocks a node as in the Lifeguard paper.
    pub fn block(&mut self, node: MemberIdx) {
        self.set_condition(node, Condition::Blocked);
        if let Some(it) = &mut self.slots[node.0 as usize].node {
            it.block();
        }
    }

    /// Ends a freeze, hold or block. The node receives waiting packets before its timers fire.
    pub fn release(&mut self, node: MemberIdx) {
        let was = self.truth.of(node);
        if matches!(was.condition, Condition::Up | Condition::Down) {
            return;
        }
        self.set_condition(node, Condition::Up);
        if was.condition == Condition::Blocked {
            let since = self.slots[node.0 as usize].clock.local_time(was.since);
            self.call(node, |it, now, io| it.unblock(now, since, io));
        }
        let outbox = std::mem::take(&mut self.slots[node.0 as usize].outbox);
        outbox.into_iter().for_each(|sent| self.send(node, sent));
        if self.processor.is_some() {
            return self.request_turn(node);
        }
        let inbox = std::mem::take(&mut self.slots[node.0 as usize].inbox);
        inbox.into_iter().for_each(|flight| self.deliver(flight));
        self.schedule_wake(node);
    }

    /// Sets the processor time that each packet costs a node; `None` ends that.
    pub fn set_cpu(&mut self, node: MemberIdx, cpu: Option<Cpu>) {
        self.slots[node.0 as usize].cpu = cpu;
    }

    /// Makes a node's clock fast or slow by this many parts per million since the start of the
    /// simulation. Must be called before the node is started.
    pub fn set_drift(&mut self, node: MemberIdx, ppm: i64) {
        self.add_hosts_up_to(node);
        self.slots[node.0 as usize].clock = Clock { ppm };
    }

    fn set_condition(&mut self, node: MemberIdx, condition: Condition) {
        let now = self.now;
        let truth = self.truth.of_mut(node);
        truth.condition = condition;
        truth.since = now;
        self.add_to_trace(u64::from(node.0) << 8 | 2 | (condition as u64) << 4);
    }
}
