//! Replaces `enabled.rs` without the feature `seal`: all packets are plaintext.

use std::net::SocketAddr;
use std::time::Instant;

use bytes::BytesMut;

use super::{Mismatch, Plaintext};
use crate::api::diagnostics::counters::Counters;
use crate::api::diagnostics::status::SessionCounts;

/// Without decryption there are no errors.
pub(crate) type OpenError = std::convert::Infallible;

pub(crate) fn is_own_packet(error: &OpenError) -> bool {
    match *error {}
}

pub(crate) fn mismatch(error: &OpenError) -> Option<Mismatch> {
    match *error {}
}

pub(crate) fn is_encrypted(_: &[u8]) -> bool {
    false
}

/// Kind of transport that a packet uses.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Carrier {
    Datagram,
    Stream,
}

impl Carrier {
    pub(crate) fn answer_to(_: &[u8]) -> Self {
        Self::Stream
    }
}

/// Leaves all packets as they are.
pub(crate) struct Encryption;

impl Encryption {
    pub(crate) fn has_keyring(&self) -> bool {
        false
    }

    pub(crate) fn key_id(&self) -> Option<u32> {
        None
    }

    pub(crate) fn has_key(&self, _: u32) -> bool {
        false
    }

    pub(crate) fn overhead(&self) -> usize {
        0
    }

    pub(crate) fn sessions(&self) -> SessionCounts {
        SessionCounts::default()
    }

    pub(crate) fn encrypt(&self, _: Carrier, _: &mut BytesMut, _: &mut Counters) -> bool {
        true
    }

    pub(crate) fn decrypt<'p>(
        &self,
        _: Carrier,
        packet: &'p mut [u8],
    ) -> Result<Plaintext<'p>, OpenError> {
        Ok(Plaintext { packet, was_encrypted: false })
    }

    pub(crate) fn encrypt_chained(&self, _: Carrier, _: &mut BytesMut, _: &mut Counters) -> bool {
        true
    }

    pub(crate) fn decrypt_chained<'p>(
        &self,
        chain: Carrier,
        packet: &'p mut [u8],
    ) -> Result<Plaintext<'p>, OpenError> {
        self.decrypt(chain, packet)
    }

    pub(crate) fn renew_session(&self) {}
}

#[derive(Default)]
pub(crate) struct KeyLog;

impl KeyLog {
    pub(crate) fn report_error(
        &mut self,
        _: &OpenError,
        _: SocketAddr,
        _: &mut Counters,
        _: Instant,
    ) {
    }

    pub(crate) fn log_missing_keyring(&mut self, _: SocketAddr, _: Instant) {}
}
