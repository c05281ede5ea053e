//! The conformance tests find each broken rule. Messages by serde keep the limits of names,
//! metadata and filters.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use bytes::{BufMut, BytesMut};
use swim_core::{
    GossipMessage, Hop, Member, MemberId, MemberState, MemberUpdate, MessageRef, Notice, Said,
    Stamp, UserNotice, UserQuery,
};
use swim_wire::{Codec, DecodeError, Decoded, ExtensionFrame, ProtobufCodec, conformance};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    KeepsOldBytes,
    PadsEnvelope,
    LooksEncrypted,
    LosesNacks,
    ReturnsWrongLen,
    ReversesMessages,
    RefersToPrevious,
    PadsMessages,
    AcceptsInvalidMembers,
    ReportsNoCluster,
    KeepsMessagesAfterError,
    PanicsOnError,
    ReturnsWrongBorrowedLen,
    LosesFrames,
}

/// The protobuf codec with a fault.
struct Faulty {
    codec: ProtobufCodec,
    fault: Fault,
}

/// Stands for a message that equals the preceding one.
const SAME: [u8; 4] = [0x7a, 2, 0xaa, 0x55];

/// The bytes of a field that the protobuf codec skips.
fn padding() -> Vec<u8> {
    [&[0x7a, 100][..], &[0; 100]].concat()
}

impl Faulty {
    fn added(&self, message: &GossipMessage) -> usize {
        let is_padded =
            self.fault == Fault::PadsMessages && matches!(message, GossipMessage::Gossip { .. });
        if is_padded { 5 * padding().len() } else { 0 }
    }
}

impl Codec for Faulty {
    fn start(&self, packet: &mut BytesMut) {
        let mut envelope = BytesMut::new();
        self.codec.start(&mut envelope);
        if self.fault != Fault::KeepsOldBytes {
            packet.clear();
        }
        if self.fault == Fault::LooksEncrypted {
            packet.put_u8(0x0f);
        }
        packet.extend_from_slice(&envelope);
        if self.fault == Fault::PadsEnvelope {
            packet.extend_from_slice(&padding());
        }
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        let wrong = usize::from(self.fault == Fault::ReturnsWrongLen);
        self.codec.encoded_len(message) + self.added(message) + wrong
    }

    fn encoded_len_ref(&self, message: MessageRef<'_>) -> usize {
        let wrong = usize::from(self.fault == Fault::ReturnsWrongBorrowedLen);
        self.encoded_len(&message.to_message()) + wrong
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        let mut encoded = BytesMut::new();
        self.codec.append(message, &mut encoded);
        if self.fault == Fault::RefersToPrevious && packet.ends_with(&encoded) {
            encoded = SAME[..].into();
        }
        packet.extend_from_slice(&encoded);
        for _ in 0..self.added(message) / padding().len() {
            packet.extend_from_slice(&padding());
        }
    }

    fn frame_len(&self, frame: ExtensionFrame<'_>) -> Option<usize> {
        self.codec.frame_len(frame).filter(|_| self.fault == Fault::LosesFrames)
    }

    fn append_frame(&self, frame: ExtensionFrame<'_>, packet: &mut BytesMut) {
        self.codec.append_frame(frame, packet);
    }

    fn decode(
        &self,
        packet: &[u8],
        messages: &mut Vec<GossipMessage>,
    ) -> Result<Decoded, DecodeError> {
        let marked = packet.strip_prefix(&[0x0f]).unwrap_or(packet);
        let mut decoded = self.codec.decode(marked, messages);
        match (self.fault, &decoded) {
            (Fault::LosesNacks, _) => {
                messages.retain(|message| !matches!(message, GossipMessage::Nack { .. }));
            }
            (Fault::ReversesMessages, _) => messages.reverse(),
            (Fault::RefersToPrevious, Ok(_)) if packet.ends_with(&SAME) => {
                messages.extend(messages.last().cloned());
            }
            (Fault::ReportsNoCluster, Err(DecodeError::OtherCluster { .. })) => {
                decoded = Err(DecodeError::Invalid { reason: "other cluster".to_owned() });
            }
            (Fault::AcceptsInvalidMembers, Err(error))
                if !matches!(error, DecodeError::OtherCluster { .. }) =>
            {
                decoded = Ok(Decoded::default());
            }
            (Fault::KeepsMessagesAfterError, Err(DecodeError::Malformed { .. })) => {
                messages.push(GossipMessage::SyncRequest { from: "a".into() });
            }
            (Fault::PanicsOnError, Err(DecodeError::Malformed { .. })) => panic!("malformed"),
            _ => {}
        }
        decoded
    }
}

