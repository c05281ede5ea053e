//! The rules for the listeners and their tokens, and the access that follows from them.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use swim_admin::Access;
use swim_admin::address::HttpAddr;
use swim_cli::client::token_file;
use swim_cluster::internal::DEFAULT_PORT;
#[cfg(feature = "catalog")]
use swim_util::right::Right;

use crate::settings::report::{Report, Severity};
use crate::settings::table::Settings;
use crate::settings::variables::is_placeholder;

/// Maximum number of addresses of one listener. Each takes descriptors.
const MAX_ADDRESSES: usize = 8;

impl Settings {
    pub fn access(&self) -> Access {
        let files = self.token_files();
        let tokens = files
            .iter()
            .flat_map(|(_, file, right)| file.tokens.iter().map(move |it| (it.clone(), right)));
        Access {
            // The setting decides whether the API is open, and never the contents of a file.
            tokens: self.http_token_file.is_some().then(|| tokens.collect()),
            trust_local_users: self.trust_local_users,
            hosts: self.http_hosts.clone(),
            #[cfg(feature = "catalog")]
            consul_networks: {
                let read = self.consul_read_networks.iter().map(|it| (*it, Right::Read));
                let write = self.consul_write_networks.iter().map(|it| (*it, Right::Services));
                read.chain(write).collect()
            },
            ..Access::default()
        }
    }

    /// Removes the IPv4 addresses that `[::]` of the same listener serves. Linux cannot bind both.
    pub(super) fn remove_covered_addresses(&mut self) {
        let all: Vec<_> = self.http_addr.iter().filter_map(HttpAddr::tcp).collect();
        self.http_addr.retain(|it| !it.tcp().is_some_and(|address| is_covered(address, &all)));
        #[cfg(feature = "catalog")]
        for addresses in [&mut self.dns_listen, &mut self.consul_listen] {
            let all = addresses.clone();
            addresses.retain(|address| !is_covered(*address, &all));
        }
    }
}

fn is_covered(address: SocketAddr, all: &[SocketAddr]) -> bool {
    address.is_ipv4()
        && address.port() != 0
        && all.contains(&(Ipv6Addr::UNSPECIFIED, address.port()).into())
        && std::fs::read("/proc/sys/net/ipv6/bindv6only").is_ok_and(|it| it.starts_with(b"0"))
}

pub(super) fn check(settings: &Settings, report: &mut Report) {
    for (at, address) in settings.http_addr.iter().enumerate() {
        if !settings.http_addr[..at].contains(address) {
            check_http_address(address, &settings.http_addr, report);
        }
    }
    check_ports(settings, report);
    check_tokens(settings, report);
    #[cfg(feature = "catalog")]
    check_catalog(settings, report);
}

fn check_http_address(address: &HttpAddr, all: &[HttpAddr], report: &mut Report) {
    let (severity, why) = match address {
        HttpAddr::None if all.len() > 1 => {
            (Severity::Invalid, "none excludes other addresses".to_owned())
        }
        #[cfg(unix)]
        HttpAddr::Unix(path) if std::os::unix::net::SocketAddr::from_pathname(path).is_err() => {
            (Severity::Unavailable, format!("{address} is too long for a Unix socket"))
        }
        HttpAddr::Unix(_) if all.iter().filter(|it| *it == address).count() > 1 => {
            (Severity::Invalid, format!("{address} is listed twice"))
        }
        // A service manager may create it at the start.
        HttpAddr::Unix(path) if path.parent().is_some_and(|it| !it.is_dir()) => {
            (Severity::Untimely, format!("there is no directory for {address}"))
        }
        _ => return,
    };
    report.add(severity, report.place("http_addr"), why);
}

/// Checks that the APIs are protected, and that no two addresses have the same port.
fn check_ports(settings: &Settings, report: &mut Report) {
    let bind = settings.bind.as_ref().and_then(|bind| bind.address());
    // A Unix socket has no port.
    let listeners: &[(&str, Vec<Option<SocketAddr>>, bool)] = &[
        ("bind", vec![bind.or(default_bind(report))], false),
        ("http_addr", settings.http_addr.iter().map(HttpAddr::tcp).collect(), true),
        #[cfg(feature = "catalog")]
        ("dns_listen", settings.dns_listen.iter().copied().map(Some).collect(), false),
        #[cfg(feature = "catalog")]
        ("consul_listen", settings.consul_listen.iter().copied().map(Some).collect(), true),
    ];
    let mut earlier: Vec<(&str, SocketAddr)> = Vec::new();
    for (key, addresses, needs_token) in listeners {
        if addresses.len() > MAX_ADDRESSES {
            report.error(report.place(key), format!("expected at most {MAX_ADDRESSES} addresses"));
            continue;
        }
        for &address in addresses.iter().flatten() {
            if *needs_token && !address.ip().is_loopback() && !report.is_given("http_token_file") {
                let why = format!(
                    "{address} is open to other machines: set a token (http_token_file, \
                     --http-token-file), or use a loopback address"
                );
                report.error(report.place(key), why);
            }
            if let Some((other, taken)) = earlier.iter().find(|(_, it)| is_same_port(address, *it))
            {
                let why = format!("{key} ({address}) and {other} ({taken}) need different ports");
                let place = report.place(if report.is_given(key) { key } else { other });
                report.add(Severity::Unavailable, place, why);
            }
            earlier.push((key, address));
        }
    }
}

/// Checks that the settings which grant some rights withhold the others.
fn check_tokens(settings: &Settings, report: &mut Report) {
    for key in [
        "http_service_token_file",
        "http_read_token_file",
        "consul_read_networks",
        "consul_write_networks",
    ] {
        if report.is_valid(key) && !report.is_given("http_token_file") {
            let why = "this needs http_token_file too. Without it, the agent checks no token";
            report.error(report.place(key), why);
        }
    }
    let files = settings.token_files();
    for (at, (key, file, _)) in files.iter().enumerate() {
        if file.tokens.iter().any(|token| is_placeholder(&token_file::text(token))) {
            let why = "a token looks like a variable, but swim expands none and accepts that text";
            report.warn(report.place(key), why);
        }
        if let Some(line) = token_file::wrapped_token(&file.tokens) {
            let why = format!(
                "token {line} looks like the start of a wrapped one, but each line is valid by \
                 itself: join the lines, or create a token with `openssl rand -hex 32`"
            );
            report.warn(report.place(key), why);
        }
        let mut earlier = files.iter().take(at);
        if let Some((other, ..)) = earlier.find(|(_, other, _)| other.overlaps(file)) {
            let why = format!("a line is also the token of {other}, and would have its rights");
            report.error(report.place(key), why);
        }
    }
}

#[cfg(feature = "catalog")]
fn check_catalog(settings: &Settings, report: &mut Report) {
    let reads = !settings.consul_read_networks.is_empty();
    for (key, is_on) in [("consul_writes", settings.consul_writes), ("consul_read_networks", reads)]
    {
        if is_on && !report.is_given("consul_listen") {
            let why = "this needs an address for Consul's clients (consul_listen, --consul-listen)";
            report.error(report.place(key), why);
        }
    }
    if !settings.consul_write_networks.is_empty() && !settings.consul_writes {
        report.error(report.place("consul_write_networks"), "this needs consul_writes too");
    }
    if settings.dns_ttl.subsec_nanos() != 0 {
        report.error(report.place("dns_ttl"), "expected whole seconds");
    }
}

/// Returns the address of an agent that is given neither one nor seeds, which would choose it.
pub(super) fn default_bind(report: &Report) -> Option<SocketAddr> {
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
