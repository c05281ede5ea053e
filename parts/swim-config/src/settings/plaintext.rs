//! Refuses the settings that would take an agent without a key beyond loopback.
//!
//! The node refuses that too, but only when it binds. These rules ask no DNS server and no route,
//! so that the result of `check-config` still holds at the next boot.

use std::env;
use std::net::IpAddr;

use swim_cluster::Seed;

use crate::settings::bind::Bind;
use crate::settings::choices::Transport;
use crate::settings::report::Report;
use crate::settings::table::Settings;
use crate::settings::values::literal_ip;

/// Says why the agent cannot use `what`, with the remedies. It serves the node's own refusal too.
pub fn needs_key(what: &str) -> String {
    format!(
        "the agent cannot use {what} without a key, because any host could join: run `swim init \
         --cluster NAME` on the first host and `swim invite` for the others, or give all agents \
         one file of `swim keygen` (keyring_file, --keyring-file); on a network that you trust, \
         you can set allow_plaintext (--allow-plaintext)"
    )
}

impl Settings {
    /// Returns whether the agent has no key, no certificates and no `allow_plaintext`.
    pub fn is_loopback_only(&self) -> bool {
        self.keyring_file.is_none() && self.transport != Transport::Quic && !self.allow_plaintext
    }

    /// Returns whether a seed may be on another host.
    pub fn may_join_network(&self) -> bool {
        self.join.iter().any(|seed| match seed.parse() {
            Ok(Seed::Address(address)) => !is_loopback(address.ip()),
            Ok(Seed::Host(name, _)) => {
                !name.strip_suffix('.').unwrap_or(&name).eq_ignore_ascii_case("localhost")
            }
            Ok(Seed::Announced(_)) => !self.discovers_on_loopback(),
            _ => true,
        })
    }

    /// Multicast DNS uses the interface of the advertised address, unless another one is given.
    fn discovers_on_loopback(&self) -> bool {
        let mut advertised = self.advertise.iter().map(|it| literal_ip(it));
        self.bind.as_ref().is_some_and(is_on_loopback)
            && advertised.all(|ip| ip.is_some_and(is_loopback))
            && self.discover_interface.as_deref().is_none_or(is_loopback_interface)
    }
}

/// Reports the first setting that needs a key. One remedy serves them all.
pub(super) fn check(settings: &Settings, report: &mut Report) {
    // An invalid value has its default here, and needs no second error.
    let is_invalid = |key| report.is_given(key) && !report.is_valid(key);
    let has_other_error =
        ["keyring_file", "transport", "allow_plaintext"].into_iter().any(is_invalid);
    if !settings.is_loopback_only() || has_other_error {
        return;
    }
    let (key, what) = if settings.bind.as_ref().is_some_and(|bind| !is_on_loopback(bind)) {
        ("bind", "this address")
    } else if settings.may_join_network() {
        ("join", "seeds on other hosts")
    } else if settings.discover.is_some() && !settings.discovers_on_loopback() {
        ("discover", "discovery on a network")
    } else {
        return;
    };
    // An empty variable counts as not set. Here it probably stems from a secret that is missing.
    let is_empty = env::var_os("SWIM_KEYRING_FILE").is_some();
    let cause = if is_empty { "SWIM_KEYRING_FILE is empty; " } else { "" };
    report.error(report.place(key), format!("{cause}{}", needs_key(what)));
}

fn is_on_loopback(bind: &Bind) -> bool {
    match bind {
        Bind::Address(address) => is_loopback(address.ip()),
        Bind::Interface(name, _) => is_loopback_interface(name),
        // A network that begins with a loopback address has no other ones.
        Bind::Network(network, _) => {
            network.to_string().split('/').next().and_then(literal_ip).is_some_and(is_loopback)
        }
    }
}

/// Routers and load balancers put addresses on `lo` that other hosts reach.
fn is_loopback_interface(name: &str) -> bool {
    let mut addresses = if_addrs::get_if_addrs().unwrap_or_default();
    addresses.retain(|it| it.name == name && !it.is_link_local());
    !addresses.is_empty() && addresses.iter().all(if_addrs::Interface::is_loopback)
}

fn is_loopback(ip: IpAddr) -> bool {
    ip.to_canonical().is_loopback()
}
