//! Decides how long a rotation waits for a member that has left, because its host may be rebooting.
//!
//! Only leaves from before the installation of the key count. So a rotation waits for at most
//! `tombstone_retention`, even in a cluster that scales down all day. Another member at the same
//! address ends no wait, because a rebooting host may get a new address.

use std::collections::HashMap;
use std::time::Duration;

use swim_wire::seal::{KeyId, Keyring};
use tokio::time::Instant;

/// Longest wait. A node names the members that have left only for this time.
const MAX_WAIT: Duration = Duration::from_secs(3_600);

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

/// Returns why a step must wait for a member that left `leave_age` ago, if it must. The wait
/// ends with the `retention` of the member's tombstone.
pub(crate) fn reason_to_wait(
    leave_age: Duration,
    key_age: Duration,
    retention: Duration,
) -> Option<String> {
    let wait = retention.min(MAX_WAIT);
    if leave_age < key_age || leave_age >= wait {
        return None;
    }
    let rest = (wait - leave_age).as_secs() + 1;
    Some(format!("left, and may be rebooting: wait up to {}m {}s", rest / 60, rest % 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_leave_before_the_key_counts() {
        let millis = Duration::from_millis;
        let reason = |leave, key| reason_to_wait(millis(leave), millis(key), millis(300_000));
        assert!(reason(10_500, 0).unwrap().ends_with("wait up to 4m 50s"));
        assert!(reason(299_999, 299_999).unwrap().ends_with("wait up to 0m 1s"));
        assert_eq!([reason(10_000, 10_001), reason(300_000, 0)], [None, None]);
    }
}
