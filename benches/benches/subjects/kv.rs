//! Benchmarks of keys and values: a write, a read, and the changes that a watcher gets.

use std::hint::black_box;
use std::time::{Instant, UNIX_EPOCH};

use criterion::Criterion;
use swim_compare::Suite;
use swim_kv::{Batch, Copies, Limits, Replicator};
use swim_node::{Config, NodeCore};

/// Writes these keys as one version.
fn write(node: &mut NodeCore, keys: impl Iterator<Item = usize>, round: u64) -> Copies {
    let mut batch = Batch::default();
    keys.for_each(|key| {
        batch.set(format!("key/{key:05}"), [round.to_be_bytes(); 11].as_flattened());
    });
    let copies = node.with_extension(Instant::now(), |kv: &mut Replicator, cx| {
        kv.write(cx, batch).expect("it is within the limits");
        kv.copies().clone()
    });
    copies.expect("the node has the extension")
}

fn keys_and_values(c: &mut Criterion) {
    for keys in [100, 10_000] {
        let mut group = c.benchmark_group(format!("kv/{keys} keys"));
        let mut config = Config::new("a", ([10, 0, 0, 1], 7946).into(), UNIX_EPOCH);
        config.extensions.push(Box::new(Replicator::new(Limits::default())));
        let mut node = NodeCore::new(config, Instant::now()).expect("valid settings");
        let (before, after) = (write(&mut node, 0..keys, 0), write(&mut node, 7..8, 1));
        let snapshot = after.of("a").expect("it has written");
        group.bench_function("get", |b| b.iter(|| snapshot.get(black_box("key/00007"))));
        group.bench_function("watch one change", |b| b.iter(|| after.updates_since(&before, "")));
        let mut rounds = 2..;
        group.bench_function("set", |b| {
            b.iter(|| rounds.next().map(|it| write(&mut node, 7..8, it)));
        });
    }
}

pub(crate) fn benches(suite: &mut Suite) {
    keys_and_values(suite.criterion());
}
