//! The traffic that a node accepts while its cluster changes to QUIC.

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use crate::log_limit::LogLimit;

/// The step of a node while its cluster changes from UDP and TCP to QUIC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// Sends over UDP and TCP, and accepts UDP, TCP and QUIC.
    Accept = 0,
    /// Sends over QUIC, and accepts UDP, TCP and QUIC.
    Send = 1,
    /// Sends and accepts messages over QUIC only. [Watches](crate#watches) still use TCP.
    #[default]
    Require = 2,
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Accept => "accept",
            Self::Send => "send",
            Self::Require => "require",
        })
    }
}

/// The mode of a running transport.
#[derive(Debug)]
pub(crate) struct CurrentMode {
    mode: AtomicU8,
    log_limit: LogLimit,
}

impl CurrentMode {
    pub(crate) fn new(mode: Mode) -> Self {
        Self { mode: AtomicU8::new(mode as u8), log_limit: LogLimit::default() }
    }

    pub(crate) fn get(&self) -> Mode {
        [Mode::Accept, Mode::Send, Mode::Require][usize::from(self.mode.load(Relaxed))]
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.mode.store(mode as u8, Relaxed);
    }

    /// Returns true if plain traffic is accepted. Logs that `from` sends some, unless it is
    /// expected.
    pub(crate) fn accepts_plain_datagram(&self, from: SocketAddr) -> bool {
        self.accepts_plain(from, from)
    }

    /// The same for a stream. Each has another port, so the log has one line for a host.
    pub(crate) fn accepts_plain_stream(&self, from: SocketAddr) -> bool {
        self.accepts_plain(from, SocketAddr::new(from.ip(), 0))
    }

    fn accepts_plain(&self, from: SocketAddr, logged_as: SocketAddr) -> bool {
        let mode = self.get();
        if mode != Mode::Accept && self.log_limit.take_line(logged_as) {
            match mode {
                Mode::Require => {
                    tracing::warn!("packets rejected: {from} sends them without QUIC");
                }
                _ => tracing::info!("{from} sends without QUIC, so do not require it yet"),
            }
        }
        mode != Mode::Require
    }
}
