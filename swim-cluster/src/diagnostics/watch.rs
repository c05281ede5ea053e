//! Whether other members would notice a crash of this node at once.

use std::fmt;
use std::net::IpAddr;

use swim_transport::WatchPort;

/// Whether a member watches this node. If none does, a crash of the node is reported only after the
/// tolerated pause. Its text says why.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchState {
    /// A member keeps an idle stream to this node.
    Watched,
    /// The node accepts watches, but no member has opened one.
    Unwatched,
    /// The settings or the transport allow no watch.
    Off,
    /// The transport needs a port for watches, which is not open for this reason.
    PortClosed(String),
    /// The node grants no watch, because the requests from this IP have passed a proxy or NAT.
    Indirect(IpAddr),
}

impl WatchState {
    pub(crate) fn new(is_watched: Option<bool>, indirect: Option<IpAddr>) -> Self {
        match is_watched {
            Some(true) => Self::Watched,
            Some(false) => indirect.map_or(Self::Unwatched, Self::Indirect),
            None => Self::Off,
        }
    }

    /// Adds what the transport knows, because the core does not see the watches at its port.
    pub(crate) fn with_port(self, port: Option<WatchPort>) -> Self {
        match port {
            Some(WatchPort::Watched) => Self::Watched,
            Some(WatchPort::Closed(why)) => Self::PortClosed(why),
            Some(WatchPort::Indirect(source)) => Self::Indirect(source),
            _ => self,
        }
    }
}

impl fmt::Display for WatchState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Watched => "a member keeps a watch open",
            Self::Unwatched => {
                "no member has opened a watch: there is none, or a firewall blocks the TCP port"
            }
            Self::Off => "crash evidence is off, or the transport gives none",
            Self::PortClosed(why) => why,
            Self::Indirect(source) => {
                return write!(
                    f,
                    "no watch is direct: members connect from {source} through a proxy or NAT"
                );
            }
        })
    }
}
