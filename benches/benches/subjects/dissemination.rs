//! Benchmarks of gossip and anti-entropy: gossip rounds, new updates while the queue is long,
//! learning a full view, and comparing two views. foca has no anti-entropy; its users pass views to
//! `apply_many`, which is measured for comparison.

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput};
use swim_benches::engine::{Counting, alive_update, engine_with_members, source};
use swim_benches::member::Swim;
use swim_benches::{Harness, Node as _, Operation, RandomMembers, SIZES, engine, packets};
use swim_compare::Suite;
use swim_core::engine::{Engine, Message};
use swim_core::{Digest, GossipMessage, Time};

use crate::common;

const N: usize = 10_000;
/// Default of `broadcast_queue_size`.
const FULL: usize = 4_096;

/// Benchmarks gossip rounds. An empty queue has no rounds.
fn gossip(suite: &mut Suite) {
    let operation = Operation::Gossip;
    let mut group = suite.group(&format!("dissemination/{}", operation.name()));
    for n in SIZES {
        common::compare(&mut group, operation, n);
    }
}

/// Benchmarks eight updates that enter the queue. If it is full, each replaces another one.
fn queue(c: &mut Criterion) {
    let mut group = c.benchmark_group("dissemination/8 new updates, engine");
    for (name, waiting) in [("half full", FULL / 2), ("full", FULL)] {
        let (mut engine, mut random, mut version) =
            (engine_with_members(N), RandomMembers::default(), 1);
        for member in 1..=waiting {
            receive(&mut engine, &[member], 1);
        }
        group.bench_function(name, |b| {
            b.iter_batched(
                || {
                    version += 1;
                    let among = if waiting < FULL { waiting } else { N };
                    (random.members::<8>(among), version)
                },
                |(members, version)| receive(&mut engine, &members, version),
                BatchSize::SmallInput,
            );
        });
        assert_eq!(engine.queue_len(), waiting);
    }
}

fn receive(engine: &mut Engine<()>, members: &[usize], version: u64) {
    let mut updates: Vec<_> = members.iter().map(|&member| alive_update(member, version)).collect();
    let gossip = Message::Gossip(&mut updates[..]);
    engine.handle_message(Time::ZERO, source(2), gossip, &mut Counting::default());
}

/// Sizes of views that are learned. Larger ones take too long.
const VIEWS: [usize; 3] = [100, 1_000, 10_000];

fn learn_a_view(suite: &mut Suite) {
    for operation in [Operation::Learn, Operation::LearnAndGossip] {
        let mut group = suite.group(&format!("sync/{}", operation.name()));
        for n in VIEWS {
            group.criterion().throughput(Throughput::Elements(n as u64));
            common::compare(&mut group, operation, n);
        }
    }
}

fn learn_in_the_engine(c: &mut Criterion) {
    let mut group = c.benchmark_group("sync/learn, engine");
    for n in VIEWS {
        group.throughput(Throughput::Elements(n as u64));
        group.bench_function(BenchmarkId::from_parameter(n), |b| {
            b.iter_batched(
                || (engine::empty_engine(), engine::view(n)),
                |(mut engine, mut view)| {
                    engine::join(&mut engine, &mut view);
                    engine
                },
                BatchSize::PerIteration,
            );
        });
    }
}

/// Measures a member that receives the hash of a view that equals its own.
fn compare_equal_views(c: &mut Criterion) {
    let mut group = c.benchmark_group("sync/equal views");
    for n in VIEWS {
        let mut node = Harness::<Swim>::new(n).node;
        let digest = Digest::View { hash: node.core().protocol().view_hash() };
        let packet = packets::encode(&[GossipMessage::Digest { digest }]);
        let (mut random, sent) = (RandomMembers::default(), node.wire().datagrams);
        group.bench_function(BenchmarkId::new(Swim::NAME, n), |b| {
            b.iter(|| node.receive(random.member(n), &packet));
        });
        assert_eq!(node.wire().datagrams, sent, "equal views need no answer");
    }
}

pub(crate) fn benches(suite: &mut Suite) {
    gossip(suite);
    queue(suite.criterion());
    learn_a_view(suite);
    learn_in_the_engine(suite.criterion());
    compare_equal_views(suite.criterion());
}
