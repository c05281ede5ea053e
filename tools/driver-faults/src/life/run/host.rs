//! The clock and the disk of the hosts.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use crate::plan::Millis;

thread_local! {
    /// A node takes its wall clock as a plain function, and each plan runs on one thread.
    static START: Cell<Instant> = Cell::new(Instant::now());
}

pub(super) fn start_clock() -> Instant {
    START.set(Instant::now());
    START.get()
}

pub(super) fn now() -> Millis {
    START.get().elapsed().as_millis() as Millis
}

pub(super) fn wall_clock() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_800_000_000) + START.get().elapsed()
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
