//! Requests with a key, beside HTTP/2 over TLS.

use std::time::Duration;

use criterion::{BenchmarkId, SamplingMode};
use swim_wire::seal::{Algorithm, Key, Keyring};
use tokio::runtime::Builder;

use super::http2::Post;
use super::nodes::Request;
use super::shipped;
use super::workload::{Outcome, Workload, in_time};
use crate::group::Group;
use crate::table::Cell;

const SECTION: &str = "ENCRYPTED REQUEST";
const SIZES: [(&str, usize); 4] =
    [("64 B", 64), ("4 KiB", 4 << 10), ("64 KiB", 64 << 10), ("1 MiB", 1 << 20)];

pub(crate) fn bench(group: &mut Group<'_>) {
    group.criterion().sampling_mode(SamplingMode::Flat);
    for (size, len) in SIZES {
        let request = async {
            let (bind, key) = (shipped::udp_and_tcp(), Key::generate(Algorithm::Aes256Gcm)?);
            Request::new([bind(1).await?, bind(2).await?], Some(Keyring::new(key)), len).await
        };
        group.measure_in_turns(
            BenchmarkId::from_parameter(size),
            (Cell::new(SECTION, size, "swim"), on_own_runtime(request)),
            (Cell::new(SECTION, size, "HTTP/2").peer(true), on_own_runtime(Post::new(len))),
        );
    }
}

/// Returns a function that runs a workload, and prepares it at its first call. With a runtime of its
/// own, no timer of one workload fires in the turn of the other.
fn on_own_runtime<W: Workload>(
    prepare: impl Future<Output = Outcome<W>>,
) -> impl FnMut(u64) -> Duration {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (mut prepare, mut workload) = (Some(prepare), None);
    move |times| {
        let outcome = runtime.block_on(async {
            if let Some(prepare) = prepare.take() {
                workload = Some(in_time(prepare).await?);
            }
            workload.as_mut().expect("the first call has prepared it").run(times).await
        });
        outcome.unwrap_or_else(|error| panic!("an encrypted request failed: {error}"))
    }
}
