//! The `swim` engine in the simulator, in any configuration: the shipped one, plain SWIM,
//! Lifeguard.

mod blocked;
mod packet;
mod push_pull;
mod setup;
mod sink;

use std::time::Duration;

use swim_core::engine::{
    Accusers, Config, DigestRef, Engine, MemberIdx, Message, Removal, Rumor, Source, Timer, Update,
};
use swim_core::{Connection, Incarnation, MemberState, Stamp, Time, Timers};

pub use packet::{Item, Mark, NoticeItem, SwimPacket};
pub use setup::Setup;

use super::identity::{epoch, incarnation};
use crate::node::{ConnectError, Io, Node, Via};
use crate::size;
use blocked::Blocked;
use push_pull::PushPull;
use sink::Sink;

/// One node with the `swim` engine.
#[derive(Debug, Clone)]
pub struct SwimNode {
    engine: Engine<Mark>,
    me: MemberIdx,
    setup: Setup,
    /// Time of a probe after its first stage.
    indirect: Duration,
    blocked: Blocked,
    push_pull: Option<PushPull>,
    /// Reused buffer for the updates of one message.
    updates: Vec<Update<Mark>>,
}

impl SwimNode {
    /// Creates a node without members.
    pub fn new(setup: &Setup, me: MemberIdx, boot: u32, seed: u64) -> Self {
        let mut options = setup.options.clone();
        options.boot_epoch = epoch(me, boot);
        options.timers = Timers::Owned;
        options.envelope = size::ENVELOPE;
        let base = &options.gossip.base;
        let indirect = Duration::from_millis(base.probe_interval - base.probe_timeout);
        let mut config = Config::from(options);
        if let Some(pause) = setup.tolerate_pause {
            config = config.tolerate_pause(pause);
        }
        Self {
            engine: Engine::new(config, me, Mark(false), seed),
            me,
            indirect,
            blocked: Blocked::default(),
            push_pull: setup.push_pull.map(|every| PushPull::new(every, seed)),
            setup: setup.clone(),
            updates: Vec::new(),
        }
    }

    /// Returns the engine.
    pub fn engine(&self) -> &Engine<Mark> {
        &self.engine
    }

    /// Sets the seed of all further random numbers of the engine.
    pub fn reseed(&mut self, seed: u64) {
        self.engine.reseed(seed);
    }

    /// Reports the result of a stream to the engine, if it is the shipped one. The bare engine
    /// keeps no idle stream.
    pub fn handle_connection(
        &mut self,
        now: Time,
        member: MemberIdx,
        connection: Connection,
        io: &mut Io<SwimPacket>,
    ) {
        if self.setup.options.mechanisms.verify {
            self.call_engine(None, io, |engine, out| {
                engine.handle_connection(now, member, connection, out);
            });
        }
    }

