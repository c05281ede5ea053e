//! The rules that involve several settings.

use swim_cluster::internal::host_name;
use swim_cluster::{SpawnError, internal};

use crate::settings::bind::Bind;
use crate::settings::listeners::{self, default_bind};
use crate::settings::report::{Place, Report, Severity};
use crate::settings::table::Settings;
use crate::settings::tls::Tls;
use crate::settings::values::literal_ip;
use crate::settings::{plaintext, protocol};

/// Reports everything that would prevent a start, as far as it is known without the network.
pub(crate) fn check(settings: &Settings, report: &mut Report) {
    protocol::check(settings.profile, &settings.protocol, report);
    check_node(settings, report);
    listeners::check(settings, report);
    if report.is_valid("sealing") && !report.is_given("keyring_file") {
        let why = "this needs a keyring file (keyring_file, --keyring-file)";
        report.error(report.place("sealing"), why);
    }
    if let Some(Err(error)) = settings.data_dir.as_deref().map(internal::check_path) {
        report.add(Severity::Unavailable, report.place("data_dir"), error.to_string());
    }
    if let Err(why) = swim_handlers::check_shell(&settings.handlers()) {
        report.error(report.place("event_handlers").without_value(), why);
    }
    #[cfg(feature = "catalog")]
    check_services(settings, report);
    check_networks(settings, report);
    plaintext::check(settings, report);
}

/// Checks the certificate of an agent that will take the name of its host.
pub(crate) fn check_host_name(settings: &Settings, tls: &Tls, report: &mut Report) {
    let takes_host_name = !report.is_given("name") && settings.data_dir.is_none();
    if takes_host_name && let Some(Err(why)) = host_name().map(|name| tls.check_name(&name)) {
        report.add(Severity::NeedsFlag, Place::default(), why);
    }
}

/// Lets the library check the node. It returns only one error, so those with rules of their own are
/// kept out of its way.
fn check_node(settings: &Settings, report: &mut Report) {
    let mut node = Settings { allow: Vec::new(), ..settings.clone() }.node();
    node = node.options(settings.options().clone().clamped()).allow_plaintext(true);
    match node.check() {
        Ok(()) => {}
        Err(error @ SpawnError::HostName) => {
            report.add(Severity::Untimely, report.place("name"), error.to_string());
        }
        Err(error @ SpawnError::Seal(_)) => {
            report.error(report.place("keyring_file"), error.to_string());
        }
        // There is no room to announce the keys, which the catalog needs. Invalid options have
        // their own error.
        Err(SpawnError::Start(error)) => {
            if cfg!(feature = "catalog") && settings.options().validate().is_ok() {
                let has_limit = report.is_given("protocol.metadata_limit");
                let key = if has_limit { "metadata_limit" } else { "datagram_budget" };
                let why = format!("{error}, or raise datagram_budget");
                report.error(report.place(&format!("protocol.{key}")), why);
            }
        }
        Err(error) => report.error(report.place("metadata"), error.to_string()),
    }
}

#[cfg(feature = "catalog")]
fn check_services(settings: &Settings, report: &mut Report) {
    if let Err(error) = swim_catalog::Catalog::check_size(&settings.services, settings.kv_limits())
    {
        report.error(report.place("services"), error.to_string());
    }
    crate::settings::handlers::check_ports(&settings.event_handlers, &settings.services, report);
    crate::settings::handlers::check_drains(&settings.event_handlers, &settings.services, report);
}

/// Checks that the seeds and the advertised address are in the allowed networks.
fn check_networks(settings: &Settings, report: &mut Report) {
    let Settings { allow, join, advertise, bind, .. } = settings;
    // An invalid address has its default here, and needs no second error.
    let default = default_bind(report).filter(|_| !report.is_given("advertise"));
    let mut check = |severity, key: &str, what: &str, address: &str| {
        let is_allowed = |ip| allow.is_empty() || allow.iter().any(|network| network.contains(ip));
        if let Some(ip) = literal_ip(address).filter(|ip| !ip.is_unspecified() && !is_allowed(*ip))
        {
            let why =
                format!("cannot {what} {address}: {ip} is not in the allowed networks (allow)");
            report.add(severity, report.place(key), why);
        }
    };
    for seed in join {
        check(Severity::Invalid, "join", "join through", seed);
    }
    if let Some(address) = advertise {
        check(Severity::Invalid, "advertise", "advertise", address);
    } else if let Some(address) = bind.as_ref().and_then(Bind::address) {
        check(Severity::Invalid, "bind", "advertise", &address.to_string());
    } else if let Some(address) = default {
        check(Severity::NeedsFlag, "bind", "advertise", &address.to_string());
    }
}
