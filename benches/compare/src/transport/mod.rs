//! Benchmarks of transports.
//!
//! Both ends run on one thread. So a time is the work of both and of the kernel, and does not
//! depend on how fast the system wakes another thread.

mod datagrams;
pub(crate) mod encrypted;
mod http2;
mod nodes;
pub(crate) mod shipped;
mod streams;
mod workload;

use std::time::Duration;

use criterion::{BenchmarkId, Criterion, SamplingMode};
use swim_transport::Transport;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep_until};

use crate::group::Group;
use crate::table::{Cell, Table};
use datagrams::RoundTrip;
use nodes::{Join, Request};
use streams::Exchange;
use workload::{Outcome, Workload, in_time};

pub(crate) fn bench<T: Transport>(
    criterion: &mut Criterion,
    table: &mut Table,
    name: &str,
    mut bind: impl AsyncFnMut() -> Outcome<[T; 2]>,
) {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let mut benches = TransportBenches { criterion, table, name, runtime };
    benches.measure("datagram round trip", async { Ok(RoundTrip::new(bind().await?)) });
    benches.measure("stream of 1 KiB", async { Ok(Exchange::new(bind().await?, 1 << 10)) });
    benches.measure("stream of 1 MiB", async { Ok(Exchange::new(bind().await?, 1 << 20)) });
    benches.measure("request", async { Request::new(bind().await?, None, 128).await });
    // The last one, because the tasks of its many transports may outlive it.
    benches.measure("join", async { Ok(Join(bind)) });
}

/// The benchmarks of one transport.
struct TransportBenches<'a> {
    criterion: &'a mut Criterion,
    table: &'a mut Table,
    name: &'a str,
    runtime: Runtime,
}

impl TransportBenches<'_> {
    /// Measures a workload. It is prepared only if the filter selects it.
    fn measure<W: Workload>(&mut self, operation: &str, prepare: impl Future<Output = Outcome<W>>) {
        let Self { criterion, table, name, runtime } = self;
        // A transport may need the runtime when it is dropped.
        let _context = runtime.enter();
        let (mut prepare, mut workload) = (Some(prepare), None);
        let mut run = async |times| {
            if let Some(prepare) = prepare.take() {
                let mut prepared = in_time(prepare).await?;
                // The first operation may wait for a handshake.
                prepared.run(1).await?;
                workload = Some(prepared);
            }
            run_paced(workload.as_mut().expect("the first call has prepared it"), times).await
        };

        let group_name = format!("transport/{operation}");
        let mut group = Group::new(criterion, table, &group_name);
        // Criterion's growing samples need 210 operations, which slow ones do not reach in time.
        group.criterion().sampling_mode(SamplingMode::Flat);
        let cell = Cell::new("TRANSPORT", operation, name);
        group.measure(BenchmarkId::from_parameter(&name), cell, |times| {
            let outcome = runtime.block_on(run(times));
            outcome.unwrap_or_else(|error| panic!("{group_name}/{name} failed: {error}"))
        });
    }
}

/// Runs the operations back to back, and then waits until they have kept their pace.
async fn run_paced<W: Workload>(workload: &mut W, times: u64) -> Outcome<Duration> {
    let end = Instant::now() + W::PACE.mul_f64(times as f64);
    let took = workload.run(times).await?;
    if Instant::now() < end {
        sleep_until(end).await;
    }
    Ok(took)
}
