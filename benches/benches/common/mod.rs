//! Shared code of the benchmarks: foca as the implementation to compare with, and the comparison.

mod foca;

use criterion::BenchmarkId;
use swim_benches::member::{Agent, Swim};
use swim_benches::{Harness, Node, Operation};
use swim_compare::{Cell, Group};

/// foca at its fastest. Only the bench `table` also runs it with names.
type Foca = foca::Foca<()>;

/// Maximum cluster size for foca. Filling it takes n^2 steps.
const MAX_FOCA_NODES: usize = 10_000;

/// Benchmarks an operation on `swim` and on foca.
pub(crate) fn compare(group: &mut Group<'_>, operation: Operation, n: usize) {
    bench::<Swim>(group, operation, n);
    bench::<Agent>(group, operation, n);
    if n <= MAX_FOCA_NODES {
        bench::<Foca>(group, operation, n);
    }
}

fn bench<N: Node>(group: &mut Group<'_>, operation: Operation, n: usize) {
    let mut cell = Cell::new("PROTOCOL", &format!("{} ({n} members)", operation.label()), N::NAME);
    if N::NAME == Foca::NAME {
        cell = cell.peer(operation.is_equal_work());
    }
    // Created only if the benchmark is not filtered out.
    let mut harness = None;
    group.measure(BenchmarkId::new(N::NAME, n), cell, |times| {
        harness.get_or_insert_with(|| Harness::<N>::new(n)).run(operation, times)
    });
}
