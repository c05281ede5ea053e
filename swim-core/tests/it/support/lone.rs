//! One real node on virtual time. Its members are scripted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use swim_core::{
    Accusation, Builder, Clock as _, Connection, EventKind, GossipAction, GossipMessage,
    GossipProtocol, MemberEvent, MemberState, MemberUpdate, Options,
};

use super::{ManualClock, addr, id};

/// Node 0. The other members are numbered from 1.
pub(crate) struct Lone {
    pub(crate) clock: ManualClock,
    pub(crate) protocol: GossipProtocol,
    /// Messages that the node sent: time in microseconds, recipient, message.
    pub(crate) sent: Vec<(u64, usize, GossipMessage)>,
    /// Messages that the node sent by a new stream.
    pub(crate) streamed: Vec<(u64, usize, GossipMessage)>,
    pub(crate) events: Vec<(u64, MemberEvent)>,
    /// Milliseconds by which the node handles its timers late.
    pub(crate) late_ms: u64,
    /// Milliseconds until a member answers a ping. A member without an entry does not answer.
    acks: BTreeMap<usize, u64>,
    /// Milliseconds until a member answers a ping by stream.
    stream_acks: BTreeMap<usize, u64>,
    /// Relays that send a nack in time when the target of a ping request does not answer.
    nacks: BTreeSet<usize>,
    incoming: BTreeMap<(u64, usize), (usize, GossipMessage)>,
    scripted: usize,
}

pub(crate) fn claim(node: usize, state: MemberState) -> MemberUpdate {
    MemberUpdate { id: id(node), state, incarnation: 0, address: None, metadata: None }
}

pub(crate) fn alive(node: usize) -> MemberUpdate {
    let metadata = Some(std::collections::HashMap::new());
    MemberUpdate { address: Some(addr(node)), metadata, ..claim(node, MemberState::Alive) }
}

/// `Gossip` message that suspects `subject`, and the `Evidence` message that names the accusers.
pub(crate) fn accusation(subject: usize, accusers: &[usize]) -> [GossipMessage; 2] {
    let accusation = |&accuser| Accusation { update: 0, accuser: id(accuser), health: 0 };
    let accusations = accusers.iter().map(accusation).collect();
    [
        GossipMessage::Gossip { updates: vec![claim(subject, MemberState::Suspect)] },
        GossipMessage::Evidence { ages: vec![], accusations },
    ]
}

impl Lone {
    /// Creates a node that has just learned of members 1 to `n`. None of them answers.
    pub(crate) fn knowing(n: usize, options: Options) -> Self {
        Self::built_by(n, options, |builder| builder)
    }

    fn built_by(n: usize, mut options: Options, set: impl FnOnce(Builder) -> Builder) -> Self {
        let clock = ManualClock::new();
        options.seed = Some(options.seed.unwrap_or(7));
        options.events = true;
        let builder = GossipProtocol::builder(id(0), addr(0)).options(options);
        let mut lone = Self {
            protocol: set(builder).clock(clock.clone()).build().unwrap(),
            clock,
            sent: Vec::new(),
            streamed: Vec::new(),
            events: Vec::new(),
            late_ms: 0,
            acks: BTreeMap::new(),
            stream_acks: BTreeMap::new(),
            nacks: BTreeSet::new(),
            incoming: BTreeMap::new(),
            scripted: 0,
        };
        lone.gossip(1, (1..=n).map(alive).collect());
        lone
    }

    /// Creates a node like [`knowing`](Self::knowing) and lets it settle: all members have
    /// answered, round trips are known and the gossip queue is empty.
    pub(crate) fn settled(n: usize, options: Options) -> Self {
        Self::settled_by(n, options, |builder| builder)
    }