    /// Calls the engine and turns its output into packets.
    fn call_engine(
        &mut self,
        answering: Option<MemberIdx>,
        io: &mut Io<SwimPacket>,
        call: impl FnOnce(&mut Engine<Mark>, &mut Sink<'_>),
    ) {
        let budget = self.setup.options.datagram_budget;
        let mut sink = Sink::new(self.me, budget, io, &mut self.blocked);
        sink.answering = answering;
        sink.nack_delay = self.setup.nack_delay;
        call(&mut self.engine, &mut sink);
        sink.flush();
    }

    /// Handles the messages of one packet.
    fn handle_messages(
        &mut self,
        now: Time,
        from: MemberIdx,
        packet: &SwimPacket,
        out: &mut Sink<'_>,
        updates: &mut Vec<Update<Mark>>,
    ) {
        for item in &packet.items {
            // In the simulator, an address identifies its member.
            let member = self.engine.state(from).map(|_| from);
            let source = Source { member, address: from };
            let message = match item {
                Item::Ping { seq } => Message::Ping { seq: *seq },
                Item::Ack { seq, member } => {
                    Message::Ack { seq: *seq, member: *member, coordinate: None }
                }
                Item::PingReq { seq, target } => Message::PingReq { seq: *seq, target: *target },
                Item::Nack { seq, relay } => Message::Nack { seq: *seq, relay: *relay },
                Item::Gossip(at) => {
                    let rumors = &packet.rumors[at.clone()];
                    without_evidence(rumors, &packet.marks[at.clone()], updates);
                    let gossip = Message::Gossip(&mut updates[..]);
                    self.engine.handle_message(now, source, gossip, out);
                    self.handle_evidence_of(now, source, rumors, out);
                    continue;
                }
                Item::Sync(at) => {
                    without_evidence(
                        &packet.rumors[at.clone()],
                        &packet.marks[at.clone()],
                        updates,
                    );
                    if self.setup.push_pull.is_some() {
                        let is_known = |member| self.engine.state(member).is_some();
                        push_pull::deaths_to_suspicions(updates, is_known);
                    }
                    Message::Sync(&mut updates[..])
                }
                Item::SyncRequest => Message::SyncRequest,
                Item::View(hash) => Message::Digest(DigestRef::View(*hash)),
                Item::Buckets(at) => {
                    Message::Digest(DigestRef::Buckets(&packet.hashes[at.clone()]))
                }
                Item::Versions { of, buckets, versions } => {
                    let buckets = &packet.numbers[buckets.clone()];
                    let versions = &packet.numbers[versions.clone()];
                    Message::Digest(DigestRef::Versions { of: *of, buckets, versions })
                }
                Item::Delta { updates: at, wanted } => {
                    without_evidence(
                        &packet.rumors[at.clone()],
                        &packet.marks[at.clone()],
                        updates,
                    );
                    let wanted = &packet.numbers[wanted.clone()];
                    Message::Delta { updates: &mut updates[..], wanted }
                }
                Item::Notice(item) => {
                    let message = packet.notice_message(item);
                    self.engine.handle_notices(now, source, message, out);
                    continue;
                }
            };
            self.engine.handle_message(now, source, message, out);
        }
    }

    /// Handles the `Evidence` that production code sends with a `Gossip`, if there is any.
    fn handle_evidence_of(
        &mut self,
        now: Time,
        source: Source<MemberIdx>,
        rumors: &[Rumor],
        out: &mut Sink<'_>,
    ) {
        let has_ages = rumors.iter().any(|rumor| rumor.age.is_some_and(|age| age > 0));
        let is_forwarded =
            |rumor: &&Rumor| rumor.accusers.iter().any(|(accuser, _)| accuser != source.address);
        if !has_ages && !rumors.iter().any(|rumor| is_forwarded(&rumor)) {
            return;
        }
        let ages = rumors.iter().filter(|_| has_ages).map(|r| (r.member, r.age.unwrap_or(0)));
        let known: Vec<(MemberIdx, Incarnation, Accusers)> = rumors
            .iter()
            .filter(is_forwarded)
            .map(|rumor| (rumor.member, rumor.incarnation, self.known_among(&rumor.accusers)))
            .filter(|(_, _, accusers)| !accusers.is_empty())
            .collect();
        self.engine.handle_evidence(now, source, ages, known.into_iter(), out);
    }

    fn known_among(&self, accusers: &Accusers) -> Accusers {
        let mut known = Accusers::default();
        for (accuser, health) in accusers.iter() {
            if self.engine.state(accuser).is_some() {
                known.insert(accuser, health);
            }
        }
        known
    }
}

/// Copies updates without ages and accusers, which arrive separately or not at all.
fn without_evidence(rumors: &[Rumor], marks: &[Mark], updates: &mut Vec<Update<Mark>>) {
    updates.clear();
    updates.extend(rumors.iter().zip(marks).map(|(rumor, mark)| Update {
        rumor: Rumor { age: None, accusers: Accusers::default(), ..*rumor },
        profile: rumor.with_profile.then_some(*mark),
    }));
}

impl Node for SwimNode {
    type Packet = SwimPacket;

    fn next_timeout(&self) -> Option<Time> {
        if self.blocked.is_active() {
            return self.blocked.next();
        }
        let push_pull = self.push_pull.as_ref().map(PushPull::next);
        self.engine.next_timeout().into_iter().chain(push_pull).min()
    }

