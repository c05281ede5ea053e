//! Encrypts outgoing packets and decrypts incoming ones, if the node has keys. Answers queries
//! about keys.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::BytesMut;
use swim_core::Decline;
use swim_wire::seal::{self, KeyId, OVERHEAD, Opened, Seal};
pub(crate) use swim_wire::seal::{Carrier, OpenError};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::diagnostics::counters::Meter;
use crate::diagnostics::info::SessionCounts;
use crate::driver::Driver;
use crate::keys::Keyholder;
use crate::queries::open_query::Incoming;
use crate::queries::received::ReceivedQuery;

/// Time before the log names the same unknown key again.
const LOG_PAUSE: Duration = Duration::from_secs(60);
/// Maximum keys that the log names per [`LOG_PAUSE`], because forged packets can name any number of
/// keys.
const MAX_LOGGED_KEYS: usize = 16;

/// Returns whether a packet was rejected because this node itself has sent it.
pub(crate) fn is_own_packet(error: &OpenError) -> bool {
    matches!(error, OpenError::Reflected)
}

/// Encrypts and decrypts packets, and logs those that it rejects.
pub(crate) struct Encryption {
    seal: Option<Arc<Seal>>,
    meter: Arc<Meter>,
    /// Unknown keys that were logged recently, and when. `None` stands for all keys of a node
    /// without a keyring.
    logged: Mutex<Vec<(Option<KeyId>, Instant)>>,
    /// When the session was last renewed.
    renewed_at: Mutex<Option<Instant>>,
}

impl Encryption {
    pub(crate) fn new(keys: Option<&Arc<Keyholder>>, meter: Arc<Meter>) -> Self {
        Self {
            seal: keys.map(|keys| Arc::clone(keys.seal())),
            meter,
            logged: Mutex::default(),
            renewed_at: Mutex::default(),
        }
    }

    pub(crate) fn has_keyring(&self) -> bool {
        self.seal.is_some()
    }

    /// Returns the bytes of each packet that are reserved for encryption. A node with a keyring may
    /// start to encrypt at any time.
    pub(crate) fn overhead(&self) -> usize {
        if self.has_keyring() { OVERHEAD } else { 0 }
    }

    /// Returns the number of sessions of other members that are remembered to detect replays.
    pub(crate) fn sessions(&self) -> SessionCounts {
        let Some(seal) = &self.seal else { return SessionCounts::default() };
        SessionCounts {
            datagrams: seal.sessions_open(Carrier::Datagram),
            streams: seal.sessions_open(Carrier::Stream),
        }
    }

    /// Encrypts a packet in place, if the node encrypts.
    pub(crate) fn encrypt(&self, carrier: Carrier, packet: &mut BytesMut) -> io::Result<()> {
        let Some(seal) = &self.seal else { return Ok(()) };
        seal.seal(carrier, packet).map_err(|error| {
            self.meter.seal_errors.one();
            io::Error::other(error)
        })
    }

    /// Decrypts a packet in place. Returns its plaintext and whether it was encrypted.
    pub(crate) fn decrypt<'p>(
        &self,
        carrier: Carrier,
        from: SocketAddr,
        packet: &'p mut [u8],
    ) -> Result<(&'p [u8], bool), OpenError> {
        let Some(seal) = &self.seal else { return Ok((packet, false)) };
        match seal.open(carrier, packet) {
            Ok(Opened { packet, key }) => Ok((packet, key.is_some())),
            Err(error) => {
                self.meter.count_rejected(&error);
                if let OpenError::UnknownKey { id } = error
                    && self.take_log_line(Some(id))
                {
                    tracing::warn!(%from, "{error}");
                }
                Err(error)
            }
        }
    }

    /// Starts a new session, unless the present one is younger than `min_lifetime`.
    pub(crate) fn renew_session(&self, min_lifetime: Duration) {
        let Some(seal) = &self.seal else { return };
        let now = Instant::now();
        let mut renewed_at = self.renewed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if renewed_at.is_some_and(|at| now.saturating_duration_since(at) < min_lifetime) {
            return;
        }
        *renewed_at = Some(now);
        if let Err(error) = seal.renew() {
            tracing::warn!(%error, "cannot renew the encryption session");
        }
    }

    /// Counts and logs a packet that could not be decoded because it is encrypted and this node has
    /// no keyring. Returns false for other packets.
    pub(crate) fn report_encrypted(&self, from: SocketAddr, packet: &[u8]) -> bool {
        if self.has_keyring() || !seal::is_sealed(packet) {
            return false;
        }
        self.meter.refused_sealed.one();
        if self.take_log_line(None) {
            tracing::warn!(
                %from,
                "packet rejected: it is encrypted, and this agent has no keyring (NodeBuilder::seal)"
            );
        }
        true
    }

    /// Returns whether the log may name this key now.
    fn take_log_line(&self, key: Option<KeyId>) -> bool {
        let now = Instant::now();
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|(_, at)| now.saturating_duration_since(*at) < LOG_PAUSE);
        if logged.len() >= MAX_LOGGED_KEYS || logged.iter().any(|(other, _)| *other == key) {
            return false;
        }
        logged.push((key, now));
        true
    }
}

impl Meter {
    /// Counts a packet that could not be decrypted.
    fn count_rejected(&self, error: &OpenError) {
        match error {
            OpenError::Plain => &self.refused_plain,
            OpenError::UnknownKey { .. } => &self.refused_key,
            OpenError::Reflected => &self.refused_own,
            OpenError::Replayed { .. } | OpenError::TooOld { .. } => &self.refused_replayed,
            _ => &self.refused_forged,
        }
        .one();
    }
}

impl Driver {
    /// Answers a query that reads or changes the keys. This may write a file, so a task does it.
    pub(crate) fn handle_key_query(&mut self, incoming: Incoming) {
        let Some(keys) = self.context.keys.clone() else {
            self.decline(incoming.id, &incoming.query, Decline::NoHandler);
            return;
        };
        let Ok(permit) = Arc::clone(&self.queries.background).try_acquire_owned() else {
            self.meter.queries_dropped.one();
            self.decline(incoming.id, &incoming.query, Decline::Busy);
            return;
        };
        let shared = self.queries.share(incoming, &self.context.runtime);
        let query = ReceivedQuery { shared };
        // The reason that the asking node gets if this task ends without an answer.
        query.shared.open.give_up(Decline::Failed);
        let holder = Arc::clone(&keys);
        let answer = async move {
            let _permit = permit;
            let answer = keys.answer(&query.event().payload, &query.event().origin).await;
            // After an error the asking node sees that the answer is missing.
            let _ = query.respond(answer).await;
        };
        holder.in_order(&self.context.runtime, answer.in_current_span());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unknown_keys_are_logged_at_limited_rate() {
        let encryption = Encryption::new(None, Arc::default());
        let key = |number: u32| Some(format!("{number:08x}").parse().unwrap());
        assert!(encryption.take_log_line(key(0)) && !encryption.take_log_line(key(0)));
        let named = (0..1_000).filter(|&number| encryption.take_log_line(key(number))).count();
        assert_eq!(named, MAX_LOGGED_KEYS - 1);
        tokio::time::advance(LOG_PAUSE).await;
        assert!(encryption.take_log_line(key(0)) && encryption.take_log_line(None));
    }
}
