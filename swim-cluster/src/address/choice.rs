//! Chooses the address of a node: at its start, while no other host has reached it, and after a
//! loss. [`choose`] knows the system only through its arguments.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use swim_node::is_host_name;
use swim_transport::Shortage;

use crate::access::Subnet;
use crate::address::host::{Address, Host, is_reachable};
use crate::discovery::{Lookup, Seed};

/// Destinations whose routes show the outbound address, in addition to the seeds. Documentation
/// addresses follow the default route, and private ones follow routes to private networks.
const ROUTE_TARGETS: [IpAddr; 6] = [
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1)),
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)),
    IpAddr::V4(Ipv4Addr::new(172, 16, 0, 1)),
    IpAddr::V4(Ipv4Addr::new(192, 168, 0, 1)),
];

/// All that decides the address, other than the host.
pub(crate) struct Facts<'a> {
    /// `None` at a start without `bind`.
    pub(crate) bound: Option<IpAddr>,
    pub(crate) seeds: &'a [Lookup],
    pub(crate) occasion: Occasion<'a>,
}

pub(crate) enum Occasion<'a> {
    Start,
    /// No member on another host has reached the node.
    Provisional(Provisional<'a>),
    /// The host has lost the address. The node had these peers.
    Loss(&'a [SocketAddr]),
}

/// The present address of a node, and the limits of a move.
pub(crate) struct Provisional<'a> {
    pub(crate) current: IpAddr,
    /// The address of the start. A node without seeds may return to it even if it is public.
    pub(crate) first: IpAddr,
    /// The networks that the address must be in, unless there are none.
    pub(crate) allow: &'a [Subnet],
    /// The other live members.
    pub(crate) live: &'a [SocketAddr],
}

/// Returns the best address now, which may be the current one.
pub(crate) fn choose(facts: &Facts<'_>, host: &Host) -> Result<Option<IpAddr>, Shortage> {
    let has_remote_seed = facts.seeds.iter().any(may_be_elsewhere);
    let [v4, v6] = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
    let seeds = known_addresses(facts.seeds, host);
    match (&facts.occasion, facts.bound) {
        (_, None) if !has_remote_seed => Ok(None),
        (_, None) => {
            for any in [v4, v6] {
                if let Some(routed) = source_towards_seeds(any, &seeds, host)? {
                    return Ok(Some(routed));
                }
            }
            outbound_ip(v4, &[], host)
        }
        (Occasion::Start, Some(bound)) => outbound_ip(bound, &seeds, host),
        (Occasion::Provisional(_), Some(bound)) if !bound.is_unspecified() && !has_remote_seed => {
            Ok(None)
        }
        (Occasion::Provisional(node), Some(bound)) => {
            Ok(node.best(bound, node.candidates(bound, facts.seeds, host)?))
        }
        // Only a node without peers takes any address. That of a bridge would not reach them.
        (Occasion::Loss([]), Some(bound)) => outbound_ip(bound, &[], host),
        (Occasion::Loss(peers), Some(bound)) => source_towards_seeds(bound, peers, host),
    }
}

/// Returns false if a seed has only loopback addresses.
pub(crate) fn may_be_elsewhere(seed: &Lookup) -> bool {
    match &seed.addresses {
        Ok(addresses) => addresses.iter().any(|seed| !seed.ip().to_canonical().is_loopback()),
        Err(_) => true,
    }
}

/// Returns whether a seed can lead to a virtual address, which moves between hosts. Each name other
/// than that of this host can.
fn may_be_virtual(seed: &str, host: &Host) -> bool {
    match seed.parse() {
        Ok(Seed::Address(_) | Seed::Scoped(..)) => false,
        Ok(Seed::Host(name, _)) => !is_host_name(&name, &host.name),
        _ => true,
    }
}