    /// Like [`settled`](Self::settled), with settings of the builder.
    pub(crate) fn settled_by(
        n: usize,
        options: Options,
        set: impl FnOnce(Builder) -> Builder,
    ) -> Self {
        let mut lone = Self::built_by(n, options, set);
        lone.answers(1..=n, 1);
        lone.run(2.0 * n as f64 + 5.0);
        lone.clear_log();
        lone
    }

    /// Makes members answer pings after this many milliseconds.
    pub(crate) fn answers(&mut self, members: impl IntoIterator<Item = usize>, millis: u64) {
        self.acks.extend(members.into_iter().map(|member| (member, millis)));
    }

    /// Makes members answer pings by stream after this many milliseconds.
    pub(crate) fn answers_streams(
        &mut self,
        members: impl IntoIterator<Item = usize>,
        millis: u64,
    ) {
        self.stream_acks.extend(members.into_iter().map(|member| (member, millis)));
    }

    /// Makes a member answer nothing.
    pub(crate) fn silence(&mut self, member: usize) {
        self.acks.remove(&member);
        self.stream_acks.remove(&member);
        self.nacks.remove(&member);
    }

    /// Makes these members, and no others, send a nack in time when the target of a ping request
    /// does not answer.
    pub(crate) fn nacks(&mut self, members: impl IntoIterator<Item = usize>) {
        self.nacks = members.into_iter().collect();
    }

    /// Clears the messages and events recorded so far.
    pub(crate) fn clear_log(&mut self) {
        self.sent.clear();
        self.streamed.clear();
        self.events.clear();
    }

    pub(crate) fn receive(&mut self, from: usize, message: GossipMessage) {
        let actions = self.protocol.handle_message(addr(from), message);
        self.act(actions);
    }

    /// Reports the result of a stream to a member.
    pub(crate) fn connection(&mut self, to: usize, connection: Connection) {
        let actions = self.protocol.handle_connection(addr(to), connection);
        self.act(actions);
    }

    pub(crate) fn gossip(&mut self, from: usize, updates: Vec<MemberUpdate>) {
        self.receive(from, GossipMessage::Gossip { updates });
    }

    /// Scripts two pings a second from a member, so that the node keeps receiving traffic.
    pub(crate) fn receive_pings(&mut self, from: usize, seconds: u64) {
        for half in 0..2 * seconds {
            self.script(half * 500, from, GossipMessage::Ping { seq: half, from: id(from) });
        }
    }

    /// Scripts a message that arrives in this many milliseconds.
    pub(crate) fn script(&mut self, millis: u64, from: usize, message: GossipMessage) {
        self.scripted += 1;
        let at = self.clock.micros() + millis * 1_000;
        self.incoming.insert((at, self.scripted), (from, message));
    }

    /// Records what the node does and scripts the members' answers.
    pub(crate) fn act(&mut self, actions: Vec<GossipAction>) {
        let now = self.clock.micros();
        for action in actions {
            match action {
                GossipAction::Send { to, message } => {
                    let to = node_of(to);
                    self.answer(to, &message);
                    self.sent.push((now, to, message));
                }
                GossipAction::SendByStream { to, message } => {
                    let to = node_of(to);
                    if let (GossipMessage::Ping { seq, .. }, Some(&millis)) =
                        (&message, self.stream_acks.get(&to))
                    {
                        let ack = GossipMessage::Ack { seq: *seq, from: id(to) };
                        self.script(millis, to, ack);
                    }
                    self.streamed.push((now, to, message));
                }
                GossipAction::Event(event) => self.events.push((now, event)),
                GossipAction::ScheduleTimer { .. } => panic!("timers are owned"),
                _ => {}
            }
        }
    }

    fn answer(&mut self, member: usize, message: &GossipMessage) {
        match *message {
            GossipMessage::Ping { seq, .. } => {
                if let Some(&millis) = self.acks.get(&member) {
                    self.script(millis, member, GossipMessage::Ack { seq, from: id(member) });
                }
            }
            GossipMessage::PingReq { seq, .. } if self.nacks.contains(&member) => {
                self.script(200, member, GossipMessage::Nack { seq, from: id(member) });
            }
            _ => {}
        }
    }

