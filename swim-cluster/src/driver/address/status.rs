//! Says why a node has its address, and what it waits for.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::driver::address::facts::Scope;

/// The rule that has chosen an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Given,
    NoRemoteSeed,
    /// The node has started on loopback, because no rule gave it an address.
    NothingElse,
    Former,
    LiveSeed(SocketAddr),
    Seed(SocketAddr),
    OwnSeed,
    /// A seed's name leads to this address of the host, which may be virtual.
    BesideSeed(IpAddr),
    Member(SocketAddr),
    DefaultRoute,
    Any,
}

/// The text follows on the address as its subject.
impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Given => f.write_str("is given by `bind`"),
            Self::NoRemoteSeed => f.write_str("is the default without `bind` and remote seeds"),
            Self::NothingElse => f.write_str("stands in for one that the host does not have yet"),
            Self::Former => f.write_str("was lost, and the host has it again"),
            Self::LiveSeed(seed) => write!(f, "leads to the seed {seed}, which had answered"),
            Self::Seed(seed) => write!(f, "leads to the seed {seed}"),
            Self::OwnSeed => f.write_str("is that of a seed"),
            Self::BesideSeed(seed) => {
                write!(f, "is the main one on the interface of the seed {seed}")
            }
            Self::Member(member) => write!(f, "leads to the member {member}"),
            Self::DefaultRoute => f.write_str("is that of the default route"),
            Self::Any => f.write_str("is the first usable one"),
        }
    }
}

/// The condition that a node without a usable address waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Awaited {
    Route,
    NamedScope,
    Ipv4,
    /// The node would have taken this address.
    Allowed(IpAddr),
    Private,
    AdvertisedName,
    Socket,
}

/// The text has no names or addresses, because `/readyz` shows it without a token.
impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Route => "an address that leads to a seed or a member",
            Self::NamedScope => "an address on the interface or in the network of `bind`",
            Self::Ipv4 => "an IPv4 address, because a seed or a member has one",
            Self::Allowed(_) => "an address in the networks of `allow`",
            Self::Private => "a private address, because it knows no public seed or member",
            Self::AdvertisedName => "its advertised name to lead to the new address",
            Self::Socket => "its port to be available at the new address",
        })
    }
}

/// The result of the last choice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Status {
    pub(super) rule: Rule,
    /// Why the node has its advertised address.
    pub(crate) reason: String,
    pub(crate) awaited: Option<Awaited>,
}

impl Status {
    pub(super) fn new(rule: Rule, scope: &Scope, is_advertise_given: bool) -> Self {
        let subject =
            if is_advertise_given { "it is given by `advertise`; the bound one" } else { "it" };
        let mut reason = format!("{subject} {rule}");
        if scope.is_named() && rule != Rule::NothingElse {
            reason = format!("{reason}, {scope} of `bind`");
        }
        Self { rule, reason, awaited: None }
    }

    /// Returns whether the node is on loopback against its will. It is not ready then.
    pub(crate) fn is_waiting_on_loopback(&self) -> bool {
        self.rule == Rule::NothingElse && self.awaited.is_some()
    }
}
