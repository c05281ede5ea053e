//! Multicast DNS: announces this node on the local network and finds other nodes.
//!
//! All nodes announce the service `_swim._udp.local.` (RFC 6763). Its text record has the discovery
//! name and the address of the node. Each lookup sends its own question from its own sockets, and
//! nothing is cached between lookups.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use if_addrs::{IfAddr, Interface};
use mdns_sd::{IfKind, IfPredicate, ResolvedService, ServiceDaemon, ServiceEvent, ServiceInfo};
use tokio::time::{Instant, timeout_at};

/// Service type that all nodes announce.
const SERVICE: &str = "_swim._udp.local.";
/// Keys of the text record: the discovery name, and the address of the node.
const NAME: &str = "name";
const ADDRESS: &str = "address";
/// Longest wait for the first answer of another node. Nodes that start at the same time have
/// announced themselves within two seconds (RFC 6762, section 8), so they find each other.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Time to wait for further answers after the first.
const MORE_ANSWERS_TIME: Duration = Duration::from_millis(500);
/// Most addresses collected in one lookup, which limits the effect of forged answers.
const MAX_ADDRESSES: usize = 1_024;

/// Local network of a node.
#[derive(Debug, Clone)]
pub(crate) struct Segment {
    /// Name of the interface, if it is configured.
    pub(crate) interface: Option<String>,
    /// Bound address of the node.
    pub(crate) bound: SocketAddr,
    /// Advertised address of the node. Lookups find it too.
    pub(crate) own: SocketAddr,
}

impl Segment {
    /// Returns the interface and the node's address on it, which goes into the standard record. The
    /// interface is the configured one, or the one on the network of the advertised or bound
    /// address. Not cached, because addresses change.
    ///
    /// # Errors
    /// Returns the reason as text if there is no such interface.
    pub(crate) fn interface(&self) -> Result<(String, IpAddr), String> {
        let interfaces = if_addrs::get_if_addrs().map_err(|error| error.to_string())?;
        let given = self.interface.as_ref();
        let wanted = || interfaces.iter().filter(|it| given.is_none_or(|name| it.name == *name));
        let ips = [self.own.ip(), self.bound.ip()];
        let exact = ips.iter().find_map(|ip| wanted().find(|it| it.ip() == *ip));
        let near = || ips.iter().find_map(|ip| wanted().find(|it| is_on_network(it, *ip)));
        let Some(found) = exact.or_else(near).or_else(|| given.and_then(|_| wanted().next()))
        else {
            return Err(match given {
                Some(name) => format!("this host has no interface {name:?} with an address"),
                None => format!(
                    "no interface of this host is on the network of {}: set `discover_interface`",
                    self.own.ip()
                ),
            });
        };
        let ip = ips.into_iter().find(|ip| is_on_network(found, *ip)).unwrap_or(found.ip());
        Ok((found.name.clone(), ip))
    }

    /// Returns the addresses of all nodes that currently announce `name`, this node included. The
    /// lookup ends half a second after the first answer of another node, or after three seconds
    /// without an answer.
    ///
    /// # Errors
    /// No node announces the name, or the system does not allow multicast. The reason is returned
    /// as text.
    pub(crate) async fn find(&self, name: &str) -> Result<Vec<SocketAddr>, String> {
        let (interface, ip) = self.interface()?;
        let daemon = Daemon::on(&interface, ip)?;
        let answers = daemon.0.browse(SERVICE).map_err(|error| error.to_string())?;
        let mut found = BTreeSet::new();
        let mut until = Instant::now() + FIRST_ANSWER_TIMEOUT;
        while let Ok(Ok(event)) = timeout_at(until, answers.recv_async()).await {
            let ServiceEvent::ServiceResolved(service) = event else { continue };
            let address = address(&service, name, self.own).filter(|_| found.len() < MAX_ADDRESSES);
            // The node's own announcement does not end the search.
            if address.is_some_and(|address| found.insert(address) && address != self.own) {
                until = until.min(Instant::now() + MORE_ANSWERS_TIME);
            }
        }
        if found.is_empty() {
            return Err(format!("no node announces this name on {interface} by mDNS"));
        }
        Ok(found.into_iter().collect())
    }

    /// Announces `name` until the returned value is dropped.
    ///
    /// # Errors
    /// The system does not allow multicast. The reason is returned as text.
    pub(crate) fn announce(&self, name: &str) -> Result<Announcement, String> {
        let (interface, ip) = self.interface()?;
        let daemon = Daemon::on(&interface, ip)?;
        // The address makes the label unique on the network. Dots would separate labels.
        let label = self.own.to_string().replace(|char: char| !char.is_ascii_alphanumeric(), "-");
        let label = label.trim_matches('-');
        let (host, port) = (format!("swim-{label}.local."), self.own.port());
        let text = [(NAME, name.to_owned()), (ADDRESS, self.own.to_string())];
        let service = ServiceInfo::new(SERVICE, label, &host, ip, port, &text[..]);
        // Only services with automatic addresses are announced on a link that comes up later.
        service
            .and_then(|service| daemon.0.register(service.enable_addr_auto()))
            .map_err(|error| format!("it cannot be announced by mDNS: {error}"))?;
        Ok(Announcement(daemon))
    }
}