/// Returns the addresses of the seeds, as far as this node may advertise them or reach them. An
/// address that may be virtual is left out if it is on this host now.
pub(crate) fn known_addresses(seeds: &[Lookup], host: &Host) -> Vec<SocketAddr> {
    let mut known = Vec::new();
    for Lookup { seed, addresses, .. } in seeds {
        let can_move = may_be_virtual(seed, host);
        let addresses = addresses.iter().flatten();
        known.extend(addresses.filter(|it| !can_move || !host.has(it.ip().to_canonical())));
    }
    known
}

/// Returns a local address that other hosts can reach, of the family of `bound`. It is the source
/// address of the route to a seed or to the Internet, or else that of any interface.
fn outbound_ip(
    bound: IpAddr,
    seeds: &[SocketAddr],
    host: &Host,
) -> Result<Option<IpAddr>, Shortage> {
    if let Some(source) = source_towards_seeds(bound, seeds, host)? {
        return Ok(Some(source));
    }
    // A socket on `[::]` usually carries IPv4 too.
    let targets = ROUTE_TARGETS.into_iter().filter(|it| it.is_ipv4() || bound.is_ipv6());
    if let Some(routed) = first_source(targets.collect(), host)? {
        return Ok(Some(routed));
    }
    Ok(best_for(bound, host.addresses.iter().filter(|it| !it.is_dummy())))
}

/// Returns the source address of the route to the first seed on another host. If there is none, a
/// seed on this host is the address that the other members use for this node.
fn source_towards_seeds(
    bound: IpAddr,
    seeds: &[SocketAddr],
    host: &Host,
) -> Result<Option<IpAddr>, Shortage> {
    if let Some(source) = seeds.iter().find_map(|seed| source_on_link(bound, seed, host)) {
        return Ok(Some(source));
    }
    let mut ips: Vec<IpAddr> = seeds.iter().map(|seed| seed.ip().to_canonical()).collect();
    ips.retain(|ip| bound.is_ipv6() || ip.is_ipv4());
    ips.sort_by_key(|ip| ip.is_ipv6() != bound.is_ipv6());
    let (here, elsewhere): (Vec<_>, _) = ips.into_iter().partition(|ip| host.has(*ip));
    Ok(first_source(elsewhere, host)?.or_else(|| here.into_iter().find(|ip| is_reachable(*ip))))
}

/// Returns the first source address of the routes to `destinations` that other hosts may reach.
fn first_source(destinations: Vec<IpAddr>, host: &Host) -> Result<Option<IpAddr>, Shortage> {
    for destination in destinations {
        if let Some(source) = (host.route)(destination)?.filter(|ip| is_reachable(*ip)) {
            return Ok(Some(source));
        }
    }
    Ok(None)
}

/// Returns an address of the interface that leads to a link-local seed. The route to the seed has
/// only a link-local source.
fn source_on_link(bound: IpAddr, seed: &SocketAddr, host: &Host) -> Option<IpAddr> {
    let SocketAddr::V6(seed) = seed else { return None };
    let is_on_link = |it: &&Address| seed.scope_id() > 0 && it.index == Some(seed.scope_id());
    best_for(bound, host.addresses.iter().filter(is_on_link))
}

/// Returns the first address that other hosts may reach, of the family of `bound` if possible.
fn best_for<'a>(bound: IpAddr, addresses: impl Iterator<Item = &'a Address>) -> Option<IpAddr> {
    let ips = addresses.map(|it| it.ip);
    let usable = ips.filter(|ip| is_reachable(*ip) && (bound.is_ipv6() || ip.is_ipv4()));
    usable.min_by_key(|ip| ip.is_ipv6() != bound.is_ipv6())
}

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

