//! Replaces `enabled.rs` without the feature `seal`: all packets are plaintext.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use swim_core::Decline;

use crate::diagnostics::counters::Meter;
use crate::diagnostics::info::SessionCounts;
use crate::driver::Driver;
use crate::keys::Keyholder;
use crate::queries::open_query::Incoming;

/// Without decryption there are no errors.
pub(crate) type OpenError = Infallible;

/// Never called, because there are no errors.
pub(crate) fn is_own_packet(error: &OpenError) -> bool {
    match *error {}
}

/// Kind of transport that a packet uses.
#[derive(Clone, Copy)]
pub(crate) enum Carrier {
    Datagram,
    Stream,
}

impl Carrier {
    /// Returns the carrier of an answer.
    pub(crate) fn answer_to(_: &[u8]) -> Self {
        Self::Stream
    }
}

/// Leaves all packets as they are.
pub(crate) struct Encryption;

impl Encryption {
    pub(crate) fn new(_: Option<&Arc<Keyholder>>, _: Arc<Meter>) -> Self {
        Self
    }

    pub(crate) fn has_keyring(&self) -> bool {
        false
    }

    pub(crate) fn overhead(&self) -> usize {
        0
    }

    pub(crate) fn sessions(&self) -> SessionCounts {
        SessionCounts::default()
    }

    pub(crate) fn encrypt(&self, _: Carrier, _: &mut BytesMut) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn decrypt<'p>(
        &self,
        _: Carrier,
        _: SocketAddr,
        packet: &'p mut [u8],
    ) -> Result<(&'p [u8], bool), OpenError> {
        Ok((packet, false))
    }

    pub(crate) fn renew_session(&self, _: Duration) {}

    pub(crate) fn report_encrypted(&self, _: SocketAddr, _: &[u8]) -> bool {
        false
    }
}

impl Driver {
    /// Declines a query about keys, because there are none.
    pub(crate) fn handle_key_query(&mut self, incoming: Incoming) {
        self.decline(incoming.id, &incoming.query, Decline::NoHandler);
    }
}
