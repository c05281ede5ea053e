//! The order in which updates are sent, compared with a model that sorts a list each time.

use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_core::engine::{
    Accusers, Change, Config, Dest, Engine, MemberIdx, Message, Outgoing, Output, Removal, Rumor,
    Source, Timer, Update,
};
use swim_core::{AdvancedGossipConfig, GossipConfig, MemberState, Options, Time, Timers};

const MEMBERS: u32 = 40;
/// Number of updates that travel with an ack.
const PIGGYBACK: usize = 3;

/// Members in the updates of each datagram.
#[derive(Default)]
struct SentUpdates(Vec<Vec<u32>>);

impl Output<()> for SentUpdates {
    fn send(&mut self, _: &[()], _: Dest<MemberIdx>, message: Outgoing<'_>) {
        match message {
            Message::Gossip(rumors) => {
                self.0.push(rumors.iter().map(|rumor| rumor.member.0).collect());
            }
            Message::Ack { .. } => {}
            other => panic!("{other:?}"),
        }
    }

    fn changed(&mut self, _: &mut [()], _: Change, _: Option<()>) {}
}

/// Model of the queue: updates with their transmissions so far and their time of arrival.
#[derive(Default)]
struct Model {
    waiting: Vec<(u32, std::cmp::Reverse<u64>, u32)>,
    received: u64,
}

impl Model {
    fn receive(&mut self, member: u32) {
        self.received += 1;
        self.waiting.retain(|(.., held)| *held != member);
        self.waiting.push((0, std::cmp::Reverse(self.received), member));
    }

    /// Returns the next `most` updates: fewest transmissions first, then newest first. An update is
    /// dropped after `limit` transmissions.
    fn take_next(&mut self, most: usize, limit: u32) -> Vec<u32> {
        self.waiting.sort_unstable();
        let sent = self.waiting.iter_mut().take(most).map(|(sent, _, member)| {
            *sent += 1;
            *member
        });
        let sent = sent.collect();
        self.waiting.retain(|(sent, ..)| *sent < limit);
        sent
    }
}

struct Pair {
    engine: Engine<()>,
    model: Model,
    limit: u32,
    incarnation: u64,
}

impl Pair {
    fn new(retransmit_mult: u32) -> Self {
        let base = GossipConfig { max_piggyback: PIGGYBACK, ..GossipConfig::default() };
        let gossip = AdvancedGossipConfig { base, retransmit_mult, ..Default::default() };
        let options = Options { gossip, timers: Timers::Named, ..Options::default() };
        let engine = Engine::new(Config::from(options), MemberIdx(0), (), 7);
        let model = Model::default();
        // The member count has two decimal digits, which doubles the limit.
        let mut pair = Self { engine, model, limit: 2 * retransmit_mult, incarnation: 0 };
        (1..MEMBERS).for_each(|member| pair.add_update(member));
        while pair.engine.queue_len() > 0 {
            pair.engine.handle_timer(Time::ZERO, Timer::Gossip, &mut SentUpdates::default());
        }
        pair.model = Model::default();
        pair
    }

    fn add_update(&mut self, member: u32) {
        self.incarnation += 1;
        let rumor = Rumor {
            member: MemberIdx(member),
            state: MemberState::Alive,
            incarnation: self.incarnation,
            age: Some(0),
            with_profile: true,
            accusers: Accusers::default(),
            removal: Removal::No,
        };
        let mut updates = [Update { rumor, profile: Some(()) }];
        self.receive(Message::Gossip(&mut updates));
        self.model.receive(member);
    }

    fn receive(&mut self, message: swim_core::engine::Incoming<'_, ()>) -> Vec<Vec<u32>> {
        let (mut sent, one) = (SentUpdates::default(), MemberIdx(1));
        let source = Source { member: Some(one), address: one };
        self.engine.handle_message(Time::ZERO, source, message, &mut sent);
        sent.0
    }

    fn answer_ping(&mut self) {
        let sent = self.receive(Message::Ping { seq: 1 }).concat();
        assert_eq!(sent, self.model.take_next(PIGGYBACK, self.limit));
    }

    /// Runs a gossip round. All queued updates fit in one datagram, which goes to three members.
    fn gossip(&mut self) {
        let mut sent = SentUpdates::default();
        self.engine.handle_timer(Time::ZERO, Timer::Gossip, &mut sent);
        let expected: Vec<_> =
            (0..3).flat_map(|_| self.model.take_next(usize::MAX, self.limit)).collect();
        assert_eq!(sent.0.concat(), expected);
    }
}

#[test]
fn incarnation_is_that_of_last_update() {
    let mut pair = Pair::new(1);
    pair.add_update(3);
    assert_eq!(pair.engine.incarnation_of(MemberIdx(3)), Some(pair.incarnation));
    assert_eq!(pair.engine.incarnation_of(MemberIdx(MEMBERS)), None);
}

#[test]
fn queue_sends_least_sent_then_newest_first() {
    for seed in 0..40 {
        let mut rng = Pcg64::seed_from_u64(seed);
        let mut pair = Pair::new(rng.random_range(1..=6));
        for _ in 0..400 {
            match rng.random_range(0..10) {
                0..5 if pair.engine.queue_len() < 20 => {
                    pair.add_update(rng.random_range(1..MEMBERS));
                }
                5..9 => pair.answer_ping(),
                _ => pair.gossip(),
            }
            assert_eq!(pair.engine.queue_len(), pair.model.waiting.len(), "seed {seed}");
        }
    }
}
