//! The tables `[[services]]`.
//!
//! The catalog owns the rules, and returns only the first error of a service. So each key of an
//! invalid service is tried alone, in a service that is valid otherwise. The mistakes of a check
//! name their keys themselves.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use swim_catalog::{Check, Service};
use swim_cli::output::secrets;
use swim_handlers::script;
use swim_util::home;

use crate::settings::document::Entry;
use crate::settings::kind::Syntax;
use crate::settings::report::Report;
use crate::settings::setting::{About, Input};
use crate::settings::{hints, metadata};

pub(crate) fn read(input: &Input<'_>, report: &mut Report) -> Vec<Service> {
    let (mut services, mut ids) = (Vec::new(), BTreeMap::new());
    for table in input.tables("[[services]]", report) {
        let (entries, errors_before) = (table.entries(report), report.error_count());
        let find = |key| entries.iter().find(|entry| entry.key == key);
        let pairs = find("metadata").map(|it| metadata::texts(it, input.table, names_file, report));
        let checks = find("checks").and_then(Entry::elements).unwrap_or_default();
        for check in checks.iter().filter(|it| it.value().is_table()) {
            let entries = check.entries(report);
            report_settings_in_headers(&entries, input, report);
            warn_of_mistakes(check, &entries, report);
        }
        let validate = |it: Service| it.validate().map(|()| it).map_err(|error| error.to_string());
        match table.deserialize().and_then(validate) {
            Ok(service) => services.push(service),
            Err(_) if report.is_full() => break,
            Err(why) => {
                for (entry, value) in pairs.unwrap_or_default() {
                    let tried = try_service("metadata", json!({ entry.key: value }));
                    report_error(&entry, tried, report);
                }
                explain(&table, &entries, input, report);
                if report.error_count() == errors_before {
                    report.error(table.place(), secrets::without_value(why));
                }
            }
        }
        if let Some(id) = find("id").or(find("name"))
            && let Some(text) = id.value().as_str()
            && let Some(first) = ids.insert(text, id.location())
        {
            let why = format!("two services have this ID: give each its own `id` (see {first})");
            report.error(id.place(), why);
        }
    }
    services
}

/// Returns whether a pair of metadata is really the file of a setting. The names of settings are
/// valid keys here, because `transport = "grpc"` or `tls_ca = "internal"` are likely.
fn names_file(about: &About, value: &str) -> bool {
    let is_path = value.contains(['/', '\\', '.']) || Path::new(value).exists();
    about.form.syntax == Syntax::File && (about.key.ends_with("_file") || is_path)
}

/// Reports settings below `[services.checks.headers]`, which would be sent and have no effect.
fn report_settings_in_headers(check: &[Entry<'_>], input: &Input<'_>, report: &mut Report) {
    let headers = check.iter().find(|it| it.key == "headers" && it.has_header());
    for header in headers.map(|it| it.entries(report)).unwrap_or_default() {
        if let Some(hint) = hints::misplaced(header.key, input.table) {
            let why = format!("{hint}, or write the headers in braces");
            report.error(header.place().without_value(), why);
        }
    }
}

/// Warns of the keys of a check that have no effect, or name a file that cannot be used yet.
fn warn_of_mistakes(table: &Entry<'_>, check: &[Entry<'_>], report: &mut Report) {
    let is_ttl = check.iter().any(|entry| entry.key == "ttl");
    for entry in check {
        let warning = match (entry.key, entry.value().as_str()) {
            ("interval" | "timeout", _) if is_ttl => Some("a TTL check ignores this".to_owned()),
            ("command", Some(command)) => script::command_warning(command),
            ("tls_ca_file", Some(path)) if !home::expand(path).is_ok_and(|it| it.is_file()) => {
                Some("there is no such file".to_owned())
            }
            ("tls_cert_file", _) => client_certificate_warning(table),
            _ => None,
        };
        if let Some(warning) = warning {
            report.warn(entry.place().without_value(), warning);
        }
    }
}

/// Bad files are no error, because they concern only one check, and may be issued after the start.
fn client_certificate_warning(table: &Entry<'_>) -> Option<String> {
    let check: Check = table.deserialize().ok()?;
    Some(format!("the check fails: {}", check.client_certificate_problem()?))
}

