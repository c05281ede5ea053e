//! Recognizes the seeds that would lead this host's agent to itself, before that agent runs.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use swim_cluster::Seed;
use swim_cluster::internal::{DEFAULT_PORT, host_name};

use crate::settings::{Bind, values};

/// The settings that decide where the agent is reached.
pub(super) struct OwnSeed<'a> {
    pub(super) bind: Option<&'a Bind>,
    pub(super) advertise: Option<&'a str>,
}

impl OwnSeed<'_> {
    /// Returns whether no seed leads to another agent. It looks up names only if that decides it.
    pub(super) fn is_each(&self, seeds: &[String]) -> bool {
        addresses_first(seeds).all(|seed| self.is(&seed))
    }

    pub(super) fn is_any(&self, seeds: &[String]) -> bool {
        addresses_first(seeds).any(|seed| self.is(&seed))
    }

    fn is(&self, seed: &Seed) -> bool {
        match seed {
            Seed::Address(address) => self.is_reached_at(*address),
            Seed::Host(name, port) => self.is_named_by(name, *port),
            _ => false,
        }
    }

    /// This host's name with a domain may be that of a host at another site. It counts if it has no
    /// address, or only the 127.0.1.1 of Debian's hosts file.
    fn is_named_by(&self, name: &str, port: u16) -> bool {
        let own_name = host_name().filter(|_| port == self.port());
        let domain = own_name.and_then(|own| name.strip_prefix(&own));
        if domain == Some("") {
            return true;
        }
        let has_own_name = domain.is_some_and(|it| it.starts_with('.'));
        let is_own =
            |at: SocketAddr| self.is_reached_at(at) || has_own_name && at.ip().is_loopback();
        (name, port).to_socket_addrs().map_or(has_own_name, |mut found| found.all(is_own))
    }

    fn port(&self) -> u16 {
        self.bind.map_or(DEFAULT_PORT, Bind::port)
    }

    fn is_reached_at(&self, seed: SocketAddr) -> bool {
        let ip = seed.ip().to_canonical();
        if let Some(text) = self.advertise
            && values::literal_ip(text) == Some(ip)
        {
            return seed.port() == text.parse().map_or(self.port(), |it: SocketAddr| it.port());
        }
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let interface = interfaces.iter().find(|it| it.ip() == ip);
        let listens_there = match self.bind {
            Some(Bind::Address(bound)) if !bound.ip().is_unspecified() => {
                bound.ip() == ip && is_local(ip)
            }
            Some(Bind::Interface(name, _)) => interface.is_some_and(|it| it.name == *name),
            Some(Bind::Network(network, _)) => interface.is_some() && network.contains(ip),
            Some(Bind::Address(_)) => interface.is_some() || ip.is_loopback(),
            None => interface.is_some(),
        };
        listens_there && seed.port() == self.port()
    }
}

fn addresses_first(seeds: &[String]) -> impl Iterator<Item = Seed> {
    let mut seeds = Vec::from_iter(seeds.iter().filter_map(|seed| seed.parse().ok()));
    seeds.sort_by_key(|seed| matches!(seed, Seed::Host(..)));
    seeds.into_iter()
}

/// Also counts the loopback addresses that no interface lists.
fn is_local(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_seed_has_the_address_and_port() {
        let own_name = format!("{}:7946", host_name().expect("a host name"));
        for (bind, advertise, seed, is_own) in [
            (None, None, "127.0.0.1:7946", true),
            (None, None, "127.0.0.1:7947", false),
            (None, None, "192.0.2.1:7946", false),
            (None, None, "srv:swim.test", false),
            (None, None, own_name.as_str(), true),
            (Some("0.0.0.0:1"), None, "127.0.1.1:1", true),
            (Some("127.0.0.0/8"), None, "127.0.0.1:7946", true),
            (Some("192.0.2.0/24"), None, "127.0.0.1:7946", false),
            (Some("127.0.0.2"), None, "127.0.0.1:7946", false),
            // These files are those of another host.
            (Some("192.0.2.1"), None, "192.0.2.1:7946", false),
            (None, Some("192.0.2.1"), "192.0.2.1:7946", true),
            (None, Some("192.0.2.1:1"), "192.0.2.1:7946", false),
        ] {
            let bind = bind.map(|text| Bind::parse(text).unwrap());
            let own = OwnSeed { bind: bind.as_ref(), advertise };
            assert_eq!(own.is_each(&[seed.to_owned()]), is_own, "{bind:?} {advertise:?} {seed}");
        }
    }
}
