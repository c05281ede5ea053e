//! The fields that a report takes from the answers of an agent.
//!
//! A field that is not listed here never gets into the file, so a new one in the API cannot leak. A
//! path passes through lists. It ends at a single value or a list of such, or with `*` at a table of
//! them.

use serde_json::{Map, Value};

/// Lacks the notes of problems, the failed reload and the reason of a maintenance, which can quote
/// the configuration or a user.
pub(super) const INFO: &str = "name address address_reason bind_address http_address cluster \
    sealing version state incarnation uptime_ms started ready unready unreached outside isolated.* \
    certificate.* local_health probe_interval_ms suspicion_timeout_ms tolerate_pause_ms watch.* \
    members.* members_held max_members allow updates_waiting events_waiting queries_open \
    streams_open join_attempts unanswered_seeds.* silent_seeds view_hash convergence.* standstill.* \
    last_shortage.* members_missing.* members_awaited.* members_stale.* data_dir_problems \
    unbound_addresses doubt starved_ms kv_lag_ms services.* unknown_key_sender";
pub(super) const PROBLEM: &str = "severity text";
/// The agent has a list of its own for these.
pub(super) const SETTINGS: &str = "*";
/// Lacks the metadata.
pub(super) const MEMBER: &str = "name address state standby incarnation last_update age_ms \
    unreachable_since last_seen_ms round_trip_ms paths.datagram.* paths.stream.*";
/// Lacks tags, metadata, and all text of checks.
pub(super) const INSTANCE: &str = "service id member member_address address host port weight \
    priority status host_maintenance avoided stale role failed_deploy checks.kind checks.status";
pub(super) const INCIDENT: &str = "time type name by reason state incarnation address old_address \
    probe.pings_ms probe.asked_ms probe.relays.* probe.stream.* probe.silence";
/// Lacks the changes of metadata.
const MEMBER_EVENT: &str =
    "time type name address old_address old_state state incarnation by reason";
/// Lacks payloads, and the reasons of services.
const OTHER_EVENT: &str = "time type name origin ltime service id member old_status status missed";

pub(super) fn of_event(event: &Value) -> &'static str {
    if event.get("incarnation").is_some() { MEMBER_EVENT } else { OTHER_EVENT }
}

/// Returns the listed fields of a value, or of each of its elements.
pub(super) fn pick(value: &Value, fields: &str) -> Value {
    pick_paths(value, &Vec::from_iter(fields.split_whitespace()))
}

fn pick_paths(value: &Value, paths: &[&str]) -> Value {
    match value {
        Value::Array(all) => all.iter().map(|it| pick_paths(it, paths)).collect(),
        Value::Object(fields) => {
            let mut picked = Map::new();
            for (key, value) in fields {
                let below =
                    paths.iter().filter_map(|it| it.strip_prefix(key.as_str())?.strip_prefix('.'));
                let below = Vec::from_iter(below);
                if !below.is_empty() {
                    picked.insert(key.clone(), pick_paths(value, &below));
                } else if is_plain(value) && paths.iter().any(|path| path == key || *path == "*") {
                    picked.insert(key.clone(), value.clone());
                }
            }
            picked.into()
        }
        _ => Value::Null,
    }
}

fn is_plain(value: &Value) -> bool {
    match value {
        Value::Array(all) => all.iter().all(is_plain),
        value => !value.is_object(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_listed_plain_fields_are_taken() {
        let value = json!([{"a": 1, "ab": 2, "b": {"new": 3}, "c": [{"d": [4], "e": 5}],
            "f": {"g": 6, "h": {"new": 7}}, "i": "no table"}]);
        let expected = json!([{"a": 1, "c": [{"d": [4]}], "f": {"g": 6}, "i": null}]);
        assert_eq!(pick(&value, "a b c.d f.* i.*"), expected);
    }
}
