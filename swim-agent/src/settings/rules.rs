//! The rules that involve several settings.

use std::net::{Ipv4Addr, SocketAddr};

use swim_admin::address::HttpAddr;
use swim_cluster::internal::{DEFAULT_PORT, host_name};
use swim_cluster::{SpawnError, state};

use crate::settings::protocol;
use crate::settings::report::{Place, Report, Severity};
use crate::settings::table::{Settings, TUNABLES};
use crate::settings::tls::Tls;
use crate::settings::values::literal_ip;

/// Reports everything that would prevent a start, as far as it is known without the network.
pub(crate) fn check(settings: &Settings, report: &mut Report) {
    protocol::check(&TUNABLES, settings.profile, &settings.protocol, report);
    check_node(settings, report);
    check_listeners(settings, report);
    if report.is_valid("sealing") && !report.is_given("keyring_file") {
        let why = "this needs a keyring file (keyring_file, --keyring-file)";
        report.error(report.place("sealing"), why);
    }
    if let Some(Err(error)) = settings.data_dir.as_deref().map(state::check_path) {
        report.add(Severity::Unavailable, report.place("data_dir"), error.to_string());
    }
    if let Err(why) = swim_handlers::check_shell(&settings.handlers()) {
        report.error(report.place("event_handlers").without_value(), why);
    }
    #[cfg(feature = "catalog")]
    check_services(settings, report);
    #[cfg(feature = "catalog")]
    if settings.consul_writes && !report.is_given("consul_listen") {
        let why = "this needs an address for Consul's clients (consul_listen, --consul-listen)";
        report.error(report.place("consul_writes"), why);
    }
    check_networks(settings, report);
}

/// Checks the certificate of an agent that will take the name of its host.
pub(crate) fn check_host_name(settings: &Settings, tls: &Tls, report: &mut Report) {
    let takes_it = !report.is_given("name") && settings.data_dir.is_none();
    if let Some(Err(why)) = host_name().filter(|_| takes_it).map(|name| tls.check_name(&name)) {
        report.add(Severity::NeedsFlag, Place::default(), why);
    }
}

/// Lets the library check the node. It returns only one error, so those with rules of their own are
/// kept out of its way.
fn check_node(settings: &Settings, report: &mut Report) {
    let mut node = Settings { allow: Vec::new(), ..settings.clone() }.node();
    node = node.options(settings.options().clone().clamped());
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

/// Checks that the APIs are protected, and that no two listeners have the same port.
fn check_listeners(settings: &Settings, report: &mut Report) {
    let http = match settings.http_addr {
        HttpAddr::Tcp(address) => Some(address),
        #[cfg(unix)]
        HttpAddr::Unix(ref path)
            if std::os::unix::net::SocketAddr::from_pathname(path).is_err() =>
        {
            let why = format!("{} is too long for a Unix socket", settings.http_addr);
            report.add(Severity::Unavailable, report.place("http_addr"), why);
            None
        }
        HttpAddr::Unix(ref path) if path.parent().is_some_and(|it| !it.is_dir()) => {
            // A service manager may create it at the start.
            let why = format!("there is no directory for {}", settings.http_addr);
            report.add(Severity::Untimely, report.place("http_addr"), why);
            None
        }
        _ => None,
    };
    let listeners = [
        ("bind", settings.bind.or(default_bind(report)), false),
        ("http_addr", http, true),
        #[cfg(feature = "catalog")]
        ("dns_listen", settings.dns_listen, false),
        #[cfg(feature = "catalog")]
        ("consul_listen", settings.consul_listen, true),
    ];
    let mut earlier: Vec<(&str, SocketAddr)> = Vec::new();
    for (key, address, needs_token) in listeners {
        let Some(address) = address else { continue };
        if needs_token && !address.ip().is_loopback() && !report.is_given("http_token_file") {
            let why = format!(
                "{address} is open to other machines: set a token (http_token_file, \
                 --http-token-file), or use a loopback address"
            );
            report.error(report.place(key), why);
        }
        if let Some((other, taken)) = earlier.iter().find(|(_, it)| is_same_port(address, *it)) {
            let why = format!("{key} ({address}) and {other} ({taken}) need different ports");
            let place = report.place(if report.is_given(key) { key } else { other });
            report.add(Severity::Unavailable, place, why);
        }
        earlier.push((key, address));
    }
}

/// Returns the address of an agent that is given neither one nor seeds, which would choose it.
fn default_bind(report: &Report) -> Option<SocketAddr> {
    let is_default = !report.is_given("bind") && !report.is_given("join");
    is_default.then_some((Ipv4Addr::LOCALHOST, DEFAULT_PORT).into())
}

/// Returns whether two listeners exclude each other. Other systems than Linux let one address be
/// bound beside the wildcard.
fn is_same_port(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    let overlaps = cfg!(target_os = "linux") && has_wildcard && one.is_ipv4() == other.is_ipv4();
    one.port() != 0 && one.port() == other.port() && (one == other || overlaps)
}

#[cfg(feature = "catalog")]
fn check_services(settings: &Settings, report: &mut Report) {
    if let Err(error) = swim_catalog::Catalog::check_size(&settings.services, settings.kv_limits())
    {
        let why = format!("{error} (services count towards kv_member_limit and kv_total_limit)");
        report.error(report.place("services"), why);
    }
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
    } else if let Some(address) = bind {
        check(Severity::Invalid, "bind", "advertise", &address.to_string());
    } else if let Some(address) = default {
        check(Severity::NeedsFlag, "bind", "advertise", &address.to_string());
    }
}
