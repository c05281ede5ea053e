//! Counters of received, sent and rejected traffic.

use swim_wire::{DecodeError, Decoded};

macro_rules! counters {
    ($($(#[doc = $help:literal])* $name:ident,)*) => {
        /// Counters of one node since it started. They only grow.
        ///
        /// Bytes are those of packets, without the headers of UDP, TCP and IP.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Counters {
            $($(#[doc = $help])* pub $name: u64,)*
        }

        impl Counters {
            /// Returns all counters in the order of the fields, with name, value and help text.
            /// Exporters should use `Info::metrics` of `swim-cluster`, which has the current names.
            pub fn entries(&self) -> impl Iterator<Item = (&'static str, u64, &'static str)> + use<> {
                [$((stringify!($name), self.$name, concat!($($help),*).trim_ascii_start()),)*].into_iter()
            }
        }
    };
}

counters! {
    /// Datagrams handed to the transport.
    datagrams_sent,
    /// Bytes in datagrams handed to the transport.
    datagram_bytes_sent,
    /// Datagrams received, rejected ones included.
    datagrams_received,
    /// Bytes in datagrams received, rejected ones included.
    datagram_bytes_received,
    /// Streams opened to other members.
    streams_opened,
    /// Streams accepted.
    streams_accepted,
    /// Bytes written to streams.
    stream_bytes_sent,
    /// Bytes read from streams.
    stream_bytes_received,
    /// Streams that failed: refused, too slow, or closed without the expected answer.
    streams_failed,
    /// Failed streams to addresses without a live member, such as seeds that no longer exist.
    streams_failed_no_member,
    /// Messages for streams that were dropped because too many streams were open.
    streams_withheld,
    /// Packets of other clusters, rejected.
    refused_cluster,
    /// Packets of another major version, rejected.
    refused_version,
    /// Packets above a limit of the codec, rejected.
    refused_limit,
    /// Malformed packets, rejected.
    refused_malformed,
    /// Datagrams and streams from addresses outside the allowed networks, rejected.
    refused_address,
    /// Packets to addresses outside the allowed networks, not sent.
    sends_refused,
    /// Updates about members at addresses outside the allowed networks, rejected.
    updates_refused_address,
    /// Updates about unknown members, rejected because the member table was full.
    updates_refused_full,
    /// Updates about members, rejected by the embedding program.
    updates_refused_veto,
    /// Requests for the whole member list that were not answered, because this node rejects their
    /// sender as a member.
    joins_refused,
    /// Comparisons of member lists that were skipped, because earlier ones showed that the lists
    /// differ only in members that this node rejects.
    comparisons_withheld,
    /// Plaintext packets, rejected because this node requires encryption.
    refused_plain,
    /// Packets encrypted with a key that is not in the keyring, rejected.
    refused_key,
    /// Packets that failed authentication, rejected: forged, damaged, truncated, of another cluster
    /// with this key, or of another version.
    refused_forged,
    /// Encrypted packets that were replayed or too old to check, rejected.
    refused_replayed,
    /// Packets that this node encrypted itself and received again, rejected.
    refused_own,
    /// Encrypted packets, rejected because this node has no keyring.
    refused_sealed,
    /// Plaintext packets that were accepted, because this node does not require encryption yet.
    unsealed_received,
    /// Queries of `swim keys` that arrived in plaintext, dropped.
    key_queries_dropped,
    /// Packets that could not be encrypted, not sent.
    seal_errors,
    /// Messages of unknown kinds from newer versions, skipped.
    skipped_messages,
    /// Unknown fields from newer versions, skipped.
    skipped_fields,
    /// Requests by datagram for the whole member list or for user events, dropped because the
    /// source address can be forged. The request of a new member that joins by datagram does not
    /// count.
    sync_requests_dropped,
    /// Member lists or hashes of recent events that an unknown peer sent by datagram. They are
    /// dropped, because a real answer to a join comes by stream.
    views_dropped,
    /// Requests that need a scan of the whole member table, dropped because one packet had too many
    /// of them, or because they came from unknown peers.
    requests_dropped,
    /// Datagrams from unknown peers, dropped unread by the rate limit for one source or for all of
    /// them.
    unknown_peer_datagrams_dropped,
    /// Datagrams from members, dropped by the rate limit.
    member_datagrams_dropped,
    /// Inbound streams closed without an answer, because their source opened too many or too many
    /// were waiting.
    streams_dropped,
    /// Messages to unvalidated addresses, dropped to prevent amplification.
    answers_withheld,
    /// Gossip datagrams that were skipped, because the transport would not open a new connection
    /// for them.
    gossip_withheld,
    /// Pings that validate the address of a new or moved member.
    address_validations,
    /// Updates rejected because no member of that name answered at the new address.
    updates_refused_unvalidated,
    /// Updates dropped before the member's address was validated: too many arrived, or their
    /// datagram was too short for the amplification limit to allow a ping.
    updates_dropped_unvalidated,
    /// Requests by non-members to ping a member, rejected.
    relays_refused,
    /// Messages rejected because their sender used a member name for which the transport has not
    /// authenticated it.
    names_refused,
    /// User events, queries, answers and leaves that members passed on, rejected because they had
    /// no valid signature of their origin.
    signatures_refused,
    /// Late wakeups, because the process was paused or had no CPU time.
    late_wakeups,
    /// Errors of the transport.
    transport_errors,
    /// Calls that failed because the process was short of descriptors, threads, ports or memory.
    shortages,
    /// Failed writes to the data directory.
    state_errors,
    /// Queries with a regular expression or from `swim keys`, dropped because too many arrived at
    /// once.
    queries_dropped,
    /// Acks and answers to this node's queries, dropped because the program did not read them.
    replies_dropped,
    /// Log lines about members, dropped because too many events came at once.
    log_lines_dropped,
    /// Changes of members that were not stored, because the disk was too slow.
    state_dropped,
    /// Frames of extensions that were sent.
    frames_sent,
    /// Frames of extensions that were received and accepted.
    frames_received,
    /// Frames of extensions that were rejected: above a limit, from unknown peers, or for an
    /// extension that does not run.
    frames_dropped,
    /// Extensions that were stopped because they panicked.
    extension_panics,
}

impl Counters {
    /// Counts a rejected packet by its reason.
    pub(crate) fn count_refused(&mut self, error: &DecodeError) {
        let counter = match error {
            DecodeError::OtherCluster { .. } => &mut self.refused_cluster,
            DecodeError::OtherMajor { .. } => &mut self.refused_version,
            DecodeError::AboveLimit { .. }
            | DecodeError::PacketTooLong { .. }
            | DecodeError::NameTooLong { .. }
            | DecodeError::MetadataTooLong { .. }
            | DecodeError::TooManyMessages { .. }
            | DecodeError::TooManyUpdates { .. }
            | DecodeError::TooManyAccusations { .. }
            | DecodeError::TooManyDigestEntries { .. }
            | DecodeError::TooManyNotices { .. }
            | DecodeError::TooManyFilters { .. }
            | DecodeError::TooManyStamps { .. } => &mut self.refused_limit,
            _ => &mut self.refused_malformed,
        };
        *counter += 1;
    }

    /// Counts the unknown parts of a packet.
    pub(crate) fn count_skipped(&mut self, decoded: &Decoded) {
        self.skipped_messages += u64::from(decoded.skipped_kinds);
        self.skipped_fields += u64::from(decoded.skipped_fields);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_other_codecs_are_counted_by_reason() {
        let mut counters = Counters::default();
        counters.count_refused(&DecodeError::AboveLimit { reason: "long".to_owned() });
        for _ in 0..2 {
            counters.count_refused(&DecodeError::Invalid { reason: "odd".to_owned() });
        }
        assert_eq!((counters.refused_limit, counters.refused_malformed), (1, 2));
    }
}
