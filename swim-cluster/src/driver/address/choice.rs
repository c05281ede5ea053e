//! Chooses the address of a node: at its start, while it is provisional, and after a loss.
//!
//! [`choose`] takes the first of these addresses that the host has:
//!
//! 1. The address that leads to a seed that is a live member.
//! 2. The address that leads to any seed.
//! 3. The address of a seed that is this host.
//! 4. The address that leads to a member.
//! 5. The address of the default route, or else any.
//!
//! All candidates must fit `bind` and `allow`, and none is link-local. A node moves from a private
//! address to a public one only for a public peer, or within the interface or network of `bind`.
//! IPv4 comes before IPv6, and a lasting IPv6 address before a temporary one. The system is known
//! only through [`Host`].

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use swim_node::is_host_name;
use swim_transport::Shortage;

use crate::discovery::Seed;
use crate::driver::address::facts::{Facts, Scope};
use crate::driver::address::host::{Address, Host, is_reachable};
use crate::driver::address::status::{Awaited, Rule};

/// Number of members whose routes are looked up.
const ROUTED_MEMBERS: usize = 8;
/// Destinations for a node without peers. Documentation addresses follow the default route, and
/// private ones follow routes to private networks.
const ROUTE_TARGETS: [(IpAddr, Rule); 6] = [
    (IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), Rule::DefaultRoute),
    (IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), Rule::Any),
    (IpAddr::V4(Ipv4Addr::new(172, 16, 0, 1)), Rule::Any),
    (IpAddr::V4(Ipv4Addr::new(192, 168, 0, 1)), Rule::Any),
    (IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), Rule::DefaultRoute),
    (IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 1)), Rule::Any),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// The best address, which may be the current one.
    Take(IpAddr, Rule),
    /// The node wants no other address. At the start, it has none but loopback.
    Stay,
    /// The host has no address that the node may take.
    Wait(Awaited),
}

/// Calls [`choose`] for this host, and asks the system only if that is necessary.
pub(super) fn choose_here(facts: &Facts) -> Result<Choice, Shortage> {
    if needs_no_network(facts) { Ok(Choice::Stay) } else { choose(facts, &Host::read()?) }
}

fn needs_no_network(facts: &Facts) -> bool {
    let has_had_loss = facts.lost.is_some() || !facts.former.is_empty();
    matches!(facts.scope, Scope::Unset) && !has_had_loss && !facts.has_remote_seed()
}

fn choose(facts: &Facts, host: &Host) -> Result<Choice, Shortage> {
    if needs_no_network(facts) {
        return Ok(Choice::Stay);
    }
    let mut rules = Rules::new(facts, host);
    let all = [
        Rules::former_address,
        Rules::route_to_live_seed,
        Rules::route_to_seed,
        Rules::own_seed,
        Rules::route_to_member,
        Rules::default_route,
        Rules::any_address,
    ];
    for rule in if facts.is_final { &all[..1] } else { &all } {
        let candidates = rule(&rules)?;
        if let Some(best) = rules.best(candidates) {
            return Ok(Choice::Take(best.address.ip, best.rule));
        }
    }
    let usual = if facts.scope.is_named() { Awaited::NamedScope } else { Awaited::Route };
    Ok(if facts.is_final { Choice::Stay } else { Choice::Wait(rules.awaited.unwrap_or(usual)) })
}

/// An address of this host that the node could take.
struct Candidate {
    address: Address,
    rule: Rule,
    /// The seed or member for which the node would take it.
    peer: Option<IpAddr>,
    /// Whether the peer is less likely to reach it: a router is on the way, or the link is down.
    is_far: bool,
    /// The place of the seed in the settings.
    position: usize,
}

impl Candidate {
    fn new(address: &Address, rule: Rule, peer: Option<IpAddr>) -> Self {
        Self { address: address.clone(), rule, peer, is_far: false, position: 0 }
    }
}

type Candidates = Result<Vec<Candidate>, Shortage>;

/// An address of this host to which a seed leads.
struct OwnSeed<'a> {
    position: usize,
    address: &'a Address,
    may_be_virtual: bool,
}

/// The facts, sorted for the rules.
struct Rules<'a> {
    facts: &'a Facts,
    host: &'a Host,
    /// The seeds on other hosts, each with its position.
    seeds: Vec<(usize, SocketAddr)>,
    own_seeds: Vec<OwnSeed<'a>>,
    /// Some live members on other hosts, and some remembered ones.
    members: Vec<SocketAddr>,
    /// Why the first candidate was refused.
    awaited: Option<Awaited>,
}

