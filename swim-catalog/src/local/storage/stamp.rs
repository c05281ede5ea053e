//! [`Stamp`]: shows a later run how long ago the stored results of checks were still current.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use swim_cluster::internal::run::boot_id;

/// A moment in one boot of the host. It has two clocks, because the wall clock can be set, and the
/// uptime stands still in the snapshot of a virtual machine.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stamp {
    boot: String,
    /// The boot epoch of the agent.
    epoch: Option<u32>,
    /// In seconds.
    uptime: u64,
    /// Unix time in milliseconds.
    at: u64,
}

impl Stamp {
    /// Longest absence of the agent after which a healthy result still counts.
    pub(super) const MAX_AGE: Duration = Duration::from_secs(60);
    /// Time between two stamps of a running agent.
    pub(super) const INTERVAL: Duration = Duration::from_secs(10);

    /// Returns `None` if the system does not identify its boots.
    pub(super) fn now(epoch: Option<u32>) -> Option<Self> {
        let boot = boot_id()?;
        let uptime = fs::read_to_string("/proc/uptime").ok()?.split('.').next()?.parse().ok()?;
        Some(Self { boot, epoch, uptime, at: unix_millis() })
    }

    /// Returns true if the run with this epoch has made the stamp a moment ago.
    pub(super) fn is_recent_of(&self, epoch: Option<u32>) -> bool {
        let Some(now) = Self::now(epoch) else { return false };
        let ages = [
            now.uptime.checked_sub(self.uptime).map(Duration::from_secs),
            now.at.checked_sub(self.at).map(Duration::from_millis),
        ];
        now.boot == self.boot
            && now.epoch == self.epoch
            && ages.iter().all(|age| age.is_some_and(|it| it <= Self::MAX_AGE))
    }
}

pub(super) fn unix_millis() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}
