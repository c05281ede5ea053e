//! Hosts for the tests, as `ip address` and `ip route` show them.

use std::net::IpAddr;

use crate::driver::address::host::{Address, Host};

pub(super) fn ip(text: &str) -> IpAddr {
    text.parse().expect("a literal address")
}

fn address(interface: &str, network: &str) -> Address {
    let (own, prefix) = network.split_once('/').expect("a prefix");
    let index = interface.bytes().map(u32::from).sum();
    let (interface, prefix) = (interface.to_owned(), prefix.parse().expect("a prefix"));
    Address { ip: ip(own), prefix, interface, index: Some(index), is_passing: false, is_up: true }
}

/// Returns the host `own`. A line is an interface with an address, which may be `temporary`,
/// `deprecated` or `down`. Or it is a route with its source, as in `0.0.0.0/0 from 10.0.0.5`. Each
/// address has the route to its network. The first of equal routes counts.
pub(super) fn host(lines: &[&str]) -> Host {
    let (mut addresses, mut routes) = (Vec::new(), Vec::new());
    for line in ["lo 127.0.0.1/8", "lo ::1/128"].iter().chain(lines) {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [network, "from", source] => routes.push((address("", network), ip(source))),
            [interface, network, ref flags @ ..] => {
                let is_up = flags != ["down"];
                let is_passing = is_up && !flags.is_empty();
                let own = Address { is_passing, is_up, ..address(interface, network) };
                routes.push((address(interface, network), own.ip));
                addresses.push(own);
            }
            _ => panic!("unknown line {line:?}"),
        }
    }
    let route = move |to| {
        let matching = routes.iter().filter(|(network, _)| network.is_near(to));
        Ok(matching.min_by_key(|(network, _)| !network.prefix).map(|(_, source)| *source))
    };
    Host { name: "own".to_owned(), addresses, route: Box::new(route) }
}

/// The provider translates a public address to the private one.
pub(super) const CLOUD: &[&str] = &["ens4 10.128.0.5/32", "0.0.0.0/0 from 10.128.0.5"];

pub(super) const PUBLIC_ONLY: &[&str] = &[
    "eth0 203.0.113.7/32",
    "eth0 2001:db8:7::1/64",
    "0.0.0.0/0 from 203.0.113.7",
    "::/0 from 2001:db8:7::1",
];

pub(super) const DOCKER: &[&str] =
    &["docker0 172.17.0.1/16", "eth0 192.168.1.5/24", "0.0.0.0/0 from 192.168.1.5"];

/// The floating address 10.1.0.100 is on this host now.
pub(super) const KEEPALIVED: &[&str] = &[
    "eth0 192.168.1.5/24",
    "eth1 10.1.0.5/24",
    "eth1 10.1.0.100/24",
    "0.0.0.0/0 from 192.168.1.5",
];

pub(super) const WIREGUARD: &[&str] =
    &["eth0 203.0.113.7/24", "wg0 10.8.0.2/24", "0.0.0.0/0 from 203.0.113.7"];

/// It has a cable and Wi-Fi in one network, and a VPN with routes instead of a network.
pub(super) const LAPTOP: &[&str] = &[
    "enp0 192.168.1.20/24",
    "wlp0 192.168.1.21/24",
    "tailscale0 100.101.0.2/32",
    "100.64.0.0/10 from 100.101.0.2",
    "0.0.0.0/0 from 192.168.1.20",
];

pub(super) const IPV6_ONLY: &[&str] =
    &["eth0 fe80::5/64", "eth0 2001:db8:5::5/64", "::/0 from 2001:db8:5::5"];

/// The system prefers the temporary address.
pub(super) const IPV6_PRIVACY: &[&str] = &[
    "eth0 fd00::abcd/64 temporary",
    "eth0 fd00::9/64 deprecated",
    "eth0 fd00::5/64",
    "eth0 fd00::2/64",
    "::/0 from fd00::abcd",
];
