//! Errors of binding a transport, of sending too large a datagram, and of opening a stream to a
//! busy peer.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};

use thiserror::Error;

/// The protocol that an error is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// UDP, for datagrams.
    Udp,
    /// TCP, for streams.
    Tcp,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Udp => "UDP",
            Self::Tcp => "TCP",
        })
    }
}

/// Why a transport could not be bound. No socket remains bound.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// The operating system refused to bind one of the two sockets.
    #[error("cannot bind {protocol} on {addr}: {source}")]
    Socket {
        /// The protocol of that socket.
        protocol: Protocol,
        /// The requested address.
        addr: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Port 0 was requested, but none of the tried ports was free for both TCP and UDP.
    #[error("no port is free for both UDP and TCP on {ip}, tried {attempts}: {source}")]
    NoCommonPort {
        /// The requested address.
        ip: IpAddr,
        /// Number of ports that were tried.
        attempts: usize,
        /// The error for the last port.
        source: io::Error,
    },
    /// Another transport of the same in-memory network uses the address.
    #[error("cannot bind {addr} in memory: it is in use")]
    InUse {
        /// The requested address.
        addr: SocketAddr,
    },
    /// Port 0 was requested, and the in-memory network has no free port on this IP.
    #[error("cannot bind {ip} in memory: all its ports are in use")]
    NoFreePort {
        /// The requested IP.
        ip: IpAddr,
    },
    /// The caller is outside of a Tokio runtime, which sockets need.
    #[error("cannot bind {addr} outside of a Tokio runtime")]
    NoRuntime {
        /// The requested address.
        addr: SocketAddr,
    },
}

/// A datagram is larger than the maximum of its transport. Nothing was sent.
///
/// [`send_to`](crate::Transport::send_to) returns it inside an [`io::Error`] of kind
/// [`InvalidInput`](io::ErrorKind::InvalidInput). `into` converts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("datagram of {size} bytes is larger than the {max} bytes this transport carries")]
pub struct Oversize {
    /// Size of the datagram in bytes.
    pub size: usize,
    /// Maximum of the transport in bytes.
    pub max: usize,
}

impl Oversize {
    /// Returns an error if `size` is above `max`. Call it first in every `send_to`.
    pub fn check(size: usize, max: usize) -> Result<(), Self> {
        if size > max { Err(Self { size, max }) } else { Ok(()) }
    }
}

impl From<Oversize> for io::Error {
    fn from(oversize: Oversize) -> Self {
        Self::new(io::ErrorKind::InvalidInput, oversize)
    }
}

/// The peer is up, but too many streams wait there to be accepted. Try again.
///
/// [`connect`](crate::Transport::connect) may return it inside an [`io::Error`] of kind
/// [`ConnectionRefused`](io::ErrorKind::ConnectionRefused): `Err(BacklogFull { to }.into())`.
/// Without it, that kind means that nobody listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("cannot open a stream to {to}: its backlog is full")]
pub struct BacklogFull {
    /// Address of the peer.
    pub to: SocketAddr,
}

impl BacklogFull {
    /// Returns true if a failed `connect` has this reason.
    pub fn is_reason_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<Self>())
    }
}

impl From<BacklogFull> for io::Error {
    fn from(full: BacklogFull) -> Self {
        Self::new(io::ErrorKind::ConnectionRefused, full)
    }
}

/// A problem with the certificate of a node; from
/// [`Transport::certificate_problem`](crate::Transport::certificate_problem). Its text says what to
/// do.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CertificateProblem {
    /// The certificate or one of its authorities should have been renewed by now.
    #[error("{0}")]
    ExpiresSoon(String),
    /// Members do not accept the certificate.
    #[error("{0}")]
    Rejected(String),
}
