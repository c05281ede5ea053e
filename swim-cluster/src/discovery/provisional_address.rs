//! Chooses the address of a node again, while no member on another host has reached it.
//!
//! The node may have started before its network. A move never exposes it to the Internet unless a
//! seed is there: the default route also matches the seeds of a private network that is still down.

use std::net::{IpAddr, SocketAddr};

use if_addrs::{IfAddr, Interface};
use swim_transport::Shortage;

use crate::access::Subnet;
use crate::discovery::Lookup;
use crate::discovery::advertised_address::{
    is_reachable, may_be_elsewhere, may_be_virtual, outbound_ip, source_on_link,
};
use crate::discovery::host::{interfaces, source_towards};

/// The reason for taking an address, the best one first. Numbers are positions of seeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// It is the source of the route to a seed that is a live member.
    LiveSeed,
    /// It is in the network of a seed. A default route also leads to seeds that are gone.
    NearSeed(usize),
    /// It is the source of the route to another seed.
    Seed(usize),
    /// A seed leads to this host.
    OwnSeed(usize),
    /// It is the source of the route to a live member.
    Member,
    /// A start without known seeds takes it.
    Outbound,
}

/// An address of this host that the node could take.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    ip: IpAddr,
    reason: Reason,
    /// The seed for which the node would take it.
    seed: Option<IpAddr>,
}

/// The present address of a node, and the limits of a move.
pub(crate) struct Choice<'a> {
    pub(crate) bound: IpAddr,
    pub(crate) current: IpAddr,
    /// The address of the start. A node without seeds may return to it even if it is public.
    pub(crate) first: IpAddr,
    /// The networks that the address must be in, unless there are none.
    pub(crate) allow: &'a [Subnet],
}

impl Choice<'_> {
    /// Returns the best address now, which may be the current one. `members` has the addresses of
    /// other live members.
    pub(crate) fn choose(
        &self,
        seeds: &[Lookup],
        members: &[SocketAddr],
    ) -> Result<Option<IpAddr>, Shortage> {
        if !self.bound.is_unspecified() && !seeds.iter().any(may_be_elsewhere) {
            return Ok(None);
        }
        Ok(self.best(self.candidates(seeds, members)?))
    }

    fn candidates(
        &self,
        seeds: &[Lookup],
        members: &[SocketAddr],
    ) -> Result<Vec<Candidate>, Shortage> {
        let local = interfaces()?;
        let interface_of = |ip| local.iter().find(|it| it.ip() == ip);
        let mut found = Vec::new();
        let mut add = |ip: Option<IpAddr>, reason, seed| {
            found.extend(ip.map(|ip| Candidate { ip, reason, seed }));
        };
        for (position, lookup) in seeds.iter().enumerate() {
            for address in lookup.addresses.iter().flatten() {
                let ip = address.ip().to_canonical();
                match interface_of(ip) {
                    _ if ip.is_loopback() => {}
                    None if members.contains(address) => {
                        add(self.source(address)?, Reason::LiveSeed, Some(ip));
                    }
                    None if local.iter().any(|it| is_in_network(it, ip)) => {
                        add(self.source(address)?, Reason::NearSeed(position), Some(ip));
                    }
                    None => add(self.source(address)?, Reason::Seed(position), Some(ip)),
                    Some(interface) if may_be_virtual(&lookup.seed) => {
                        add(self.main_ip(interface, &local), Reason::OwnSeed(position), Some(ip));
                        add(outbound_ip(ip, &[])?, Reason::Outbound, Some(ip));
                    }
                    Some(_) => add(Some(ip), Reason::OwnSeed(position), Some(ip)),
                }
            }
        }
        let is_remote =
            |it: &&SocketAddr| !it.ip().is_loopback() && interface_of(it.ip()).is_none();
        if let Some(member) = members.iter().find(is_remote) {
            add(self.source(member)?, Reason::Member, None);
        }
        if !seeds.iter().any(may_be_elsewhere) {
            add(outbound_ip(self.bound, &[])?, Reason::Outbound, None);
        }
        Ok(found)
    }

    fn source(&self, to: &SocketAddr) -> Result<Option<IpAddr>, Shortage> {
        match to {
            SocketAddr::V6(scoped) if scoped.scope_id() > 0 => source_on_link(self.bound, to),
            _ => source_towards(to.ip().to_canonical()),
        }
    }

    /// Returns the host's own address on the interface of an address that may be virtual. Virtual
    /// addresses come after that one, or have no network.
    fn main_ip(&self, shared: &Interface, local: &[Interface]) -> Option<IpAddr> {
        let has_network = |it: &&Interface| match &it.addr {
            IfAddr::V4(address) => shared.ip().is_ipv4() && address.prefixlen < 32,
            IfAddr::V6(address) => shared.ip().is_ipv6() && address.prefixlen < 128,
        };
        let on_link = local.iter().filter(|it| it.index == shared.index).filter(has_network);
        on_link.map(Interface::ip).filter(is_reachable).min_by_key(|ip| *ip != self.current)
    }

    /// Ranks like a start: remote seeds first, then by family, then in the order of the seeds. The
    /// current address wins a tie, because the addresses of a name come in any order.
    fn best(&self, candidates: Vec<Candidate>) -> Option<IpAddr> {
        let prefers_v6 = self.bound.is_unspecified() && self.bound.is_ipv6();
        let rank = |it: &Candidate| {
            let (kind, position) = match it.reason {
                Reason::NearSeed(position) => (Reason::NearSeed(0), position),
                Reason::Seed(position) => (Reason::Seed(0), position),
                Reason::OwnSeed(position) => (Reason::OwnSeed(0), position),
                reason => (reason, 0),
            };
            (kind, it.ip.is_ipv6() != prefers_v6, position, it.ip != self.current)
        };
        candidates.into_iter().filter(|it| self.can_take(it)).min_by_key(rank).map(|it| it.ip)
    }

    fn can_take(&self, &Candidate { ip, seed, .. }: &Candidate) -> bool {
        let needs_v4 = self.bound.is_unspecified() && self.bound.is_ipv4();
        is_reachable(&ip)
            && (ip.is_ipv4() || !needs_v4)
            && (!is_public(ip) || seed.map_or(ip == self.first, is_public))
            && (self.allow.is_empty() || self.allow.iter().any(|network| network.contains(ip)))
    }
}

