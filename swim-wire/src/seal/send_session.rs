//! The session in which this process encrypts: its ID, its keys and the next sequence numbers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::BytesMut;

use super::carrier::{Carrier, Series};
use super::error::SealError;
use super::header::{Aad, HEADER_LEN, Header, OVERHEAD, Origin, SessionId};
use super::key::Key;
use super::key_id::KeyId;
use super::secret_memory::{KeptCipher, then_clear_stack};

/// Maximum number of packets per session and carrier. At 1,000 packets a second, a session lasts
/// three days. If all packets had 16 MiB, one key would encrypt 2^48 AES blocks. An attacker could
/// then distinguish the ciphertext from random bytes with a probability of 2^-33.
const PACKETS: u64 = 1 << 28;
/// The first sequence number of chained packets. A chain names a packet by its header, so none of
/// them may have the header of a packet that starts a chain.
const FIRST_CHAINED: u32 = 1 << 31;

/// A session that encrypts. Threads can share it.
pub(super) struct SendSession {
    key: KeyId,
    session: SessionId,
    datagrams: Lane,
    streams: Lane,
    chains: Lane,
}

/// Key and sequence numbers of one carrier. Streams are slower than datagrams. If both shared their
/// sequence numbers, packets of streams would arrive behind the replay window.
struct Lane {
    cipher: KeptCipher,
    /// The next sequence number. It keeps growing above [`PACKETS`], but such numbers are never
    /// used.
    next: AtomicU64,
}

impl SendSession {
    pub(super) fn new(key: &Key, origin: Origin, number: u16) -> Arc<Self> {
        let session = SessionId::new(origin, number);
        let lane = |series| Lane {
            cipher: then_clear_stack(|| KeptCipher::new(key.cipher(session, series))),
            next: AtomicU64::new(0),
        };
        let [datagrams, streams, chains] =
            [Series::Datagrams, Series::Streams, Series::Chains].map(lane);
        Arc::new(Self { key: key.id(), session, datagrams, streams, chains })
    }

    pub(super) fn key(&self) -> KeyId {
        self.key
    }

    fn lane(&self, series: Series) -> &Lane {
        match series {
            Series::Datagrams => &self.datagrams,
            Series::Streams => &self.streams,
            Series::Chains => &self.chains,
        }
    }

    /// Returns a new sequence number, or `None` when the session is used up.
    pub(super) fn count(&self, series: Series) -> Option<u32> {
        let counter = self.lane(series).next.fetch_add(1, Relaxed);
        // The cast is lossless: the number is below 2^28.
        let first = if series == Series::Chains { FIRST_CHAINED } else { 0 };
        (counter < PACKETS).then(|| first + counter as u32)
    }

    /// Encrypts in place. The content moves to make room for the header, which costs a twentieth of
    /// the encryption.
    pub(super) fn seal(
        &self,
        series: Series,
        carrier: Carrier,
        counter: u32,
        cluster: &str,
        packet: &mut BytesMut,
    ) -> Result<(), SealError> {
        let len = packet.len();
        if len > u32::MAX as usize - OVERHEAD {
            return Err(SealError::TooLong { len });
        }
        let header = Header { key: self.key, session: self.session, counter }.to_bytes();
        packet.resize(len + OVERHEAD, 0);
        packet.copy_within(..len, HEADER_LEN);
        packet[..HEADER_LEN].copy_from_slice(&header);
        let (text, tag) = packet[HEADER_LEN..].split_at_mut(len);
        let aad = Aad::new(&header, carrier.question(), cluster);
        tag.copy_from_slice(&self.lane(series).cipher.get().seal(counter, aad.bytes(), text));
        Ok(())
    }

    /// Skips to the last packet of the session.
    #[cfg(test)]
    pub(super) fn wear_out(&self, carrier: Carrier) {
        self.lane(carrier.series()).next.store(PACKETS - 1, Relaxed);
    }
}