impl Provisional<'_> {
    fn candidates(
        &self,
        bound: IpAddr,
        seeds: &[Lookup],
        host: &Host,
    ) -> Result<Vec<Candidate>, Shortage> {
        let source = |to: &SocketAddr| match to {
            SocketAddr::V6(scoped) if scoped.scope_id() > 0 => Ok(source_on_link(bound, to, host)),
            _ => (host.route)(to.ip().to_canonical()),
        };
        let mut found = Vec::new();
        let mut add = |ip: Option<IpAddr>, reason, seed| {
            found.extend(ip.map(|ip| Candidate { ip, reason, seed }));
        };
        for (position, lookup) in seeds.iter().enumerate() {
            for address in lookup.addresses.iter().flatten() {
                let ip = address.ip().to_canonical();
                match host.find(ip) {
                    _ if ip.is_loopback() => {}
                    None if self.live.contains(address) => {
                        add(source(address)?, Reason::LiveSeed, Some(ip));
                    }
                    None if host.addresses.iter().any(|it| it.is_near(ip)) => {
                        add(source(address)?, Reason::NearSeed(position), Some(ip));
                    }
                    None => add(source(address)?, Reason::Seed(position), Some(ip)),
                    Some(shared) if may_be_virtual(&lookup.seed, host) => {
                        add(self.main_ip(shared, host), Reason::OwnSeed(position), Some(ip));
                        add(outbound_ip(ip, &[], host)?, Reason::Outbound, Some(ip));
                    }
                    Some(_) => add(Some(ip), Reason::OwnSeed(position), Some(ip)),
                }
            }
        }
        if let Some(member) = self.live.iter().find(|it| !host.has(it.ip())) {
            add(source(member)?, Reason::Member, None);
        }
        if !seeds.iter().any(may_be_elsewhere) {
            add(outbound_ip(bound, &[], host)?, Reason::Outbound, None);
        }
        Ok(found)
    }

    /// Returns the host's own address on the interface of an address that may be virtual. Virtual
    /// addresses come after that one, or have no network.
    fn main_ip(&self, shared: &Address, host: &Host) -> Option<IpAddr> {
        let is_main = |it: &&Address| {
            it.index == shared.index && it.ip.is_ipv6() == shared.ip.is_ipv6() && it.has_network()
        };
        let ips = host.addresses.iter().filter(is_main).map(|it| it.ip);
        ips.filter(|ip| is_reachable(*ip)).min_by_key(|ip| *ip != self.current)
    }

    /// Ranks like a start: remote seeds first, then by family, then in the order of the seeds. The
    /// current address wins a tie, because the addresses of a name come in any order.
    fn best(&self, bound: IpAddr, candidates: Vec<Candidate>) -> Option<IpAddr> {
        let prefers_v6 = bound.is_unspecified() && bound.is_ipv6();
        let rank = |it: &Candidate| {
            let (kind, position) = match it.reason {
                Reason::NearSeed(position) => (Reason::NearSeed(0), position),
                Reason::Seed(position) => (Reason::Seed(0), position),
                Reason::OwnSeed(position) => (Reason::OwnSeed(0), position),
                reason => (reason, 0),
            };
            (kind, it.ip.is_ipv6() != prefers_v6, position, it.ip != self.current)
        };
        let usable = candidates.into_iter().filter(|it| self.can_take(bound, it));
        usable.min_by_key(rank).map(|it| it.ip)
    }

    /// A move never exposes the node to the Internet unless a seed is there: the default route also
    /// matches the seeds of a private network that is still down.
    fn can_take(&self, bound: IpAddr, &Candidate { ip, seed, .. }: &Candidate) -> bool {
        let needs_v4 = bound.is_unspecified() && bound.is_ipv4();
        is_reachable(ip)
            && (ip.is_ipv4() || !needs_v4)
            && (!is_public(ip) || seed.map_or(ip == self.first, is_public))
            && (self.allow.is_empty() || self.allow.iter().any(|network| network.contains(ip)))
    }
}

/// Returns whether the Internet may route to an address.
fn is_public(ip: IpAddr) -> bool {
    let is_private = match ip {
        // VPNs use the shared address space of RFC 6598.
        IpAddr::V4(ip) => ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]),
        IpAddr::V6(ip) => ip.is_unique_local(),
    };
    is_reachable(ip) && !is_private
}

#[cfg(test)]
mod hosts;
#[cfg(test)]
mod tests;
