//! Benchmarks of the state machine alone, by index and without names, at all cluster sizes. There
//! is no comparison, because other implementations have no such layer below names and codec.

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion};
use swim_benches::engine::{Counting, alive_update, drain, engine_with_members, source};
use swim_benches::{RandomMembers, SIZES};
use swim_compare::Suite;
use swim_core::Time;
use swim_core::engine::{Engine, Message, Timer};

/// Benchmarks one operation on an engine at every size. The time includes the choice of random
/// members, 2 ns each.
fn at_all_sizes(
    c: &mut Criterion,
    name: &str,
    mut operation: impl FnMut(&mut Engine<()>, &mut Counting, &mut RandomMembers, usize),
) {
    let mut group: BenchmarkGroup<'_, WallTime> = c.benchmark_group(format!("engine/{name}"));
    for n in SIZES {
        let (mut engine, mut out, mut random) =
            (engine_with_members(n), Counting::default(), RandomMembers::default());
        group.bench_function(BenchmarkId::from_parameter(n), |b| {
            b.iter(|| operation(&mut engine, &mut out, &mut random, n));
        });
    }
}

fn receive_ping(engine: &mut Engine<()>, out: &mut Counting, from: usize) {
    engine.handle_message(Time::ZERO, source(from), Message::Ping { seq: 1 }, out);
}

fn receive_gossip(engine: &mut Engine<()>, out: &mut Counting, members: [usize; 8], version: u64) {
    let mut updates = members.map(|member| alive_update(member, version));
    engine.handle_message(Time::ZERO, source(2), Message::Gossip(&mut updates), out);
}

fn ping(c: &mut Criterion) {
    at_all_sizes(c, "ping", |engine, out, random, n| receive_ping(engine, out, random.member(n)));
}

fn ping_with_known_updates(c: &mut Criterion) {
    at_all_sizes(c, "ping + 8 known", |engine, out, random, n| {
        receive_ping(engine, out, random.member(n));
        receive_gossip(engine, out, random.members(n), 0);
    });
}

/// The queue grows until as many updates are sent as arrive; each answer carries as many as fit.
fn ping_with_fresh_updates(c: &mut Criterion) {
    let mut version = 0;
    at_all_sizes(c, "ping + 8 fresh, busy", |engine, out, random, n| {
        version += 1;
        receive_ping(engine, out, random.member(n));
        receive_gossip(engine, out, random.members(n), version);
    });
}

fn probe_round_and_ack(c: &mut Criterion) {
    at_all_sizes(c, "probe round and its ack", |engine, out, _, _| {
        engine.start_period(Time::ZERO, out);
        let (member, seq) = out.ping.take().expect("a member is pinged");
        let ack = Message::Ack { seq, member: Some(member), coordinate: None };
        engine.handle_message(Time::ZERO, source(member.0 as usize), ack, out);
    });
}

/// Eight updates are sent in some rounds. Then eight new ones arrive, and their time counts too.
fn gossip_round(c: &mut Criterion) {
    let mut version = 0;
    at_all_sizes(c, "gossip round, 8 pending", |engine, out, random, n| {
        if engine.queue_len() < 8 {
            drain(engine);
            version += 1;
            receive_gossip(engine, out, random.members(n), version);
        }
        engine.handle_timer(Time::ZERO, Timer::Gossip, out);
    });
}

pub(crate) fn benches(suite: &mut Suite) {
    ping(suite.criterion());
    ping_with_known_updates(suite.criterion());
    ping_with_fresh_updates(suite.criterion());
    probe_round_and_ack(suite.criterion());
    gossip_round(suite.criterion());
}