/// The announcement of this node. It is withdrawn when this value is dropped.
#[derive(Debug)]
pub(crate) struct Announcement(#[expect(dead_code, reason = "it ends when it is dropped")] Daemon);

/// Thread that sends and answers questions on one interface. It uses only the address family that
/// the node has there. The other family would find no more nodes, and its addresses may appear
/// later than the link.
struct Daemon(ServiceDaemon);

impl Daemon {
    fn on(interface: &str, ip: IpAddr) -> Result<Self, String> {
        let name = interface.to_owned();
        let only = move |it: &Interface| it.name == name && it.ip().is_ipv6() == ip.is_ipv6();
        let start = move || {
            let daemon = Self(ServiceDaemon::new()?);
            // An interface that comes up now is used within a second, during this lookup.
            daemon.0.set_ip_check_interval(1)?;
            daemon.0.disable_interface(IfKind::All)?;
            daemon.0.enable_interface(IfKind::Predicate(IfPredicate::new(only)))?;
            Ok(daemon)
        };
        start().map_err(|error: mdns_sd::Error| format!("mDNS cannot be used: {error}"))
    }
}

impl std::fmt::Debug for Daemon {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Daemon")
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // An error means that it has already stopped. Shutdown withdraws the announcement.
        let _ = self.0.shutdown();
    }
}

/// Returns whether `ip` is on the network of an interface.
fn is_on_network(interface: &Interface, ip: IpAddr) -> bool {
    match (&interface.addr, ip) {
        (IfAddr::V4(own), IpAddr::V4(ip)) => own.ip & own.netmask == ip & own.netmask,
        (IfAddr::V6(own), IpAddr::V6(ip)) => own.ip & own.netmask == ip & own.netmask,
        _ => false,
    }
}

/// Returns the announced address if the name matches. Other hosts can announce anything, so the
/// address is checked.
fn address(service: &ResolvedService, name: &str, own: SocketAddr) -> Option<SocketAddr> {
    let text = |key| service.get_property_val_str(key);
    let mut address = text(ADDRESS)?.parse::<SocketAddr>().ok()?;
    // The announced scope is the index of an interface of the other host.
    if let (SocketAddr::V6(address), SocketAddr::V6(own)) = (&mut address, own)
        && address.ip().is_unicast_link_local()
        && own.scope_id() != 0
    {
        address.set_scope_id(own.scope_id());
    }
    (text(NAME) == Some(name) && address.port() > 0 && is_member_address(address.ip(), own.ip()))
        .then_some(address)
}

/// Returns whether the address can belong to a single member. Loopback addresses count only if this
/// node uses one itself. Otherwise a forged announcement could make it send packets to other
/// programs on its host.
fn is_member_address(ip: IpAddr, own: IpAddr) -> bool {
    let ip = ip.to_canonical();
    let is_shared = ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST);
    !is_shared && !ip.is_unspecified() && (!ip.is_loopback() || own.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("a literal address")
    }

    #[test]
    fn interface_is_found_by_address_or_name() {
        let interfaces = if_addrs::get_if_addrs().unwrap();
        let loopback = interfaces.iter().find(|it| it.is_loopback()).expect("loopback");
        let segment = |interface: Option<&str>, bound, own| {
            let (bound, own) = (addr(bound), addr(own));
            Segment { interface: interface.map(str::to_owned), bound, own }.interface()
        };
        let name = loopback.name.as_str();
        // An address on the network of the interface, if that has more than one.
        let is_network = is_on_network(loopback, addr("127.64.0.9:1").ip());
        let own = if is_network { "127.64.0.9:1" } else { "127.0.0.1:1" };
        assert_eq!(segment(None, own, own), Ok((name.to_owned(), addr(own).ip())));
        // The advertised address is on no interface.
        let (any, behind) = ("0.0.0.0:1", "203.0.113.9:1");
        let (found, ip) = segment(Some(name), any, behind).unwrap();
        assert!(found == name && ip.is_loopback(), "{found} {ip}");
        let error = segment(None, any, behind).unwrap_err();
        assert!(error.contains("`discover_interface`") && error.contains("203.0.113.9"), "{error}");
        let error = segment(Some("no such"), own, own).unwrap_err();
        assert!(error.contains("\"no such\""), "{error}");
    }

    #[test]
    fn unusable_announced_addresses_are_ignored() {
        let found = |announced: &str, own: &str| {
            let text = [(NAME, "lab".to_owned()), (ADDRESS, announced.to_owned())];
            let ip = IpAddr::from([10, 0, 0, 9]);
            let service = ServiceInfo::new(SERVICE, "x", "x.local.", ip, 1, &text[..]).unwrap();
            address(&service.as_resolved_service(), "lab", addr(own))
        };
        let (own, loopback) = ("10.0.0.1:7946", "127.64.0.9:1");
        for announced in ["10.0.0.2:7946", "[fd00::2]:7946", own] {
            assert_eq!(found(announced, own), Some(addr(announced)));
        }
        for announced in [
            "",
            "n1:7946",
            "10.0.0.2",
            "10.0.0.2:0",
            "0.0.0.0:1",
            "[::]:1",
            "[::ffff:0.0.0.0]:1",
            "224.0.0.251:5353",
            "[ff02::fb]:5353",
            "255.255.255.255:1",
        ] {
            assert_eq!(
                (found(announced, own), found(announced, loopback)),
                (None, None),
                "{announced}"
            );
        }
        for announced in ["127.0.0.1:22", "127.9.9.9:1", "[::1]:22", "[::ffff:127.0.0.1]:22"] {
            assert_eq!(
                (found(announced, own), found(announced, loopback)),
                (None, Some(addr(announced)))
            );
        }
    }

    #[test]
    fn link_local_address_gets_the_own_scope() {
        let (text, own) = ([(NAME, "lab"), (ADDRESS, "[fe80::2%50]:1")], addr("[fe80::1%3]:1"));
        let service = ServiceInfo::new(SERVICE, "x", "x.local.", "fe80::2", 1, &text[..]).unwrap();
        let found = address(&service.as_resolved_service(), "lab", own);
        assert_eq!(found, Some(addr("[fe80::2%3]:1")));
    }
}
