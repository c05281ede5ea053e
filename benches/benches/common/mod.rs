//! Shared code of the benchmarks: foca as the implementation to compare with, and the comparison.

pub(crate) mod foca;

use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion};
use swim_benches::member::{Agent, Swim};
use swim_benches::{Harness, Node, Operation};

use self::foca::Foca;

/// Maximum cluster size for foca. Filling it takes n^2 steps.
pub(crate) const MAX_FOCA_NODES: usize = 10_000;

/// Creates a group for one operation, with short times because there are many groups.
pub(crate) fn group<'a>(c: &'a mut Criterion, name: &str) -> BenchmarkGroup<'a, WallTime> {
    let mut group = c.benchmark_group(name);
    group.warm_up_time(Duration::from_millis(500));
    group.measurement_time(Duration::from_secs(2));
    group.sample_size(20);
    group
}

/// Benchmarks an operation on `swim` and on foca.
pub(crate) fn compare(group: &mut BenchmarkGroup<'_, WallTime>, operation: Operation, n: usize) {
    bench::<Swim>(group, operation, n);
    bench::<Agent>(group, operation, n);
    if n <= MAX_FOCA_NODES {
        bench::<Foca>(group, operation, n);
    }
}

fn bench<N: Node>(group: &mut BenchmarkGroup<'_, WallTime>, operation: Operation, n: usize) {
    // Created only if the benchmark is not filtered out.
    let mut harness = None;
    group.bench_function(BenchmarkId::new(N::NAME, n), |b| {
        b.iter_custom(|times| {
            harness.get_or_insert_with(|| Harness::<N>::new(n)).run(operation, times)
        });
    });
}
