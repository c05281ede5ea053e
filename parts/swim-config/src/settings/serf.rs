//! Recognizes the configuration of a Serf agent, and names our setting for each of its keys.

use serde_json::{Map, Value};

use crate::settings::report::{Place, Report, shortened};
use crate::settings::setting::About;

const NO_SETTING: &str = "leave it out, because there is no such setting";
const DATA: &str = "use data_dir, which keeps the state across restarts";
const RETRIES: &str = "leave it out, because join retries without end";
const LOG: &str = "leave it out, and redirect standard error";
const METRICS: &str = "leave it out, and let Prometheus read /metrics";
const SIZE: &str = "leave it out, because events and answers may have 64 KiB";

const KEYS: [(&str, &str); 40] = [
    ("advertise", "use advertise"),
    ("bind", "use bind"),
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
    ("leave_on_terminate", "use leave_on_stop"),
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
    ("skip_leave_on_interrupt", "use leave_on_interrupt, with the opposite value"),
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

/// Returns what to write instead of a key of Serf.
pub(super) fn replacement(key: &str) -> Option<&'static str> {
    let known = KEYS.iter().find(|(known, _)| *known == key).map(|(_, instead)| *instead);
    known.or((key == "validate_node_names").then_some(NO_SETTING))
}

/// Returns whether a text is meant as JSON. No TOML file begins like that.
pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// Returns the first line of a JSON text that has this key.
pub(super) fn line_of_key(text: &str, key: &str) -> usize {
    let start = text.find(&format!("\"{key}\"")).unwrap_or(0);
    text[..start].matches('\n').count() + 1
}

/// Reports that a file is JSON, and what to write for each of its keys. No value is shown.
pub(super) fn report_json(name: &str, text: &str, table: &[&About], report: &mut Report) {
    report.error(Place::of_line(name, 1), "this file is JSON, as for Serf, but swim reads TOML");
    let object: Map<String, Value> = serde_json::from_str(text).unwrap_or_else(|error| {
        let place = Place::of_line(name, error.line());
        report.error(place, "invalid JSON, so its keys are not translated");
        Map::new()
    });
    for key in object.keys().take(1_000) {
        let is_ours = table.iter().any(|about| about.has_key(key));
        let other = if is_ours { "it has the same name" } else { NO_SETTING };
        let place = Place::of_line(name, line_of_key(text, key)).with_key(shortened(key));
        report.error(place, replacement(key).unwrap_or(other));
    }
}
