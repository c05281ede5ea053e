//! Encrypts outgoing packets and decrypts incoming ones, if the node has keys.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
pub(crate) use swim_wire::seal::{Carrier, OpenError, is_sealed as is_encrypted};
use swim_wire::seal::{KeyId, OVERHEAD, Opened, Seal, SealError};

use super::{Mismatch, Plaintext};
use crate::api::diagnostics::counters::Counters;
use crate::api::diagnostics::status::SessionCounts;
use crate::util::log_limit::LogLimit;

/// Time before the log names the same unknown key again.
const LOG_PAUSE: Duration = Duration::from_secs(60);
/// Maximum keys that the log names in a minute.
const MAX_LOGGED_KEYS: usize = 16;

/// Returns whether a packet was rejected because this node itself has sent it.
pub(crate) fn is_own_packet(error: &OpenError) -> bool {
    matches!(error, OpenError::Reflected)
}

/// Returns the setting that explains why a packet was rejected, if one does.
pub(crate) fn mismatch(error: &OpenError) -> Option<Mismatch> {
    match error {
        OpenError::Plain => Some(Mismatch::Mode),
        OpenError::Version { .. } => Some(Mismatch::Version),
        OpenError::UnknownKey { .. } => Some(Mismatch::Keys),
        OpenError::Forged => Some(Mismatch::Cluster),
        _ => None,
    }
}

/// The keys and sessions of a node, if it has any.
pub(crate) struct Encryption(Option<Arc<Seal>>);

impl Encryption {
    pub(crate) fn new(seal: Option<Arc<Seal>>) -> Self {
        Self(seal)
    }

    pub(crate) fn has_keyring(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the ID of the primary key.
    pub(crate) fn key_id(&self) -> Option<u32> {
        self.0.as_ref().map(|seal| seal.primary_id().to_u32())
    }

    /// Returns true if the keyring has the key with this ID.
    pub(crate) fn has_key(&self, id: u32) -> bool {
        self.0.as_ref().is_some_and(|seal| seal.keyring().keys().any(|it| it.id().to_u32() == id))
    }

    /// Returns the bytes of each packet that are reserved for encryption. A node with a keyring may
    /// start to encrypt at any time.
    pub(crate) fn overhead(&self) -> usize {
        if self.has_keyring() { OVERHEAD } else { 0 }
    }

    /// Returns the number of sessions of other members that are remembered to detect replays.
    pub(crate) fn sessions(&self) -> SessionCounts {
        let Some(seal) = &self.0 else { return SessionCounts::default() };
        SessionCounts {
            datagrams: seal.sessions_open(Carrier::Datagram),
            streams: seal.sessions_open(Carrier::Stream),
        }
    }

    /// Encrypts a packet in place, if the node encrypts. Returns false if it must not be sent.
    pub(crate) fn encrypt(
        &self,
        carrier: Carrier,
        packet: &mut BytesMut,
        counters: &mut Counters,
    ) -> bool {
        let Some(seal) = &self.0 else { return true };
        check_encrypted(seal.seal(carrier, packet), counters)
    }

    /// Like [`encrypt`](Self::encrypt), for a link. `chain` ties the packet to the one before it.
    pub(crate) fn encrypt_chained(
        &self,
        chain: Carrier,
        packet: &mut BytesMut,
        counters: &mut Counters,
    ) -> bool {
        let Some(seal) = &self.0 else { return true };
        check_encrypted(seal.seal_chained(chain, packet), counters)
    }

    /// Like [`encrypt`](Self::encrypt), for one request with another key of the keyring.
    pub(crate) fn encrypt_with(&self, key: KeyId, packet: &mut BytesMut) -> bool {
        self.0.as_ref().is_some_and(|seal| matches!(seal.seal_once(key, packet), Ok(true)))
    }

    /// Returns whether an answer is authentic, and was encrypted with this key.
    pub(crate) fn opens_with(&self, key: KeyId, carrier: Carrier, answer: &mut [u8]) -> bool {
        let Some(seal) = &self.0 else { return false };
        seal.open(carrier, answer).is_ok_and(|opened| opened.key == Some(key))
    }

    /// Decrypts a packet in place.
    pub(crate) fn decrypt<'p>(
        &self,
        carrier: Carrier,
        packet: &'p mut [u8],
    ) -> Result<Plaintext<'p>, OpenError> {
        let Some(seal) = &self.0 else { return Ok(Plaintext { packet, was_encrypted: false }) };
        let Opened { packet, key } = seal.open(carrier, packet)?;
        Ok(Plaintext { packet, was_encrypted: key.is_some() })
    }

    /// Like [`decrypt`](Self::decrypt), for a packet of a link.
    pub(crate) fn decrypt_chained<'p>(
        &self,
        chain: Carrier,
        packet: &'p mut [u8],
    ) -> Result<Plaintext<'p>, OpenError> {
        let Some(seal) = &self.0 else { return Ok(Plaintext { packet, was_encrypted: false }) };
        let Opened { packet, key } = seal.open_chained(chain, packet)?;
        Ok(Plaintext { packet, was_encrypted: key.is_some() })
    }

    /// Starts a new session for outgoing packets.
    pub(crate) fn renew_session(&self) {
        if let Some(Err(error)) = self.0.as_ref().map(|seal| seal.renew()) {
            log!(WARN, %error, "cannot renew the encryption session");
        }
    }
}

/// Returns true if `result` is no error. Counts an error, and logs errors ever more rarely.
fn check_encrypted(result: Result<(), SealError>, counters: &mut Counters) -> bool {
    let Err(error) = result else { return true };
    counters.seal_errors += 1;
    if counters.seal_errors.is_power_of_two() {
        log!(WARN, %error, "cannot encrypt packets");
    }
    false
}

/// Counts and logs the packets that cannot be decrypted.
pub(crate) struct KeyLog(LogLimit);

impl Default for KeyLog {
    fn default() -> Self {
        Self(LogLimit::new(LOG_PAUSE, MAX_LOGGED_KEYS))
    }
}

impl KeyLog {
    pub(crate) fn report_error(
        &mut self,
        error: &OpenError,
        from: SocketAddr,
        counters: &mut Counters,
        now: Instant,
    ) {
        let counter = match error {
            OpenError::Plain => &mut counters.refused_plain,
            OpenError::UnknownKey { .. } => &mut counters.refused_key,
            OpenError::Reflected => &mut counters.refused_own,
            OpenError::Replayed { .. } | OpenError::TooOld { .. } => &mut counters.refused_replayed,
            _ => &mut counters.refused_forged,
        };
        *counter += 1;
        if let OpenError::UnknownKey { id } = error
            && self.0.take_line(id, now)
        {
            log!(WARN, %from, "{error}");
        }
    }

    pub(crate) fn log_missing_keyring(&mut self, from: SocketAddr, now: Instant) {
        if self.0.take_line("no keyring", now) {
            log!(
                WARN,
                %from, setting = "seal",
                "packet rejected: it is encrypted, and this agent has no keyring"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keys_are_logged_at_limited_rate() {
        let (mut log, now) = (KeyLog::default().0, Instant::now());
        let key = |number: u32| format!("{number:08x}").parse::<KeyId>().unwrap();
        assert!(log.take_line(key(0), now) && !log.take_line(key(0), now));
        let named = (0..1_000).filter(|&number| log.take_line(key(number), now)).count();
        assert_eq!(named, MAX_LOGGED_KEYS - 1);
        assert!(
            log.take_line(key(0), now + LOG_PAUSE) && log.take_line("no keyring", now + LOG_PAUSE)
        );
    }
}
