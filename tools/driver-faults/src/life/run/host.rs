//! The clocks and the disk of the hosts.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use swim_cluster::swim_transport::internal::blocking::REPEATABLE_RUNTIME;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, advance, sleep_until};

use crate::life::plan::SleepKind;
use crate::plan::Millis;

thread_local! {
    /// The origin of the clock that runs now. A node takes its wall clock as a plain function, and
    /// each plan runs on one thread.
    static ORIGIN: Cell<(Instant, Millis)> = Cell::new((Instant::now(), 0));
}

/// Returns the time of the plan.
pub(super) fn now() -> Millis {
    let (instant, time) = ORIGIN.get();
    time + instant.elapsed().as_millis() as Millis
}

pub(super) fn wall_clock() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000) + Duration::from_millis(now())
}

/// A runtime on virtual time. Its processes sleep while nothing runs it.
pub(super) struct Clock {
    runtime: Runtime,
    /// One moment on the monotonic clock, and in the plan.
    origin: (Instant, Millis),
}

impl Clock {
    pub(super) fn new(now: Millis) -> Self {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.name(REPEATABLE_RUNTIME).enable_time().start_paused(true).build();
        let runtime = runtime.unwrap();
        Self { origin: (runtime.block_on(async { Instant::now() }), now), runtime }
    }

    pub(super) fn run<T>(&self, work: impl Future<Output = T>) -> T {
        ORIGIN.set(self.origin);
        self.runtime.block_on(work)
    }

    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.runtime.spawn(work)
    }

    pub(super) fn run_until(&self, time: Millis) {
        let end = self.origin.0 + Duration::from_millis(time - self.origin.1);
        self.run(async { sleep_until(end).await });
    }

    /// Ends a sleep of this length.
    pub(super) fn wake(&mut self, kind: SleepKind, length: Millis) {
        match kind {
            SleepKind::Suspended => self.origin.1 += length,
            SleepKind::Frozen | SleepKind::Paused => {
                self.run(advance(Duration::from_millis(length)));
            }
        }
    }
}

/// Holds the data directories of one plan, and removes them when it is dropped.
pub(super) struct Disk(PathBuf);

impl Disk {
    pub(super) fn new() -> Self {
        let name = format!("swim-life-{}-{:?}", std::process::id(), std::thread::current().id());
        // On a real disk, the syncs would take most of a plan's time.
        let places = [Path::new("/dev/shm").join(&name), std::env::temp_dir().join(&name)];
        let place = places.into_iter().find(|place| fs::create_dir(place).is_ok());
        Self(place.expect("a new temporary directory"))
    }

    pub(super) fn directory(&self, number: usize) -> PathBuf {
        self.0.join(number.to_string())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
