//! [`Location`]: where clients reach an instance.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

/// Where clients reach an instance. Its JSON has either `address`, or `host` and perhaps `port`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[serde(untagged)]
#[non_exhaustive]
pub enum Location {
    /// An IP address with a port.
    Socket {
        /// The IP address and the port.
        address: SocketAddr,
    },
    /// An IP address without a port.
    Ip {
        /// The IP address.
        host: IpAddr,
    },
    /// A host name.
    Name {
        /// The host name.
        host: String,
        /// The port, if the service has one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        port: Option<u16>,
    },
}

impl Location {
    /// Returns the host name, or the IP address without brackets.
    pub fn host(&self) -> String {
        match self {
            Self::Socket { address } => address.ip().to_string(),
            Self::Ip { host } => host.to_string(),
            Self::Name { host, .. } => host.clone(),
        }
    }

    /// Returns the IP address, or `None` for a host name.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            Self::Socket { address } => Some(address.ip()),
            Self::Ip { host } => Some(*host),
            Self::Name { .. } => None,
        }
    }

    /// Returns the port, if the service has one.
    pub fn port(&self) -> Option<u16> {
        match self {
            Self::Socket { address } => Some(address.port()),
            Self::Ip { .. } => None,
            Self::Name { port, .. } => *port,
        }
    }

    /// Returns the IP address with the port, if there are both.
    pub fn socket(&self) -> Option<SocketAddr> {
        self.ip().zip(self.port()).map(SocketAddr::from)
    }
}

/// Writes `HOST:PORT`, or only the host.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket { address } => address.fmt(f),
            Self::Name { host, port: Some(port) } => f.pad(&format!("{host}:{port}")),
            _ => f.pad(&self.host()),
        }
    }
}
