//! Decrypts and decodes incoming packets, and encrypts outgoing ones.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::BytesMut;
use swim_core::{GossipMessage, Notice, Said, UserNotice};
use swim_wire::{Codec, DecodeError, Messages};

use crate::access::Allowed;
use crate::diagnostics::counters::Meter;
use crate::diagnostics::info::SessionCounts;
pub(crate) use crate::driver::encryption::Carrier;
use crate::driver::encryption::{Encryption, OpenError};
use crate::driver::ingress::peer_log::PeerLog;
use crate::keys::Keyholder;
use crate::queries::Query;

/// Why a packet was rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PacketError {
    #[error(transparent)]
    Decrypt(#[from] OpenError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl PacketError {
    /// Returns true if the sender belongs to another cluster, or does not encrypt as this node
    /// requires. Unknown keys are logged where packets are decrypted.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            #[cfg(feature = "seal")]
            Self::Decrypt(error) => matches!(error, OpenError::Plain),
            #[cfg(not(feature = "seal"))]
            Self::Decrypt(never) => match *never {},
            Self::Decode(error) => {
                matches!(error, DecodeError::OtherCluster { .. } | DecodeError::OtherMajor { .. })
            }
        }
    }
}

/// A packet after decryption.
pub(crate) struct Plaintext<'p> {
    packet: &'p [u8],
    /// Whether the packet was encrypted.
    was_encrypted: bool,
}

/// Converts messages to packets and back. Shared by the driver and the tasks of streams.
pub(crate) struct Wire {
    codec: Box<dyn Codec>,
    encryption: Encryption,
    allowed: Allowed,
    meter: Arc<Meter>,
    /// Hosts whose QUIC packets were logged.
    quic_hosts: Mutex<PeerLog>,
}

impl Wire {
    pub(crate) fn new(
        codec: Box<dyn Codec>,
        keys: Option<&Arc<Keyholder>>,
        allowed: Allowed,
        meter: Arc<Meter>,
    ) -> Self {
        let encryption = Encryption::new(keys, Arc::clone(&meter));
        Self { codec, encryption, allowed, meter, quic_hosts: Mutex::default() }
    }

    /// Returns true if the allowed networks contain `from`. If not, the packet is counted as
    /// rejected.
    pub(crate) fn check_source(&self, from: &SocketAddr) -> bool {
        let is_allowed = self.allowed.has(from);
        if !is_allowed {
            self.meter.refused_address.one();
        }
        is_allowed
    }

    /// Describes an address outside of the allowed networks.
    pub(crate) fn outside(&self) -> String {
        self.allowed.outside()
    }

    /// Returns true if the allowed networks contain `to`. If not, the packet is counted as not
    /// sent.
    pub(crate) fn check_destination(&self, to: &SocketAddr) -> bool {
        let is_allowed = self.allowed.has(to);
        if !is_allowed {
            self.meter.sends_refused.one();
        }
        is_allowed
    }

    /// Returns the codec, which writes plaintext packets.
    pub(crate) fn codec(&self) -> &dyn Codec {
        &*self.codec
    }

    /// Bytes that encryption adds to a packet.
    pub(crate) fn overhead(&self) -> usize {
        self.encryption.overhead()
    }

    /// Number of known sessions of other members.
    pub(crate) fn sessions(&self) -> SessionCounts {
        self.encryption.sessions()
    }

    /// Encrypts a complete packet in place, if this node has keys.
    pub(crate) fn encrypt(&self, carrier: Carrier, packet: &mut BytesMut) -> io::Result<()> {
        self.encryption.encrypt(carrier, packet)
    }

    /// Starts a new session for outgoing packets, unless the current one is younger than
    /// `min_lifetime`.
    pub(crate) fn renew_session(&self, min_lifetime: Duration) {
        self.encryption.renew_session(min_lifetime);
    }

    /// Decrypts a packet and returns its messages. Combines [`decrypt`](Self::decrypt) and
    /// [`decode`](Self::decode).
    pub(crate) fn read(
        &self,
        carrier: Carrier,
        from: SocketAddr,
        packet: &mut [u8],
    ) -> Result<Vec<GossipMessage>, PacketError> {
        let plaintext = self.decrypt(carrier, from, packet)?;
        let (mut copies, mut messages) = (Vec::new(), Messages::default());
        self.decode(from, plaintext, &mut copies, &mut messages)?;
        Ok(messages.into_messages())
    }

    /// Decrypts a packet in place, if this node has keys. An error is counted by its reason.
    pub(crate) fn decrypt<'p>(
        &self,
        carrier: Carrier,
        from: SocketAddr,
        packet: &'p mut [u8],
    ) -> Result<Plaintext<'p>, PacketError> {
        let begins_quic = begins_quic(packet);
        let decrypted = self.encryption.decrypt(carrier, from, packet);
        let (packet, was_encrypted) = decrypted.inspect_err(|_| {
            if begins_quic {
                self.log_quic(from);
            }
        })?;
        Ok(Plaintext { packet, was_encrypted })
    }

    /// Replaces the contents of `messages` by the messages of a packet. `copies` is for codecs that
    /// copy them. If this node has keys, but the packet was not encrypted, queries about keys are
    /// removed.
    ///
    /// Returns an error if the codec rejects the packet. `messages` is then empty, and the error is
    /// counted by its reason.
    pub(crate) fn decode<'p>(
        &self,
        from: SocketAddr,
        Plaintext { packet, was_encrypted }: Plaintext<'p>,
        copies: &'p mut Vec<GossipMessage>,
        messages: &mut Messages<'p>,
    ) -> Result<(), PacketError> {
        let skipped = match self.codec.decode_ref(packet, copies, messages) {
            Ok(skipped) => skipped,
            Err(error) => {
                if begins_quic(packet) {
                    self.log_quic(from);
                    self.meter.refused(&error);
                } else if !self.encryption.report_encrypted(from, packet) {
                    // Without a keyring, an encrypted packet looks malformed. It has its own
                    // counter.
                    self.meter.refused(&error);
                }
                return Err(error.into());
            }
        };
        self.meter.decoded(&skipped);
        if self.encryption.has_keyring() && !was_encrypted {
            self.meter.unsealed_received.one();
            messages.retain_notices(|notice| {
                let is_key_query = is_key_query(notice);
                self.meter.key_queries_dropped.add(usize::from(is_key_query));
                !is_key_query
            });
        }
        Ok(())
    }

    fn log_quic(&self, from: SocketAddr) {
        let mut logged = self.quic_hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.take_line(from.ip()) {
            tracing::warn!(%from, "packet rejected: it is QUIC, and this agent uses UDP and TCP");
        }
    }
}

/// Returns true for the first packet of a QUIC connection (RFC 9000, section 17.2).
fn begins_quic(packet: &[u8]) -> bool {
    matches!(packet, [0xC0..=0xFF, 0, 0, 0, 1, ..])
}

/// Returns true for a query about keys. Without encryption, anybody could have sent it.
fn is_key_query(notice: &Notice<UserNotice>) -> bool {
    let Said::Whole(UserNotice::Query(query)) = &notice.said else { return false };
    query.name == Query::KEYS
}
