//! Recognizes a configuration file of Consul, in JSON or HCL, and names our setting for each key.

use std::path::Path;

use serde_json::{Map, Value};
use toml::de::DeTable;

use crate::settings::report::{Place, Report};
use crate::settings::serf;

const SERVICE: &str = "write a table [[services]] for each service. `meta` becomes `metadata`, and \
                       each check becomes a table [[services.checks]]. Set its `timeout`, because \
                       Consul's default is longer: 30s for a command, and 10s for other checks";
const CHECK: &str = "write a table [[services.checks]] below its service. `args` becomes \
                     `command`. Set `timeout`, because Consul's default is longer: 30s for a \
                     command, and 10s for other checks";
const DNS: &str = "use dns_ttl. DNS includes the instances with a warning, so in place of \
                   only_passing, give checks no warning_exit_codes or warning_statuses";
const LISTENERS: &str = "use consul_listen and dns_listen, which take addresses with ports";
const NO_SERVERS: &str = "leave it out, because there are no servers";
const PAGE: &str = "leave it out, because the web page is always at http_addr";
const SCRIPTS: &str = "leave it out, because a check in a file may always run a command";

/// The keys by which a file is recognized. Neither Serf nor swim has them, apart from `services`.
const OWN_KEYS: [(&str, &str); 27] = [
    ("acl", "use http_token_file, http_service_token_file and http_read_token_file"),
    ("addresses", LISTENERS),
    ("advertise_addr", "use advertise"),
    ("bind_addr", "use bind"),
    ("bootstrap", NO_SERVERS),
    ("bootstrap_expect", NO_SERVERS),
    ("check", CHECK),
    ("checks", CHECK),
    ("client_addr", LISTENERS),
    ("connect", "leave it out, because there is no service mesh"),
    ("datacenter", "use cluster"),
    ("dns_config", DNS),
    ("domain", "use dns_domain"),
    ("enable_local_script_checks", SCRIPTS),
    ("enable_script_checks", SCRIPTS),
    ("encrypt", "use keyring_file, with a file that `swim keygen` writes"),
    ("node_meta", "use [metadata]"),
    ("ports", LISTENERS),
    ("recursors", "leave it out, and let your resolver forward dns_domain to the agent"),
    ("server", NO_SERVERS),
    ("service", SERVICE),
    ("services", SERVICE),
    ("telemetry", "leave it out, and let Prometheus read /metrics"),
    ("tls", "use transport = \"quic\" for the members, and a TLS proxy for clients"),
    ("ui", PAGE),
    ("ui_config", PAGE),
    ("watches", "use [[event_handlers]]"),
];

const SHARED_KEYS: [(&str, &str); 5] = [
    ("data_dir", "use data_dir, with a new directory"),
    ("log_level", "use log_level"),
    ("node_name", "use name"),
    ("retry_join", "use join"),
    ("start_join", "use join"),
];

/// Returns what to write instead of a key that only Consul has.
pub(super) fn replacement(key: &str) -> Option<&'static str> {
    OWN_KEYS.iter().find(|(known, _)| *known == key).map(|(_, instead)| *instead)
}

/// Returns whether a file was written for Consul.
pub(super) fn is_its_file(name: &str, text: &str) -> bool {
    if serf::is_json(text) {
        return top_keys(text).iter().any(|(_, key)| replacement(key).is_some());
    }
    // HCL without blocks is valid TOML, so only the name shows what it is.
    Path::new(name).extension().is_some_and(|it| it == "hcl") || has_hcl_block(text)
}

/// Returns whether a line is like `service {`. A script in a TOML file may have such a line too.
fn has_hcl_block(text: &str) -> bool {
    let is_block = |line: &str| {
        line.split_once('{').is_some_and(|(name, _)| replacement(name.trim_end()).is_some())
    };
    let has_table = text.lines().any(|line| line.trim_start().starts_with('['));
    text.lines().any(is_block) && !has_table && DeTable::parse(text).is_err()
}

/// Returns the keys outside of blocks, with their lines.
fn top_keys(text: &str) -> Vec<(usize, String)> {
    if let Ok(object) = serde_json::from_str::<Map<String, Value>>(text) {
        let with_line = |key: &String| (serf::line_of_key(text, key), key.to_lowercase());
        return object.keys().take(1_000).map(with_line).collect();
    }
    let key = |line: &str| line.split([' ', '=', '{']).next().unwrap_or_default().to_owned();
    (1..).zip(text.lines().map(key)).collect()
}

/// Reports how to move a file, and what to write for each known key. No value is shown.
pub(super) fn report_file(name: &str, text: &str, report: &mut Report) {
    let why = "this is a file of Consul, but swim reads its own settings in TOML: \
               docs/tasks/moving-from-consul.md shows how to rewrite it";
    report.error(Place::of_line(name, 1), why);
    for (line, key) in top_keys(text) {
        if let Some((_, instead)) = OWN_KEYS.iter().chain(&SHARED_KEYS).find(|it| it.0 == key) {
            report.error(Place::of_line(name, line).with_key(key), *instead);
        }
    }
}