    fn handle_timeout(&mut self, now: Time, io: &mut Io<SwimPacket>) {
        if self.blocked.is_active() {
            while let Some(timer) = self.blocked.pop_due(now) {
                self.call_engine(None, io, |engine, out| engine.handle_timer(now, timer, out));
            }
            return;
        }
        self.blocked.remove_expired(now);
        self.call_engine(None, io, |engine, out| engine.handle_timeout(now, out));
        self.start_push_pull(now, io);
    }

    fn handle_packet(
        &mut self,
        now: Time,
        from: MemberIdx,
        via: Via,
        packet: &mut SwimPacket,
        io: &mut Io<SwimPacket>,
    ) {
        let mut updates = std::mem::take(&mut self.updates);
        let mut blocked = std::mem::take(&mut self.blocked);
        let mut sink = Sink::new(self.me, self.setup.options.datagram_budget, io, &mut blocked);
        sink.answering = (via == Via::Stream).then_some(from);
        sink.nack_delay = self.setup.nack_delay;
        self.handle_messages(now, from, packet, &mut sink, &mut updates);
        sink.flush();
        self.blocked = blocked;
        self.updates = updates;
        if via == Via::Answer {
            self.handle_connection(now, from, Connection::Accepted, io);
        }
    }

    fn handle_connect_error(
        &mut self,
        now: Time,
        to: MemberIdx,
        error: ConnectError,
        _: &SwimPacket,
        io: &mut Io<SwimPacket>,
    ) {
        if error == ConnectError::Refused {
            self.handle_connection(now, to, Connection::Refused, io);
        }
    }

    fn preload(&mut self, now: Time, members: &[(MemberIdx, u32)], io: &mut Io<SwimPacket>) {
        let alive = |&(member, boot): &(MemberIdx, u32)| {
            let (state, incarnation) = (MemberState::Alive, incarnation(member, boot));
            let (age, accusers) = (None, Accusers::default());
            let removal = Removal::No;
            let rumor =
                Rumor { member, state, incarnation, age, with_profile: true, accusers, removal };
            Update { rumor, profile: Some(Mark(false)) }
        };
        let me = self.me;
        let Some(other) = members.iter().map(|(member, _)| *member).find(|m| *m != me) else {
            return;
        };
        let others = members.iter().filter(|(member, _)| *member != me);
        let mut updates: Vec<Update<Mark>> = others.map(alive).collect();
        let sent = io.sent.len();
        // Handled like the answer to a join, so that the node does not gossip what all members
        // know.
        self.call_engine(None, io, |engine, out| {
            engine.join(now, &[other], out);
            let source = Source { member: None, address: other };
            engine.handle_message(now, source, Message::Sync(&mut updates[..]), out);
        });
        io.sent.truncate(sent);
        io.changes.clear();
    }

    fn join(&mut self, now: Time, seeds: &[MemberIdx], io: &mut Io<SwimPacket>) {
        self.call_engine(None, io, |engine, out| engine.join(now, seeds, out));
    }

    fn leave(&mut self, now: Time, io: &mut Io<SwimPacket>) {
        self.call_engine(None, io, |engine, out| engine.leave(now, out));
    }

    fn send_event(&mut self, now: Time, bytes: u32, io: &mut Io<SwimPacket>) -> Option<Stamp> {
        let mut stamp = None;
        self.call_engine(None, io, |engine, out| stamp = engine.send_notice(now, bytes, out).ok());
        stamp
    }

    fn state(&self, member: MemberIdx) -> Option<MemberState> {
        self.engine.state(member)
    }

    fn live_count(&self) -> usize {
        self.engine.live_count()
    }

    fn view_hash(&self) -> u64 {
        self.engine.view_hash()
    }

    fn is_degraded(&self, member: MemberIdx) -> bool {
        self.engine.is_degraded(member)
    }

    fn block(&mut self) {
        self.blocked.set_active(true);
    }

    fn unblock(&mut self, now: Time, _: Time, io: &mut Io<SwimPacket>) {
        self.blocked.set_active(false);
        for member in self.blocked.failed_probes(now, self.indirect) {
            // Both stages of the probe have passed.
            for _ in 0..2 {
                let timer = Timer::Probe(member);
                self.call_engine(None, io, |engine, out| engine.handle_timer(now, timer, out));
            }
        }
    }
}
