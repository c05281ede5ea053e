//! Resolves and checks the address that a node advertises.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_node::no_host;

use crate::discovery::scoped_address::parse_socket_addr;
use crate::discovery::{Lookup, Resolver};
use crate::driver::address::host::{Host, is_local, is_reachable};
use crate::error::SpawnError;

/// Longest time that a start waits for the addresses of the seeds. Without them, the default route
/// decides which address is advertised.
const SEED_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Checks an address to advertise. Port 0 stands for the bound port.
pub(super) fn complete(
    mut address: SocketAddr,
    bound: SocketAddr,
) -> Result<SocketAddr, SpawnError> {
    if address.port() == 0 {
        address.set_port(bound.port());
    }
    match no_host(address.ip()) {
        Some(why) => Err(SpawnError::Advertise { address, why }),
        None => Ok(address),
    }
}

/// Looks up the seeds to find out from which address they are reached. One on another host is
/// enough. Multicast needs that address first, so it finds no seeds here.
pub(super) async fn look_up_seeds(seeds: &[String], resolver: &Resolver) -> Vec<Lookup> {
    let seeds = seeds.iter().filter(|seed| !seed.starts_with("mdns:")).cloned().collect();
    resolver.resolve_all(seeds, SEED_LOOKUP_TIMEOUT, is_on_other_host).await
}

/// Parses an IP address with or without a port.
pub(super) fn literal(given: &str) -> Option<SocketAddr> {
    let without_port = given.parse::<IpAddr>().ok().map(|ip| (ip, 0).into());
    parse_socket_addr(given).ok().or(without_port)
}

/// Returns whether a seed has an address on another host.
fn is_on_other_host(seed: &Lookup) -> bool {
    seed.addresses.iter().flatten().any(|seed| is_local(seed.ip().to_canonical()) == Ok(false))
}

/// Resolves `given`: an IP address, an interface or a host name, each with or without `:PORT`
/// (default 0). If there are several addresses, the first one of the family of `bound` is used.
///
/// # Errors
/// Returns the reason as text if there is none.
pub(super) async fn resolve_address(
    given: &str,
    bound: SocketAddr,
    resolver: &Resolver,
) -> Result<SocketAddr, String> {
    if let Some(address) = literal(given) {
        return Ok(address);
    }
    let (name, port) = match given.rsplit_once(':') {
        None => (given, 0),
        Some((name, port)) => {
            let wrong = "expected IP, INTERFACE or HOST, each with or without :PORT";
            (name, port.parse().map_err(|_| wrong.to_owned())?)
        }
    };
    let host = Host::read().map_err(|shortage| shortage.to_string())?;
    let mut named = Vec::from_iter(host.addresses.iter().filter(|it| it.interface == name));
    named.sort_by_key(|it| it.is_passing);
    let mut found: Vec<IpAddr> = named.iter().map(|it| it.ip).collect();
    let what = if found.is_empty() { "host" } else { "interface" };
    if found.is_empty() {
        // The port is a placeholder, because a seed needs one.
        let resolved = resolver.resolve(&format!("{name}:9")).await.addresses;
        let resolved = resolved.map_err(|why| format!("it is not an interface, and {why}"))?;
        found = resolved.into_iter().map(|address| address.ip()).collect();
    }
    let (bound, family) = (bound.ip(), family(bound));
    let usable = found.into_iter().filter(|ip| bound.is_ipv6() || ip.is_ipv4());
    let rank =
        |ip: &IpAddr| (!is_reachable(*ip), is_reachable(*ip) && ip.is_ipv6() != bound.is_ipv6());
    match usable.min_by_key(rank) {
        Some(ip) => Ok((ip, port).into()),
        None => {
            Err(format!("the {what} {name} has no {family} address to match the bound {bound}"))
        }
    }
}

/// Returns the address families that can reach a bound address.
pub(super) fn family(bound: SocketAddr) -> &'static str {
    if bound.is_ipv6() { "IPv6 or IPv4" } else { "IPv4" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("a literal address")
    }

    #[test]
    fn missing_port_is_that_of_the_bound_address() {
        let completed = |given| complete(addr(given), addr("0.0.0.0:7000")).unwrap();
        assert_eq!(completed("10.1.2.3:0"), addr("10.1.2.3:7000"));
        assert_eq!(completed("10.1.2.3:5"), addr("10.1.2.3:5"));
    }

    #[test]
    fn address_of_no_single_host_is_never_advertised() {
        for unusable in
            ["0.0.0.0:1", "224.0.0.1:1", "255.255.255.255:1", "[ff02::1]:1", "[::ffff:224.0.0.1]:1"]
        {
            let error = complete(addr(unusable), addr("0.0.0.0:1")).unwrap_err().to_string();
            assert!(error.contains(unusable) && error.contains("`advertise`"), "{error}");
        }
    }

    #[tokio::test]
    async fn address_can_be_given_by_name() {
        let v4 = addr("0.0.0.0:7000");
        let resolver = Resolver::default();
        let resolve = async |given| resolve_address(given, v4, &resolver).await;
        assert_eq!(resolve("10.1.2.3").await, Ok(addr("10.1.2.3:0")));
        assert_eq!(resolve("10.1.2.3:5").await, Ok(addr("10.1.2.3:5")));
        assert_eq!(resolve("localhost:5").await, Ok(addr("127.0.0.1:5")));
        let host = Host::read().unwrap();
        let loopback = &host.find([127, 0, 0, 1].into()).expect("loopback").interface;
        assert_eq!(resolve(loopback).await, Ok(addr("127.0.0.1:0")));
        for wrong in ["", "no such", "eth0:port", "-no-host.invalid"] {
            assert!(resolve(wrong).await.is_err(), "{wrong}");
        }
    }
}