/// Reports each key of a service that is missing or invalid, apart from the metadata.
fn explain(table: &Entry<'_>, entries: &[Entry<'_>], input: &Input<'_>, report: &mut Report) {
    if entries.iter().all(|entry| entry.key != "name") {
        let place = table.place_of_missing("name");
        report.error(place, "a service needs a name");
    }
    for entry in entries {
        match entry.key {
            "metadata" => {}
            "checks" => {
                let checks = entry.tables("[[services.checks]]", report);
                let tried = try_service("checks", json!(vec![json!({"ttl": "1s"}); checks.len()]));
                report_error(entry, tried, report);
                checks.iter().for_each(|check| explain_check(check, input, report));
            }
            "tags" if entry.value().is_array() => {
                let tags = entry.elements().unwrap_or_default();
                report_error(entry, try_service("tags", json!(vec!["a"; tags.len()])), report);
                for tag in &tags {
                    let tried = to_json(tag).and_then(|tag| try_service("tags", json!([tag])));
                    report_error(tag, tried, report);
                }
            }
            key if !Service::KEYS.contains(&key) => {
                hints::report_unknown(entry, Service::KEYS, input.table, report);
            }
            key => {
                let tried = to_json(entry).and_then(|value| try_service(key, value));
                report_error(entry, tried, report);
            }
        }
    }
}

fn explain_check(table: &Entry<'_>, input: &Input<'_>, report: &mut Report) {
    let entries = table.entries(report);
    let (check, mut errors) = read_check(&entries);
    // A key that cannot be read is missing in `check`, which other keys must not be blamed for.
    let is_whole = errors.is_empty() && entries.iter().all(|it| Check::KEYS.contains(&it.key));
    let kinds = entries.iter().filter(|entry| Check::KINDS.contains(&entry.key)).count();
    for mistake in check.mistakes() {
        match mistake.key {
            None if kinds != 1 => report_error(table, Err(mistake.why), report),
            Some(key) if is_whole || !mistake.is_conflict => {
                errors.entry(key).or_insert(mistake.why);
            }
            _ => {}
        }
    }
    for entry in &entries {
        if Check::KEYS.contains(&entry.key) {
            report_error(entry, errors.remove(entry.key).map_or(Ok(()), Err), report);
        } else if Service::KEYS.contains(&entry.key) {
            let why = "this key belongs to the service: write it above [[services.checks]]";
            report.error(entry.place().without_value(), why);
        } else {
            hints::report_unknown(entry, Check::KEYS, input.table, report);
        }
    }
}

/// Returns a check with the values that have the right type, and the errors of the others by key.
fn read_check<'a>(entries: &[Entry<'a>]) -> (Check, BTreeMap<&'a str, String>) {
    let (mut check, mut values, mut errors) = (Check::default(), Map::new(), BTreeMap::new());
    for entry in entries.iter().filter(|entry| Check::KEYS.contains(&entry.key)) {
        let read = to_json(entry).and_then(|value| {
            values.insert(entry.key.to_owned(), value);
            Check::deserialize(&values).map_err(|error| error.to_string())
        });
        match read {
            Ok(with_key) => check = with_key,
            Err(why) => {
                values.remove(entry.key);
                errors.insert(entry.key, why);
            }
        }
    }
    (check, errors)
}

/// Converts a value. JSON has no form for `inf`, and `null` would be a valid absent value.
fn to_json(entry: &Entry<'_>) -> Result<Value, String> {
    let value = entry.deserialize().ok().filter(|value: &Value| !value.is_null());
    value.ok_or_else(|| "this number is out of range".to_owned())
}

/// Validates a service that has this value, and is valid otherwise.
fn try_service(key: &str, value: Value) -> Result<(), String> {
    let mut service = json!({"name": "a", "port": 1});
    service[key] = value;
    let service: Service = serde_json::from_value(service).map_err(|error| error.to_string())?;
    service.validate().map_err(|error| error.to_string())
}

/// Reports an error of the catalog or of serde, in the words of TOML.
fn report_error(entry: &Entry<'_>, tried: Result<(), String>, report: &mut Report) {
    let Err(why) = tried else { return };
    let why = match secrets::without_value(why).as_str() {
        "expected u16" if entry.key == "warning_statuses" => "expected HTTP statuses".to_owned(),
        "expected u16" if entry.key == "priority" => {
            "expected a whole number from 0 to 65535, without quotes".to_owned()
        }
        "expected u16" => "expected a whole number from 1 to 65535, without quotes".to_owned(),
        "expected u8" if entry.key == "warning_exit_codes" => "expected exit codes".to_owned(),
        "expected u8" => "expected a whole number from 1 to 100, without quotes".to_owned(),
        "expected a map" => "expected a table".to_owned(),
        "expected a sequence" => "expected a list".to_owned(),
        why => why.to_owned(),
    };
    let has_secret = ["http", "command", "headers", "body", "tls_cert_file", "tls_key_file"]
        .contains(&entry.key);
    report.error(if has_secret { entry.place().without_value() } else { entry.place() }, why);
}
