//! Settings that take one of a few choices.

use clap::ValueEnum;
use swim_admin::address;
use swim_cluster::Options;
use swim_cluster::keys::Mode;
use tracing::level_filters::LevelFilter;

/// Log levels. Each includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    /// No logs.
    Off,
    /// Errors that stop the agent.
    Error,
    /// Also problems that need attention.
    Warn,
    /// Also changes of members.
    Info,
    /// Also details that explain the changes.
    Debug,
    /// Everything.
    Trace,
}

impl From<LogLevel> for LevelFilter {
    fn from(level: LogLevel) -> Self {
        match level {
            LogLevel::Off => Self::OFF,
            LogLevel::Error => Self::ERROR,
            LogLevel::Warn => Self::WARN,
            LogLevel::Info => Self::INFO,
            LogLevel::Debug => Self::DEBUG,
            LogLevel::Trace => Self::TRACE,
        }
    }
}

/// Formats of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Timing presets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// Members on one machine.
    Local,
    /// Round trips of up to 400 ms, in one data centre or in several.
    Lan,
    /// Round trips of 400 ms to one second.
    Wan,
}

impl Profile {
    /// Returns the name that flags and files use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Lan => "lan",
            Self::Wan => "wan",
        }
    }

    pub(crate) fn options(self) -> Options {
        match self {
            Self::Local => Options::local(),
            Self::Lan => Options::lan(),
            Self::Wan => Options::wan(),
        }
    }
}

/// Permissions of a Unix socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SocketMode {
    /// The agent's user.
    #[value(name = "600", alias = "0600")]
    Owner,
    /// The agent's user and group.
    #[value(name = "660", alias = "0660")]
    Group,
}

impl From<SocketMode> for address::SocketMode {
    fn from(mode: SocketMode) -> Self {
        match mode {
            SocketMode::Owner => Self::Owner,
            SocketMode::Group => Self::Group,
        }
    }
}

/// Encryption modes: the steps from plaintext to encrypted traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Sealing {
    /// Send plaintext, accept plaintext and encrypted packets.
    Accept,
    /// Send encrypted packets, accept plaintext and encrypted packets.
    Send,
    /// Send and accept encrypted packets only.
    Require,
}

impl From<Sealing> for Mode {
    fn from(sealing: Sealing) -> Self {
        match sealing {
            Sealing::Accept => Self::Accept,
            Sealing::Send => Self::Send,
            Sealing::Require => Self::Require,
        }
    }
}

/// How members communicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Transport {
    /// UDP and TCP, plain or encrypted with a shared key.
    Udp,
    /// QUIC: each member proves its name with a certificate.
    Quic,
}

/// TLS modes: the steps from UDP and TCP to QUIC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TlsMode {
    /// Send over UDP and TCP, accept both and QUIC.
    Accept,
    /// Send over QUIC, accept UDP, TCP and QUIC.
    Send,
    /// Send and accept QUIC only.
    Require,
}

/// The names in a certificate that are names of members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TlsNames {
    /// Whole DNS names and URIs, such as web-1.example.com.
    Full,
    /// The first part of DNS names and the last part of URIs, such as web-1.
    Short,
    /// Members share one certificate or SPIFFE ID, and can act as each other.
    Shared,
}
