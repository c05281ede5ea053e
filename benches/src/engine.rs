//! Prepared instances of the state machine, [`Engine`], with members by index.

use swim_core::engine::{
    Accusers, Change, Config, Dest, Engine, MemberIdx, Message, Outgoing, Output, Removal, Rumor,
    Source, Timer, Update,
};
use swim_core::{MemberState, Options, Time, Timers};

/// Output that counts messages and stores the latest ping.
#[derive(Debug, Default)]
pub struct Counting {
    /// Number of messages sent.
    pub sent: u64,
    /// Latest ping: member and sequence number.
    pub ping: Option<(MemberIdx, u64)>,
}

impl Output<()> for Counting {
    fn send(&mut self, _: &[()], to: Dest<MemberIdx>, message: Outgoing<'_>) {
        std::hint::black_box(&message);
        self.sent += 1;
        if let (Dest::Member(member), Message::Ping { seq }) = (to, message) {
            self.ping = Some((member, seq));
        }
    }

    fn changed(&mut self, _: &mut [()], change: Change, _: Option<()>) {
        std::hint::black_box(change);
    }
}

/// Returns an Alive update about a member.
pub fn alive_update(member: usize, incarnation: u64) -> Update<()> {
    let rumor = Rumor {
        member: MemberIdx(member as u32),
        state: MemberState::Alive,
        incarnation,
        age: Some(0),
        with_profile: true,
        accusers: Accusers::default(),
        removal: Removal::No,
    };
    Update { rumor, profile: Some(()) }
}

/// Returns a member as the sender of a message.
pub fn source(member: usize) -> Source<MemberIdx> {
    let member = MemberIdx(member as u32);
    Source { member: Some(member), address: member }
}

/// Creates an engine without members.
pub fn empty_engine() -> Engine<()> {
    let options = Options { timers: Timers::Named, ..Options::default() };
    Engine::new(Config::from(options), MemberIdx(0), (), 7)
}

/// Joins through member 1, which answers with members 1 to `n`.
pub fn join(engine: &mut Engine<()>, view: &mut [Update<()>]) {
    let mut out = Counting::default();
    engine.join(Time::ZERO, &[MemberIdx(1)], &mut out);
    engine.handle_message(Time::ZERO, source(1), Message::Sync(view), &mut out);
}

/// Returns the view of members 1 to `n`.
pub fn view(n: usize) -> Vec<Update<()>> {
    (1..=n).map(|member| alive_update(member, 0)).collect()
}

/// Creates an engine that knows members 1 to `n` and has an empty queue.
pub fn engine_with_members(n: usize) -> Engine<()> {
    let mut engine = empty_engine();
    join(&mut engine, &mut view(n));
    assert_eq!((engine.alive_count(), engine.queue_len()), (n + 1, 0));
    engine
}

/// Gossips until the queue is empty.
pub fn drain(engine: &mut Engine<()>) {
    let mut out = Counting::default();
    while engine.queue_len() > 0 {
        engine.handle_timer(Time::ZERO, Timer::Gossip, &mut out);
    }
}
