//! Access rules: allowed networks, callbacks for newcomers, rate limits.

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use ipnet::{IpNet, Ipv4Net};
use swim_core::MemberState;

/// A network: `10.0.0.0/8`, `fd00::/8`, or a single address.
///
/// IPv4-mapped IPv6 addresses (`::ffff:10.0.0.1`) count as IPv4, in networks too. So `::/0` is all
/// of IPv6 and none of IPv4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Subnet(IpNet);

impl Subnet {
    /// Returns whether the network contains the address.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

impl FromStr for Subnet {
    type Err = String;

    /// # Errors
    /// Returns the expected format as text.
    fn from_str(text: &str) -> Result<Self, String> {
        let expected = "expected NETWORK/BITS or an IP address, such as 10.0.0.0/8 or fd00::1";
        let net = match text.parse::<IpAddr>() {
            Ok(address) => IpNet::from(address),
            Err(_) => text.parse::<IpNet>().map_err(|_| expected.to_owned())?,
        };
        if net.addr() != net.network() {
            return Err(format!(
                "it has bits set after the first {}: write {}",
                net.prefix_len(),
                net.trunc()
            ));
        }
        Ok(Self(canonical(net)))
    }
}

/// Turns a network of IPv4-mapped IPv6 addresses into an IPv4 network.
fn canonical(net: IpNet) -> IpNet {
    // The first 96 bits of a mapped address are fixed, and the other 32 are the IPv4 address.
    if let IpNet::V6(_) = net
        && let Some(bits) = net.prefix_len().checked_sub(96)
        && let IpAddr::V4(address) = net.network().to_canonical()
        && let Ok(mapped) = Ipv4Net::new(address, bits)
    {
        return mapped.into();
    }
    net
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Networks that the node communicates with. An empty list allows all.
#[derive(Debug, Clone, Default)]
pub(crate) struct Allowed(Arc<[Subnet]>);

impl Allowed {
    pub(crate) fn new(networks: &[Subnet]) -> Self {
        Self(networks.into())
    }

    /// Returns whether the node communicates with an address. O(networks).
    #[inline]
    pub(crate) fn has(&self, address: &SocketAddr) -> bool {
        self.is_all() || self.0.iter().any(|net| net.contains(address.ip()))
    }

    /// Returns whether all addresses are allowed.
    pub(crate) fn is_all(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes the addresses that are not allowed from the result of a lookup.
    ///
    /// # Errors
    /// Returns the reason as text if none is allowed.
    pub(crate) fn keep_allowed(&self, found: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, String> {
        let (inside, outside): (Vec<_>, Vec<_>) = found.into_iter().partition(|at| self.has(at));
        match outside.first() {
            Some(first) if inside.is_empty() => {
                Err(format!("{first} is {}", self.describe_outside()))
            }
            _ => Ok(inside),
        }
    }

    /// Describes an address that is not allowed, for error messages.
    pub(crate) fn describe_outside(&self) -> String {
        let all: Vec<_> = self.0.iter().map(Subnet::to_string).collect();
        format!("outside of the networks that this agent allows, {}; see `allow`", all.join(", "))
    }
}

/// A new member, or a member whose address or metadata would change. Argument of [`Admit`].
///
/// None of these fields is verified. In an encrypted cluster, the sender has at least one of the
/// keys.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Newcomer<'a> {
    /// Name of the member.
    pub name: &'a str,
    /// Address that the member would have.
    pub address: SocketAddr,
    /// Metadata that the member would have. Keys that begin with `swim.` belong to the protocol.
    pub metadata: &'a HashMap<String, String>,
    /// Current record of the member; `None` if it is unknown.
    pub held: Option<Held<'a>>,
    /// Source address of the packet: the member itself, or any other member that gossips about it.
    pub told_from: SocketAddr,
}

/// Current record of a member that would change.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Held<'a> {
    /// Last known address.
    pub address: SocketAddr,
    /// Current metadata.
    pub metadata: &'a HashMap<String, String>,
    /// Current state.
    pub state: MemberState,
}

/// All members that one packet would add: another cluster, a part of it, or a single new member.
/// Argument of [`AdmitMerge`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Merge<'a> {
    /// New members; at least one.
    pub newcomers: &'a [Newcomer<'a>],
    /// Source address of the packet.
    pub told_from: SocketAddr,
}

