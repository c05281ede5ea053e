//! The target of a TCP check.
//!
//! With a client certificate, the check sees only a refusal of the handshake. It passes if the
//! server refuses only requests, as nginx does.

use super::tls::Tls;

#[derive(PartialEq, Hash)]
pub(crate) struct Tcp {
    /// The address as it was given.
    pub(super) text: String,
    pub(super) host: String,
    pub(super) port: u16,
    /// Set if the check also needs a handshake.
    pub(super) tls: Option<Tls>,
}

impl Tcp {
    /// Reads `HOST:PORT`.
    pub(super) fn parse(text: String, tls: Option<Tls>) -> Result<Self, String> {
        let (host, port) = text.rsplit_once(':').unwrap_or_default();
        let port = port.parse().unwrap_or(0);
        if port == 0 || host.is_empty() || host.contains('/') {
            return Err("a TCP check needs HOST:PORT".to_owned());
        }
        Ok(Self { host: host.trim_matches(['[', ']']).to_owned(), port, text, tls })
    }
}
