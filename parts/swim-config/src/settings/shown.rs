//! The given settings as text, for a bug report. Only listed settings show their values.

use std::collections::BTreeMap;

use toml::de::DeValue;

use crate::settings::setting::{About, Reload, Sources};
use crate::settings::table::TABLE;

/// Settings that hold no secret. Those for files name only their paths.
const SHOWN: &str = "config name cluster bind advertise join dns_server discover discover_interface \
    data_dir profile protocol tolerate_pause crash_evidence leave_on_stop leave_on_interrupt \
    failed_retention http_addr http_token_file http_service_token_file http_read_token_file \
    http_hosts http_socket_mode unready_when_isolated wait_for_silent_seeds log_level log_format \
    event_handler_timeout publish_check_output dns_listen dns_domain dns_ttl consul_listen \
    consul_writes consul_read_networks consul_write_networks prefer_zone avoid_hosts allow \
    keyring_file sealing transport tls_ca tls_cert tls_key tls_crl tls_mode tls_names tls_allowed \
    tls_revoked max_members kv_member_limit kv_total_limit unknown_peer_datagrams \
    unknown_peer_streams member_datagrams ephemeral trust_local_users allow_plaintext";

/// The text of each given setting, by its key.
pub type Shown = BTreeMap<String, String>;

fn is_shown(key: &str) -> bool {
    SHOWN.split_whitespace().any(|listed| listed == key)
}

pub(super) fn of(sources: &Sources<'_>) -> Shown {
    let mut shown = Shown::new();
    for about in sources.table {
        let flags = sources.overrides.get(about.key).into_iter().flatten();
        let mut texts =
            Vec::from_iter(flags.map(|given| given.text.to_string_lossy().into_owned()));
        // Flags add to a table, and replace any other setting.
        if texts.is_empty() || about.header.is_some() {
            let entries = sources.entries.iter().filter(|entry| about.has_key(entry.key));
            texts.extend(entries.map(|entry| text(entry.value())));
        }
        if !texts.is_empty() {
            let value = if is_shown(about.key) { texts.join(", ") } else { "(not shown)".into() };
            shown.insert(about.key.to_owned(), value);
        }
    }
    shown
}

/// The file's own text could have comments.
fn text(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Array(all) => Vec::from_iter(all.iter().map(|it| text(it.get_ref()))).join(", "),
        DeValue::Table(table) => {
            let pairs = table.iter().map(|(key, it)| format!("{key}={}", text(it.get_ref())));
            Vec::from_iter(pairs).join(", ")
        }
        _ => String::new(),
    }
}

/// Takes over the settings that a reload applies.
pub fn apply_reload(shown: &mut Shown, mut reloaded: Shown, needs_restart: &[String]) {
    let applies = |about: &&About| {
        about.reload == Reload::Applies && !needs_restart.iter().any(|key| key == about.key)
    };
    for about in TABLE.all().into_iter().filter(applies) {
        shown.remove(about.key);
        shown.extend(reloaded.remove_entry(about.key));
    }
}

#[cfg(all(test, feature = "catalog"))]
mod tests {
    use super::*;

    #[test]
    fn new_setting_must_be_listed_to_be_shown() {
        let hidden = TABLE.all().into_iter().map(|about| about.key).filter(|key| !is_shown(key));
        assert_eq!(Vec::from_iter(hidden), ["metadata", "event_handlers", "services"]);
    }
}