/// Callback that accepts a new member or returns the reason for its rejection.
pub type Admit = Box<dyn FnMut(&Newcomer<'_>) -> Result<(), String> + Send>;
/// Callback that accepts or rejects all new members of one packet.
pub type AdmitMerge = Box<dyn FnMut(&Merge<'_>) -> Result<(), String> + Send>;

/// Rate limits per source. They protect the node from flooding hosts, and normal traffic stays far
/// below them. 0 switches a limit off.
///
/// ```
/// # use swim_node::access::RateLimits;
/// let limits = RateLimits::default().with_unknown_peer_datagrams(1_000);
/// ```
///
/// A source is an IPv4 address or the first 64 bits of an IPv6 address. An unknown peer is a source
/// that is no address of a current or former member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimits {
    /// Datagrams per second from one unknown peer. Default: 500, with bursts of twice as many. The
    /// limit for all unknown peers together is twenty times as high. Datagrams above the limit are
    /// dropped unread. A normal unknown peer, such as a site behind one NAT address, sends about
    /// ten per second. A limit below 100 delays such a peer when there are many updates.
    pub unknown_peer_datagrams: u32,
    /// Streams per second from one unknown peer. Default: 20, with bursts of five times as many.
    /// The limit for all unknown peers together is twenty times as high. Each stream can request a
    /// full view. A lower limit delays nodes that start at once behind one address.
    pub unknown_peer_streams: u32,
    /// Datagrams per second from one member. Default: 10,000, with bursts of twice as many. A
    /// member that sends 2,000 user events per second sends a few hundred datagrams per second to
    /// each other member. With encryption, only datagrams that were decrypted count, so that a host
    /// without a key cannot use up a member's quota.
    pub member_datagrams: u32,
}

impl RateLimits {
    /// Switches all limits off.
    pub const NONE: Self =
        Self { unknown_peer_datagrams: 0, unknown_peer_streams: 0, member_datagrams: 0 };

    /// Sets the datagrams per second from one [unknown peer](Self::unknown_peer_datagrams).
    #[must_use]
    pub fn with_unknown_peer_datagrams(self, per_second: u32) -> Self {
        Self { unknown_peer_datagrams: per_second, ..self }
    }

    /// Sets the streams per second from one [unknown peer](Self::unknown_peer_streams).
    #[must_use]
    pub fn with_unknown_peer_streams(self, per_second: u32) -> Self {
        Self { unknown_peer_streams: per_second, ..self }
    }

    /// Sets the datagrams per second from one [member](Self::member_datagrams).
    #[must_use]
    pub fn with_member_datagrams(self, per_second: u32) -> Self {
        Self { member_datagrams: per_second, ..self }
    }
}

impl Default for RateLimits {
    fn default() -> Self {
        Self { unknown_peer_datagrams: 500, unknown_peer_streams: 20, member_datagrams: 10_000 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(text: &str) -> Subnet {
        text.parse().unwrap()
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn subnet_contains_mapped_and_plain_addresses() {
        for net in ["10.1.0.0/16", "::ffff:10.1.0.0/112"] {
            assert_eq!(subnet(net).to_string(), "10.1.0.0/16");
            assert!(subnet(net).contains(ip("10.1.255.1")));
            assert!(subnet(net).contains(ip("::ffff:10.1.2.3")));
            assert!(!subnet(net).contains(ip("10.2.0.1")) && !subnet(net).contains(ip("fd00::1")));
        }
        assert!(subnet("fd00::/8").contains(ip("fdff::1")));
        assert!(!subnet("::/0").contains(ip("::ffff:10.1.2.3")), "that is IPv4");
        assert!(!subnet("0.0.0.0/0").contains(ip("fd00::1")));
        assert_eq!(subnet("fd00::1").to_string(), "fd00::1/128");
        assert!(
            subnet("10.0.0.7").contains(ip("10.0.0.7"))
                && !subnet("10.0.0.7").contains(ip("10.0.0.6"))
        );
    }

    #[test]
    fn invalid_subnet_is_explained() {
        let error = "10.0.0.5/8".parse::<Subnet>().unwrap_err();
        assert_eq!(error, "it has bits set after the first 8: write 10.0.0.0/8");
        for wrong in ["", "10.0.0.0/33", "10.0.0", "host/8", "10.0.0.1:7946", "fd00::/129", "/8"] {
            let error = wrong.parse::<Subnet>().unwrap_err();
            assert!(error.starts_with("expected NETWORK/BITS"), "{wrong}: {error}");
        }
    }

    #[test]
    fn disallowed_addresses_of_a_name_are_removed() {
        let at = |ip: &str| SocketAddr::new(ip.parse().unwrap(), 7946);
        let allowed = Allowed::new(&[subnet("10.0.0.0/8"), subnet("fd00::/8")]);
        let both = vec![at("10.0.0.1"), at("192.0.2.1")];
        assert_eq!(allowed.keep_allowed(both.clone()), Ok(vec![at("10.0.0.1")]));
        let error = allowed.keep_allowed(both[1..].to_vec()).unwrap_err();
        assert_eq!(
            error,
            "192.0.2.1:7946 is outside of the networks that this agent allows, 10.0.0.0/8, \
             fd00::/8; see `allow`"
        );
        assert_eq!(allowed.keep_allowed(Vec::new()), Ok(Vec::new()));
        assert_eq!(Allowed::default().keep_allowed(both.clone()), Ok(both));
    }
}