/// Returns the text of the panic that a faulty codec causes.
fn verdict(fault: Fault) -> String {
    let make = |cluster: &str| Faulty { codec: ProtobufCodec::new(cluster).unwrap(), fault };
    let result = catch_unwind(AssertUnwindSafe(|| conformance::run_all(make)));
    *result.expect_err("a failed test").downcast::<String>().expect("a formatted text")
}

#[test]
fn each_fault_is_found_by_its_rule() {
    for (fault, rule) in [
        (Fault::KeepsOldBytes, "start_clears_the_packet"),
        (Fault::PadsEnvelope, "envelope_is_short"),
        (Fault::LooksEncrypted, "packets_do_not_look_encrypted"),
        (Fault::LosesNacks, "every_kind_arrives_unchanged"),
        (Fault::ReturnsWrongLen, "append_adds_encoded_len_bytes"),
        (Fault::ReversesMessages, "messages_share_a_packet_in_order"),
        (Fault::RefersToPrevious, "messages_can_move_to_another_packet"),
        (Fault::PadsMessages, "gossip_fits_into_a_datagram"),
        (Fault::AcceptsInvalidMembers, "invalid_members_are_rejected"),
        (Fault::ReportsNoCluster, "packets_of_other_clusters_are_rejected"),
        (Fault::KeepsMessagesAfterError, "damaged_packets_are_rejected_or_decoded"),
        (Fault::PanicsOnError, "damaged_packets_are_rejected_or_decoded"),
        (Fault::ReturnsWrongBorrowedLen, "borrowed_messages_arrive_unchanged"),
        (Fault::LosesFrames, "frames_arrive_beside_messages"),
    ] {
        let text = verdict(fault);
        assert!(text.contains(rule), "{fault:?}: {text}");
    }
}

/// Serializes a message with postcard and deserializes it.
fn by_serde(message: &GossipMessage) -> Result<GossipMessage, String> {
    let mut bytes = Vec::new();
    postcard::to_extend(message, &mut bytes).unwrap();
    postcard::from_bytes(&bytes).map_err(|error| error.to_string())
}

#[test]
fn serde_rejects_names_of_wrong_length() {
    let ping = |len| GossipMessage::Ping { seq: 1, from: MemberId("n".repeat(len)) };
    assert_eq!(
        [0, 1, 255, 256].map(|len| by_serde(&ping(len)).is_ok()),
        [false, true, true, false]
    );
}

#[test]
fn serde_rejects_metadata_above_64_kib() {
    let update = |bytes| MemberUpdate {
        id: "n".into(),
        state: MemberState::Alive,
        incarnation: 1,
        address: None,
        metadata: Some([("k".to_owned(), "v".repeat(bytes))].into()),
    };
    let gossip = |bytes| GossipMessage::Gossip { updates: vec![update(bytes)] };
    let sync = |bytes| {
        let MemberUpdate { id, state, incarnation, metadata, .. } = update(bytes);
        let (address, metadata) = (([10, 0, 0, 1], 7946).into(), metadata.unwrap());
        let last_update = Instant::now();
        let member = Member { id, address, state, incarnation, metadata, last_update };
        GossipMessage::Sync { members: vec![member] }
    };
    for message in [gossip(65_000), sync(65_000)] {
        assert!(by_serde(&message).is_ok());
    }
    for message in [gossip(65_536), sync(65_536)] {
        assert!(by_serde(&message).is_err());
    }
}

#[test]
fn serde_rejects_queries_with_too_many_filters() {
    let query = |names, patterns| {
        let nodes = vec!["n".into(); names];
        let metadata = vec![(String::new(), String::new()); patterns];
        let query = UserQuery { origin: "n".into(), nodes, metadata, ..UserQuery::new("q") };
        let said = Said::Whole(UserNotice::Query(query.into()));
        let notice =
            Notice { stamp: Stamp::default(), after: [].into(), said, hop: Hop::default() };
        GossipMessage::Notices { notices: vec![notice] }
    };
    assert!(by_serde(&query(1_000, 24)).is_ok());
    assert!(by_serde(&query(1_000, 25)).is_err());
}
