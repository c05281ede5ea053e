//! The public interface of the engine without the protocol layer. Members are numbers.

use swim_core::engine::{
    Accusers, Change, Config, Dest, Engine, MemberIdx, Message, Outgoing, Output, Profile as _,
    Removal, Rumor, Source, Update,
};
use swim_core::{MemberState, Options, Reason, Time, wire_size};

/// Output that ignores everything.
struct Ignore;

impl Output<()> for Ignore {
    fn send(&mut self, _: &[()], _: Dest<MemberIdx>, _: Outgoing<'_>) {}
    fn changed(&mut self, _: &mut [()], _: Change, _: Option<()>) {}
}

fn rumor(member: u32, state: MemberState, accusers: &[u32]) -> Rumor {
    let mut accusers_by_health = Accusers::default();
    for (health, accuser) in (0..).zip(accusers) {
        accusers_by_health.insert(MemberIdx(*accuser), health);
    }
    Rumor {
        member: MemberIdx(member),
        state,
        incarnation: 0,
        age: None,
        with_profile: state == MemberState::Alive,
        accusers: accusers_by_health,
        removal: Removal::No,
    }
}

fn receive(engine: &mut Engine<()>, from: u32, rumors: &[Rumor]) {
    let mut updates: Vec<_> =
        rumors.iter().map(|rumor| Update { rumor: *rumor, profile: Some(()) }).collect();
    let source = Source { member: Some(MemberIdx(from)), address: MemberIdx(from) };
    engine.handle_message(Time(1), source, Message::Gossip(&mut updates), &mut Ignore);
}

#[test]
fn counts_and_accusers_include_known_members_only() {
    let mut engine = Engine::new(Config::from(Options::default()), MemberIdx(0), (), 7);
    assert_eq!((engine.live_count(), engine.alive_count()), (1, 1));
    let alive: Vec<_> = (1..=5).map(|member| rumor(member, MemberState::Alive, &[])).collect();
    receive(&mut engine, 1, &alive);
    receive(&mut engine, 1, &[rumor(5, MemberState::Suspect, &[2, 5, 99, 3])]);
    assert_eq!((engine.live_count(), engine.alive_count()), (6, 5));
    let accusers: Vec<_> = engine.accusers(MemberIdx(5)).iter().collect();
    assert_eq!(accusers, [(MemberIdx(2), 0), (MemberIdx(3), 3)]);
    assert!(engine.accusers(MemberIdx(4)).is_empty());
    assert!(
        (0..=5).all(|member| !engine.is_degraded(MemberIdx(member))),
        "no member has marked itself"
    );
    receive(&mut engine, 1, &[rumor(4, MemberState::Left, &[])]);
    assert_eq!((engine.live_count(), engine.alive_count()), (5, 4));
}

#[test]
fn only_valid_removals_are_counted() {
    let mut engine = Engine::new(Config::from(Options::default()), MemberIdx(0), (), 7);
    let alive: Vec<_> = (1..=5).map(|member| rumor(member, MemberState::Alive, &[])).collect();
    receive(&mut engine, 1, &alive);
    let remove = |engine: &mut Engine<()>, member| {
        engine.force_leave(Time(2), MemberIdx(member), false, &mut Ignore);
        engine.stats().removals
    };
    assert_eq!([4, 4, 0, 99].map(|member| remove(&mut engine, member)), [1; 4]);
    assert_eq!(engine.state(MemberIdx(0)), Some(MemberState::Alive));
    engine.leave(Time(3), &mut Ignore);
    assert_eq!(remove(&mut engine, 5), 1);
}

#[test]
fn view_hash_depends_on_members_only() {
    let hash = |members: &[u32]| {
        let mut engine = Engine::new(Config::from(Options::default()), MemberIdx(0), (), 7);
        for member in members {
            receive(&mut engine, 1, &[rumor(*member, MemberState::Alive, &[])]);
        }
        engine.view_hash()
    };
    assert_eq!(hash(&[1, 2, 3]), hash(&[3, 1, 2]));
    assert_ne!(hash(&[1, 2, 3]), hash(&[1, 2, 4]));
    assert_ne!(hash(&[1, 2, 3]), hash(&[1, 2]));
}

#[test]
fn age_of_known_update_is_ignored() {
    let mut engine = Engine::new(Config::from(Options::default()), MemberIdx(0), (), 7);
    let update = Rumor { age: Some(3), ..rumor(1, MemberState::Alive, &[]) };
    for _ in 0..3 {
        receive(&mut engine, 2, &[update]);
    }
    assert_eq!((engine.stats().ages_known, engine.stats().ages_sum), (1, 4));
}

#[test]
fn reasons_have_stable_names() {
    let names = [
        (Reason::ProbeFailed, "probe_failed"),
        (Reason::Rumor, "rumor"),
        (Reason::AntiEntropy, "anti_entropy"),
        (Reason::SuspicionExpired, "suspicion_expired"),
        (Reason::FirstHand, "first_hand"),
        (Reason::Refutation, "refutation"),
        (Reason::Restarted, "restarted"),
        (Reason::OwnWord, "own_word"),
        (Reason::Reaped, "reaped"),
        (Reason::Conflict, "conflict"),
        (Reason::Removed, "removed"),
        (Reason::Pruned, "pruned"),
    ];
    for (reason, name) in names {
        assert_eq!(reason.as_str(), name);
    }
}

#[test]
fn simulated_member_has_realistic_wire_size() {
    let address = wire_size::address(&std::net::SocketAddr::from(([10, 0, 0, 1], 7946)));
    let name = wire_size::text("node-000000".len());
    assert_eq!([().wire_len(false), ().wire_len(true)], [name, name + address]);
}

/// Output that counts messages. It has no streams.
#[derive(Default)]
struct Counting(u64);

impl Output<()> for Counting {
    fn send(&mut self, _: &[()], _: Dest<MemberIdx>, _: Outgoing<'_>) {
        self.0 += 1;
    }
    fn changed(&mut self, _: &mut [()], _: Change, _: Option<()>) {}
}

#[test]
fn engine_without_streams_sends_datagrams() {
    let mut engine = Engine::new(Config::from(Options::default()), MemberIdx(0), (), 7);
    let alive: Vec<_> = (1..=5).map(|member| rumor(member, MemberState::Alive, &[])).collect();
    receive(&mut engine, 1, &alive);
    let (before, mut out) = (engine.stats().messages_sent, Counting::default());
    while let Some(at) = engine.next_timeout().filter(|at| *at < Time(5_000_000)) {
        engine.handle_timeout(at, &mut out);
    }
    assert!(engine.stats().probes_failed > 0);
    assert_eq!(engine.stats().messages_sent - before, out.0);
}
