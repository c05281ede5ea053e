//! The keys of checks in `reports.jsonl`. Each begins with the ID of its service, and no ID has a
//! line break.

use std::collections::BTreeMap;

use crate::local::checks::Plan;

/// Follows the ID of the service if the agent runs the check. Release 0.4.0 looks up no such key.
const RUN_BY_AGENT: &str = "\n\n\n";

/// Returns the key of each check of the service with this ID, in their order.
pub(crate) fn report_keys<'a>(id: &str, plans: impl Iterator<Item = &'a Plan>) -> Vec<String> {
    let mut counts = BTreeMap::new();
    let key = |plan: &Plan| {
        let target = plan.ttl().is_none().then_some(plan.stored_key);
        let number = *counts.entry(target).and_modify(|count| *count += 1).or_insert(0_usize);
        match (target, &plan.labels.id, number) {
            (Some(target), ..) => format!("{id}{RUN_BY_AGENT}{target:x}-{number}"),
            (None, Some(check_id), _) => format!("{id}\n\n{check_id}"),
            (None, None, 0) => id.to_owned(),
            (None, None, _) => format!("{id}\n{number}"),
        }
    };
    plans.map(key).collect()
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