fn is_in_network(interface: &Interface, ip: IpAddr) -> bool {
    match (&interface.addr, ip) {
        (IfAddr::V4(own), IpAddr::V4(ip)) => own.ip & own.netmask == ip & own.netmask,
        (IfAddr::V6(own), IpAddr::V6(ip)) => own.ip & own.netmask == ip & own.netmask,
        _ => false,
    }
}

/// Returns whether the Internet may route to an address.
fn is_public(ip: IpAddr) -> bool {
    let is_private = match ip {
        // VPNs use the shared address space of RFC 6598.
        IpAddr::V4(ip) => ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]),
        IpAddr::V6(ip) => ip.is_unique_local(),
    };
    is_reachable(&ip) && !is_private
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().expect("a literal address")
    }

    fn bound_to(bound: &str) -> Choice<'static> {
        Choice { bound: ip(bound), current: ip(bound), first: ip(bound), allow: &[] }
    }

    fn route(source: &str, seed: &str, position: usize) -> Candidate {
        Candidate { ip: ip(source), reason: Reason::Seed(position), seed: Some(ip(seed)) }
    }

    #[test]
    fn public_address_needs_a_public_seed() {
        for (source, seed, moves) in [
            ("10.0.0.2", "10.0.0.1", true),
            ("192.168.0.2", "198.51.100.1", true),
            ("100.127.0.2", "10.0.0.1", true),
            ("203.0.113.7", "198.51.100.1", true),
            ("203.0.113.7", "172.16.0.1", false),
            ("203.0.113.7", "100.64.0.1", false),
            ("169.254.0.2", "10.0.0.1", false),
            ("fd00::2", "fd00::1", true),
            ("2001:db8::2", "2001:db8::1", true),
            ("2001:db8::2", "fd00::1", false),
            ("2001:db8::2", "fe80::1", false),
        ] {
            let best = bound_to("127.0.0.1").best(vec![route(source, seed, 0)]);
            assert_eq!(best.is_some(), moves, "{source} for {seed}");
        }
        let outbound = Candidate { ip: ip("203.0.113.7"), reason: Reason::Outbound, seed: None };
        assert_eq!(bound_to("0.0.0.0").best(vec![outbound]), None);
    }

    #[test]
    fn first_usable_seed_decides_unless_one_lives() {
        let choice = bound_to("203.0.113.7");
        let mut routes = vec![
            route("203.0.113.7", "10.0.0.1", 0),
            route("10.1.0.2", "10.1.0.1", 1),
            route("10.2.0.2", "10.2.0.1", 2),
        ];
        assert_eq!(choice.best(routes.clone()), Some(ip("10.1.0.2")));
        routes[2].reason = Reason::LiveSeed;
        assert_eq!(choice.best(routes), Some(ip("10.2.0.2")));
    }

    #[test]
    fn order_of_dns_answers_causes_no_move() {
        let routes = vec![route("10.1.0.2", "10.1.0.1", 0), route("10.2.0.2", "10.2.0.1", 0)];
        for current in ["10.1.0.2", "10.2.0.2"] {
            assert_eq!(bound_to(current).best(routes.clone()), Some(ip(current)));
        }
    }

    #[test]
    fn wildcard_decides_the_family() {
        let (v6, v4) = (route("fd00::2", "fd00::1", 0), route("10.0.0.2", "10.0.0.1", 1));
        assert_eq!(bound_to("0.0.0.0").best(vec![v6]), None);
        assert_eq!(bound_to("::").best(vec![v6, v4]), Some(v6.ip));
        assert_eq!(bound_to("::").best(vec![v4]), Some(v4.ip));
        assert_eq!(bound_to("127.0.0.1").best(vec![v6, v4]), Some(v4.ip));
    }

    #[test]
    fn address_outside_allowed_networks_is_skipped() {
        let allow = ["10.2.0.0/16".parse().unwrap()];
        let choice = Choice { allow: &allow, ..bound_to("127.0.0.1") };
        assert_eq!(choice.best(vec![route("192.168.0.2", "10.2.0.1", 0)]), None);
        assert!(choice.best(vec![route("10.2.0.2", "10.2.0.1", 0)]).is_some());
    }

    #[test]
    fn node_without_remote_seeds_stays_on_loopback() {
        let seed = Lookup::new("localhost:1", Ok(vec![(ip("127.0.0.1"), 1).into()]));
        let member = (ip("10.0.0.1"), 1).into();
        assert_eq!(bound_to("127.0.0.1").choose(&[seed], &[member]), Ok(None));
    }
}
