//! Recognizes the configuration of a Serf agent, and names our setting for each of its keys.

use serde_json::{Map, Value};

use crate::agent::config::value;

const NO_SETTING: &str = "leave it out, because there is no such setting";
const DATA: &str = "use data_dir, which keeps the state across restarts";
const RETRIES: &str = "leave it out, because join retries without end";
const LEAVES: &str = "leave it out, because SIGINT and SIGTERM always leave the cluster";
const LOG: &str = "leave it out, and redirect standard error";
const METRICS: &str = "leave it out, and let Prometheus read /metrics";
const SIZE: &str = "leave it out, because events and answers may have 64 KiB";

const KEYS: [(&str, &str); 40] = [
    ("advertise", "use advertise"),
    ("bind", "use bind, as IP:PORT"),
    ("broadcast_timeout", NO_SETTING),
    ("disable_coordinates", "use coordinates = false in [protocol]"),
    ("disable_name_resolution", NO_SETTING),
    ("discover", "use discover"),
    ("enable_compression", NO_SETTING),
    ("enable_syslog", LOG),
    ("encrypt_key", "use keyring_file, with a file that `swim keygen` writes"),
    ("event_handlers", "use [[event_handlers]] with filter and command; add `serf` to the filter"),
    ("interface", "use advertise, which takes an interface"),
    ("keyring_file", "use keyring_file, with a file that `swim keygen` writes"),
    ("leave_on_terminate", LEAVES),
    ("log_level", "use log_level"),
    ("mdns", "use discover_interface"),
    ("node_name", "use name"),
    ("profile", "use profile"),
    ("protocol", NO_SETTING),
    ("query_response_size_limit", SIZE),
    ("query_size_limit", SIZE),
    ("reconnect_interval", "use reconnect_interval in [protocol]"),
    ("reconnect_timeout", "use failed_retention"),
    ("rejoin_after_leave", DATA),
    ("replay_on_join", NO_SETTING),
    ("retry_interval", RETRIES),
    ("retry_join", "use join"),
    ("retry_max_attempts", RETRIES),
    ("role", "use role in [metadata]"),
    ("rpc_addr", "use http_addr"),
    ("rpc_auth", "use http_token_file"),
    ("skip_leave_on_interrupt", LEAVES),
    ("snapshot_path", DATA),
    ("start_join", "use join"),
    ("statsd_addr", METRICS),
    ("statsite_addr", METRICS),
    ("syslog_facility", LOG),
    ("tags", "use [metadata]"),
    ("tags_file", DATA),
    ("tombstone_timeout", "use tombstone_retention in [protocol]"),
    ("user_event_size_limit", SIZE),
];

/// The error of a file in JSON.
pub(super) const IS_JSON: &str = "this file is JSON, as for Serf, but swim reads TOML";

/// Returns what to write instead of a key of Serf.
pub(super) fn replacement(key: &str) -> Option<&'static str> {
    let known = KEYS.iter().find(|(known, _)| *known == key).map(|(_, instead)| *instead);
    known.or((key == "validate_node_names").then_some(NO_SETTING))
}

/// Returns whether a text is meant as JSON. No TOML file begins like that.
pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// Returns each key of a JSON object with what to write instead. Empty if the text is invalid.
pub(super) fn translate<Ours: serde::de::DeserializeOwned>(
    text: &str,
) -> Vec<(String, &'static str)> {
    let object: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
    let answer = |key: String| {
        let other = if value::has_key::<Ours>(&key) { "it has the same name" } else { NO_SETTING };
        let instead = replacement(&key).unwrap_or(other);
        (key, instead)
    };
    object.into_iter().map(|(key, _)| key).take(1_000).map(answer).collect()
}
