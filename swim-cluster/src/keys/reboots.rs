//! Decides how long a rotation waits for a member that has left, because its host may be rebooting.
//!
//! Only leaves from before the installation of the key count. So a rotation waits for at most
//! [`REBOOT_TIME`], even in a cluster that scales down all day.

use std::collections::HashMap;
use std::time::Duration;

use swim_wire::seal::{KeyId, Keyring};
use tokio::time::Instant;

/// Time after its leave in which a member may return from a reboot.
const REBOOT_TIME: Duration = Duration::from_secs(5 * 60);

/// The time at which this node got each of its keys. That is its start for the first ones.
#[derive(Debug, Default)]
pub(crate) struct InstallTimes(HashMap<KeyId, Instant>);

impl InstallTimes {
    /// Notes the keys that the node has from now on.
    pub(super) fn update(&mut self, ring: &Keyring) {
        self.0.retain(|id, _| ring.get(*id).is_some());
        for key in ring.keys() {
            self.0.entry(key.id()).or_insert_with(Instant::now);
        }
    }

    /// Notes that the installation of a key has lasted until now.
    pub(crate) fn renew(&mut self, id: KeyId) {
        self.0.entry(id).and_modify(|time| *time = Instant::now());
    }

    /// Returns the time since the installation of a key, or zero for an unknown one.
    pub(crate) fn age(&self, id: KeyId) -> Duration {
        self.0.get(&id).map(Instant::elapsed).unwrap_or_default()
    }
}

/// Returns why a step must wait for a member that left `leave_age` ago, if it must.
pub(crate) fn reason_to_wait(leave_age: Duration, key_age: Duration) -> Option<String> {
    if leave_age < key_age || leave_age >= REBOOT_TIME {
        return None;
    }
    let rest = (REBOOT_TIME - leave_age).as_secs() + 1;
    Some(format!("left, and may be rebooting: wait up to {}m {}s", rest / 60, rest % 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_leave_before_the_key_counts() {
        let reason =
            |leave, key| reason_to_wait(Duration::from_millis(leave), Duration::from_millis(key));
        assert!(reason(10_500, 0).unwrap().ends_with("wait up to 4m 50s"));
        assert!(reason(299_999, 299_999).unwrap().ends_with("wait up to 0m 1s"));
        assert_eq!([reason(10_000, 10_001), reason(300_000, 0)], [None, None]);
    }
}