impl<'a> Rules<'a> {
    fn new(facts: &'a Facts, host: &'a Host) -> Self {
        let (mut seeds, mut own_seeds) = (Vec::new(), Vec::new());
        for (position, lookup) in facts.seeds.iter().enumerate() {
            for seed in lookup.addresses.iter().flatten().filter(|it| !ip_of(it).is_loopback()) {
                match host.find(ip_of(seed)) {
                    Some(address) => {
                        let may_be_virtual = may_be_virtual(&lookup.seed, host);
                        own_seeds.push(OwnSeed { position, address, may_be_virtual });
                    }
                    None => seeds.push((position, *seed)),
                }
            }
        }
        let remote = |all: &'a [SocketAddr]| {
            all.iter().copied().filter(|it| !host.has(ip_of(it))).take(ROUTED_MEMBERS)
        };
        let mut members = Vec::from_iter(remote(&facts.live));
        // Without seeds, the first address must not depend on what the data directory has.
        if facts.has_remote_seed() || facts.lost.is_some() {
            members.extend(remote(&facts.remembered));
        }
        Self { facts, host, seeds, own_seeds, members, awaited: None }
    }

    /// The members may have moved to another network since the address was lost.
    fn former_address(&self) -> Candidates {
        let seeds = self.seeds.iter().map(|(_, seed)| seed);
        let peers = if self.members.is_empty() {
            Vec::from_iter(seeds)
        } else {
            Vec::from_iter(&self.members)
        };
        let mut found = Vec::new();
        for (position, former) in self.facts.former.iter().enumerate() {
            let Some(address) = self.host.find(*former).filter(|it| it.is_up && !it.is_passing)
            else {
                continue;
            };
            let mut is_useful = peers.is_empty();
            for peer in &peers {
                is_useful = is_useful
                    || address.is_near(ip_of(peer))
                    || self.sources(peer)?.iter().any(|it| it.ip == address.ip);
            }
            if is_useful {
                found.push(Candidate { position, ..Candidate::new(address, Rule::Former, None) });
            }
        }
        Ok(found)
    }

    /// After a loss any member counts, because the seeds may be long gone.
    fn route_to_live_seed(&self) -> Candidates {
        let has_lost = self.facts.lost.is_some();
        let live = self.seeds.iter().filter(|(_, seed)| self.facts.live.contains(seed));
        let mut found = self.routes(live.map(|(_, seed)| (0, *seed)), Rule::LiveSeed, has_lost)?;
        if has_lost {
            found.extend(self.route_to_member()?);
        }
        Ok(found)
    }

    /// A default route also leads to seeds that are gone. So a node that nobody has reached prefers
    /// a seed in its own network.
    fn route_to_seed(&self) -> Candidates {
        self.routes(self.seeds.iter().copied(), Rule::Seed, self.facts.current.is_some())
    }

    /// A virtual address comes after the host's own on its interface, or has no network.
    fn own_seed(&self) -> Candidates {
        let mut found = Vec::new();
        for &OwnSeed { position, address: seed, may_be_virtual } in &self.own_seeds {
            let is_main = |it: &Address| {
                it.index == seed.index && it.ip.is_ipv6() == seed.ip.is_ipv6() && it.has_network()
            };
            for address in &self.host.addresses {
                let is_seed = address.ip == seed.ip;
                let is_candidate = if may_be_virtual { is_main(address) } else { is_seed };
                if is_candidate {
                    let rule = if is_seed { Rule::OwnSeed } else { Rule::BesideSeed(seed.ip) };
                    let is_far = !address.is_near(seed.ip);
                    let candidate = Candidate::new(address, rule, Some(seed.ip));
                    found.push(Candidate { position, is_far, ..candidate });
                }
            }
        }
        if found.len() > 1 {
            // The source of the default route shows which of several addresses is the main one.
            let usual = self.host.source_towards(ROUTE_TARGETS[0].0)?;
            found.sort_by_key(|it| !usual.iter().any(|usual| usual.ip == it.address.ip));
        }
        Ok(found)
    }

    fn route_to_member(&self) -> Candidates {
        self.routes(self.members.iter().map(|member| (0, *member)), Rule::Member, true)
    }

    fn default_route(&self) -> Candidates {
        let mut found = Vec::new();
        let targets = ROUTE_TARGETS.into_iter().filter(|(target, _)| self.may_guess(*target));
        for (position, (target, rule)) in targets.enumerate() {
            let sources = self.sources(&(target, 9).into())?.into_iter();
            found.extend(sources.map(|it| Candidate { position, ..self.guess(&it, rule) }));
        }
        Ok(found)
    }

    fn any_address(&self) -> Candidates {
        let is_named = self.facts.scope.is_named();
        let all = self.host.addresses.iter().filter(|it| is_named || !it.is_dummy());
        let candidate = |it: &Address| Candidate {
            is_far: !it.is_up,
            // An address without a network may float.
            position: usize::from(is_named && !it.has_network()),
            ..self.guess(it, Rule::Any)
        };
        Ok(all.filter(|it| self.may_guess(it.ip)).map(candidate).collect())
    }

    /// Returns whether the node may take an address of this family that leads to no known peer.
    /// That of a bridge for containers would reach none.
    fn may_guess(&self, family: IpAddr) -> bool {
        let Facts { scope, current, can_wait_for_ipv4, .. } = self.facts;
        if self.awaited == Some(Awaited::Ipv4) {
            return false;
        }
        if scope.is_named() {
            return true;
        }
        let has_peers = !self.seeds.is_empty() || !self.members.is_empty();
        let has_waited = current.is_some() && !can_wait_for_ipv4;
        (current.is_none() || !has_peers) && (family.is_ipv4() || self.prefers_ipv6() || has_waited)
    }

    /// A seed's name that leads to a public address of this host allows a public one.
    fn guess(&self, address: &Address, rule: Rule) -> Candidate {
        let mut seeds = self.own_seeds.iter().map(|seed| seed.address.ip);
        Candidate::new(address, rule, seeds.find(|seed| is_public(*seed)))
    }

    fn routes(
        &self,
        peers: impl Iterator<Item = (usize, SocketAddr)>,
        rule: fn(SocketAddr) -> Rule,
        prefers_near: bool,
    ) -> Candidates {
        let mut found = Vec::new();
        for (position, peer) in peers {
            let (ip, rule) = (ip_of(&peer), rule(peer));
            let is_far = prefers_near && !self.host.addresses.iter().any(|it| it.is_near(ip));
            for address in self.sources(&peer)? {
                found.push(Candidate { address, rule, peer: Some(ip), is_far, position });
            }
        }
        Ok(found)
    }

    /// Returns the addresses that lead to a peer.
    fn sources(&self, peer: &SocketAddr) -> Result<Vec<Address>, Shortage> {
        let on_link = |index| self.host.addresses.iter().filter(move |it| it.index == index);
        if let SocketAddr::V6(scoped) = peer
            && scoped.scope_id() > 0
        {
            // The route to a link-local seed has only a link-local source.
            return Ok(on_link(Some(scoped.scope_id())).cloned().collect());
        }
        let mut found = self.host.source_towards(ip_of(peer))?;
        if let Some(passing) = found.first().filter(|it| it.is_passing).cloned() {
            // The system prefers temporary addresses. Other hosts know a seed by a lasting one.
            found.extend(on_link(passing.index).filter(|it| passing.is_near(it.ip)).cloned());
            let is_seed =
                |ip| self.own_seeds.iter().any(|it| it.address.ip == ip && !it.may_be_virtual);
            found.sort_by_key(|it| (!is_seed(it.ip), !it.has_network()));
        }
        Ok(found)
    }

    /// The current address wins a tie, because the addresses of a name come in any order.
    fn best(&mut self, mut candidates: Vec<Candidate>) -> Option<Candidate> {
        candidates.retain(|it| self.facts.scope.contains(&it.address));
        candidates.sort_by_key(|it| {
            let Address { ip, is_passing, .. } = it.address;
            let is_other_family = ip.is_ipv6() != self.prefers_ipv6();
            let is_move = Some(ip) != self.facts.current;
            (ip.is_loopback(), it.is_far, is_other_family, it.position, is_passing, is_move)
        });
        for candidate in candidates {
            match self.refusal(&candidate) {
                Some(awaited) => self.awaited = self.awaited.or(Some(awaited)),
                None => return Some(candidate),
            }
        }
        None
    }

    /// Returns what the node waits for instead of taking a candidate.
    fn refusal(&self, candidate: &Candidate) -> Option<Awaited> {
        let Facts { scope, allow, current, first, lost, .. } = self.facts;
        let ip = candidate.address.ip;
        // The default route also matches the peers of a private network that is down.
        let may_be_public = current.is_none()
            || scope.is_named()
            || candidate.rule == Rule::Former
            || lost.is_some_and(is_public)
            || candidate.peer.map_or(*first == Some(ip), is_public);
        if !allow.is_empty() && !allow.iter().any(|network| network.contains(ip)) {
            Some(Awaited::Allowed(ip))
        } else if is_public(ip) && !may_be_public {
            Some(Awaited::Private)
        } else {
            (ip.is_ipv6() && self.needs_ipv4()).then_some(Awaited::Ipv4)
        }
    }

    fn prefers_ipv6(&self) -> bool {
        match self.facts.scope {
            Scope::Wildcard(any) => any.is_ipv6(),
            _ => self.facts.lost.is_some_and(|lost| lost.is_ipv6()),
        }
    }

    fn needs_ipv4(&self) -> bool {
        let own_seeds = self.own_seeds.iter().map(|seed| seed.address.ip);
        let mut seeds = self.seeds.iter().map(|(_, seed)| ip_of(seed)).chain(own_seeds);
        let has_ipv4_seed = seeds.any(|seed| seed.is_ipv4());
        let mut members = self.members.iter().map(ip_of);
        match (&self.facts.scope, self.facts.lost) {
            (Scope::Wildcard(_) | Scope::Network(_), _) => false,
            (_, Some(lost)) => lost.is_ipv4() && (has_ipv4_seed || members.any(|it| it.is_ipv4())),
            _ => self.facts.can_wait_for_ipv4 && has_ipv4_seed && members.all(|it| it.is_ipv4()),
        }
    }
}

fn ip_of(address: &SocketAddr) -> IpAddr {
    address.ip().to_canonical()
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