    pub(crate) fn run(&mut self, seconds: f64) {
        let end = self.clock.micros() + (seconds * 1e6) as u64;
        while self.step(end) {}
    }

    /// Runs until the condition holds. Panics after a minute.
    pub(crate) fn run_until(&mut self, holds: impl Fn(&Self) -> bool) {
        let end = self.clock.micros() + 60_000_000;
        while !holds(self) {
            assert!(self.step(end), "the condition must hold within a minute");
        }
    }

    fn step(&mut self, end: u64) -> bool {
        let came = self.incoming.keys().next().map_or(u64::MAX, |&(at, _)| at);
        let origin = self.clock.now() - Duration::from_micros(self.clock.micros());
        let wake = self.protocol.next_timeout().map_or(u64::MAX, |at| {
            u64::try_from(at.saturating_duration_since(origin).as_micros()).unwrap()
                + self.late_ms * 1_000
        });
        let next = came.min(wake);
        self.clock.set(next.min(end).max(self.clock.micros()));
        if next > end {
            return false;
        }
        if came <= wake {
            let (_, (from, message)) = self.incoming.pop_first().unwrap();
            self.receive(from, message);
        } else {
            let now = self.clock.now();
            let actions = self.protocol.handle_timeout(now);
            self.act(actions);
        }
        true
    }

    /// Runs until a member is pinged. Returns the time in microseconds and the `seq`.
    pub(crate) fn run_to_ping_of(&mut self, member: usize) -> (u64, u64) {
        let before = self.pings_of(member).len();
        self.run_until(|lone| lone.pings_of(member).len() > before);
        self.pings_of(member)[before]
    }

    /// Pings that a member was sent by datagram: time and `seq`.
    pub(crate) fn pings_of(&self, member: usize) -> Vec<(u64, u64)> {
        let ping = |(at, to, message): &(u64, usize, GossipMessage)| match message {
            GossipMessage::Ping { seq, .. } if *to == member => Some((*at, *seq)),
            _ => None,
        };
        self.sent.iter().filter_map(ping).collect()
    }

    /// Requests to ping a member: time and relay.
    pub(crate) fn requests_for(&self, member: usize) -> Vec<(u64, usize)> {
        let request = |(at, to, message): &(u64, usize, GossipMessage)| match message {
            GossipMessage::PingReq { target, .. } if *target == id(member) => Some((*at, *to)),
            _ => None,
        };
        self.sent.iter().filter_map(request).collect()
    }

    /// Gossip that reports a member in this state: time and recipient.
    pub(crate) fn gossip_about(&self, member: usize, state: MemberState) -> Vec<(u64, usize)> {
        let gossip = |(at, to, message): &(u64, usize, GossipMessage)| match message {
            GossipMessage::Gossip { updates } => updates
                .iter()
                .any(|update| update.id == id(member) && update.state == state)
                .then_some((*at, *to)),
            _ => None,
        };
        self.sent.iter().filter_map(gossip).collect()
    }

    pub(crate) fn state(&self, member: usize) -> Option<MemberState> {
        self.protocol.member(&id(member)).map(|member| member.state)
    }

    /// Times of the events of this kind about a member.
    pub(crate) fn happened(&self, member: usize, kind: EventKind) -> Vec<u64> {
        let about =
            |(_, event): &&(u64, MemberEvent)| event.member == id(member) && event.kind == kind;
        self.events.iter().filter(about).map(|&(at, _)| at).collect()
    }
}

fn node_of(address: std::net::SocketAddr) -> usize {
    (0..1_000).find(|&node| addr(node) == address).expect("the address must belong to a member")
}

/// Ping from a member.
pub(crate) fn ping(from: usize) -> GossipMessage {
    GossipMessage::Ping { seq: 1, from: id(from) }
}
