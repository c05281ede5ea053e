//! The keys of checks in `reports.jsonl`. Each begins with the ID of its service, and no ID has a
//! line break.

use std::collections::BTreeMap;

use crate::local::checks::Check;
use crate::service::Service;

/// Follows the ID of the service if the agent runs the check. Release 0.4.0 looks up no such key.
const RUN_BY_AGENT: &str = "\n\n\n";

/// Returns the key of each check, in their order.
pub(crate) fn report_keys(service: &Service) -> Vec<String> {
    let (id, mut counts) = (service.id(), BTreeMap::new());
    let key = |check: &Check| {
        let target = check.ttl.is_none().then(|| fingerprint(check));
        let number = *counts.entry(target).and_modify(|count| *count += 1).or_insert(0_usize);
        match (target, &check.id, number) {
            (Some(target), ..) => format!("{id}{RUN_BY_AGENT}{target:x}-{number}"),
            (None, Some(check_id), _) => format!("{id}\n\n{check_id}"),
            (None, None, 0) => id.to_owned(),
            (None, None, _) => format!("{id}\n{number}"),
        }
    };
    service.checks.iter().map(key).collect()
}

/// Returns true for the key of a TTL check without an ID.
pub(crate) fn is_position(key: &str) -> bool {
    !key.contains("\n\n")
}

pub(super) fn is_run_by_agent(key: &str) -> bool {
    key.contains(RUN_BY_AGENT)
}

pub(super) fn service_of(key: &str) -> &str {
    key.split_once('\n').map_or(key, |(id, _)| id)
}

/// Hashes what a check tests, with FNV-1a. The hasher of `std` may differ after an upgrade.
fn fingerprint(check: &Check) -> u64 {
    let tested = Check {
        id: None,
        name: None,
        notes: None,
        interval: None,
        timeout: None,
        successes: None,
        failures: None,
        initial_status: None,
        remove_after: None,
        ..check.clone()
    };
    let bytes = serde_json::to_vec(&tested).unwrap_or_default().into_iter();
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, it| {
        (hash ^ u64::from(it)).wrapping_mul(0x100_0000_01b3)
    })
}
