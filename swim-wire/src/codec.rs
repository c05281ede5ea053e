//! Encodes and decodes packets: the envelope with version and cluster name, and the messages in it.

use bytes::BytesMut;
use swim_core::{GossipMessage, MessageRef};

use crate::error::{CodecError, DecodeError};
use crate::extension_frame::ExtensionFrame;
use crate::field::packet as field;
use crate::limits::{CLUSTER_BYTES, Limits};
use crate::message;
use crate::messages::Messages;
use crate::protobuf::reader::{Fields, text};
use crate::protobuf::writer::{nonempty_len, put_bytes, put_varint, varint_len};
use crate::tally::{Decoded, Tally};
use crate::version::{MAJOR, MINOR};

/// Converts messages to packets and back.
///
/// The methods with `_ref` in their names do the same with borrowed messages. Their defaults copy
/// the messages, so a codec works without them, and is faster with them.
///
/// The methods for frames serve extensions, such as keys and requests. A codec without them is
/// enough only for membership, events and queries.
///
/// The standard codec is [`ProtobufCodec`]. Implement this trait to use another wire format. The
/// module `conformance` has an example and tests of the rules below.
/// `cargo doc -p swim-wire --all-features` shows it.
///
/// # Packets
///
/// A packet is an envelope and then any number of messages. To write one, call `start` once and
/// `append` for each message. A datagram is one packet. Streams keep packets apart, so `decode`
/// always gets a whole one.
///
/// - The envelope has the cluster name, so that clusters that reach each other by mistake do not
///   merge. Put a version before it, to be able to change the format.
/// - The three lowest bits of the first byte must not all be set, because encrypted packets begin
///   so. A version from 0 to 6 is a good first byte.
/// - Each message shows where it ends, and does not depend on what precedes it. A node moves the
///   last message of a full packet to the next packet, byte by byte. So the envelope cannot have
///   the number of messages, and messages cannot be compressed together.
///
/// # Sizes
///
/// - The envelope takes at most 91 bytes. A cluster name has at most 64.
/// - An update in a `Gossip` may take 50 bytes beside its name, its IP address and its metadata. A
///   compact binary format needs 20, JSON more than 100.
///
/// The protocol fills datagrams of 1,232 bytes by the sizes of [`ProtobufCodec`]. If another codec
/// needs more, the node sends more datagrams. A `Gossip` that does not fit into one costs a TCP
/// connection. The limit of 50 bytes per update makes this rare.
pub trait Codec: Send + Sync + 'static {
    /// Clears `packet` and writes the envelope: version and cluster name.
    fn start(&self, packet: &mut BytesMut);

    /// Returns the number of bytes that [`append`](Self::append) would add, without an allocation.
    ///
    /// Nodes rely on the exact number to keep datagrams below their limit.
    fn encoded_len(&self, message: &GossipMessage) -> usize;

    /// Appends one message, and leaves the earlier bytes unchanged.
    ///
    /// The message is not checked. [`ProtobufCodec`] rejects the packet if the message exceeds its
    /// limits or is invalid, such as a name above 255 bytes or a digest of three buckets.
    fn append(&self, message: &GossipMessage, packet: &mut BytesMut);

    /// Decodes a packet into `messages`, which is cleared first.
    ///
    /// The packet can come from anybody. Decoding must not panic, and must not allocate memory for
    /// a length that the packet only claims. Serde's collections allocate at most 1 MiB in advance.
    ///
    /// Limit the packet and the number of its messages, and return [`DecodeError::AboveLimit`]
    /// above that. One packet has the list of all members. Reject names that do not have 1 to 255
    /// bytes, and more than 64 KiB of metadata for one member. The protocol ignores other invalid
    /// values.
    ///
    /// The `last_update` of members in a `Sync` is the current time, because peers do not send
    /// theirs. The [`Hop`](swim_core::Hop) of an event may arrive as its default. All other fields
    /// arrive as they were sent.
    ///
    /// [`Decoded`] reports what was skipped in packets of newer versions. Return its default if
    /// your format skips nothing.
    ///
    /// # Errors
    /// The reason why the packet is rejected. `messages` is then empty. A packet of another cluster
    /// must fail with [`DecodeError::OtherCluster`], because nodes report this error as the reason
    /// of a failed join.
    fn decode(
        &self,
        packet: &[u8],
        messages: &mut Vec<GossipMessage>,
    ) -> Result<Decoded, DecodeError>;

    /// Like [`encoded_len`](Self::encoded_len), for a borrowed message.
    fn encoded_len_ref(&self, message: MessageRef<'_>) -> usize {
        self.encoded_len(&message.to_message())
    }

    /// Like [`append`](Self::append), for a borrowed message.
    fn append_ref(&self, message: MessageRef<'_>, packet: &mut BytesMut) {
        self.append(&message.to_message(), packet);
    }

    /// Like [`decode`](Self::decode), but leaves the content of the messages in the packet. A codec
    /// that copies it puts the messages into `copies`, and borrows them from there.
    ///
    /// # Errors
    /// Those of [`decode`](Self::decode).
    fn decode_ref<'p>(
        &self,
        packet: &'p [u8],
        copies: &'p mut Vec<GossipMessage>,
        messages: &mut Messages<'p>,
    ) -> Result<Decoded, DecodeError> {
        messages.clear();
        let decoded = self.decode(packet, copies)?;
        copies.iter().for_each(|message| messages.push(message.into()));
        Ok(decoded)
    }

    /// Returns the number of bytes that [`append_frame`](Self::append_frame) would add. The default
    /// is `None`: the format has no frames, and a node with extensions does not start.
    ///
    /// A payload may add its own bytes and [`ExtensionFrame::MAX_GROWTH`] to an empty frame.
    fn frame_len(&self, _frame: ExtensionFrame<'_>) -> Option<usize> {
        None
    }

    /// Appends the frame of an extension after the messages of a packet, if it has any.
    /// [`decode`](Self::decode) must skip frames.
    fn append_frame(&self, _frame: ExtensionFrame<'_>, _packet: &mut BytesMut) {}

    /// Calls `each` with the frames of a packet that [`decode`](Self::decode) has accepted, in
    /// their order. Malformed frames are skipped.
    fn decode_frames(&self, _packet: &[u8], _each: &mut dyn FnMut(ExtensionFrame<'_>)) {}
}

/// The wire format of `proto/swim/v1/swim.proto`.
#[derive(Debug, Clone)]
pub struct ProtobufCodec {
    cluster: String,
    limits: Limits,
    /// The bytes before the first message of a packet.
    envelope: Vec<u8>,
}

impl ProtobufCodec {
    /// Creates a codec for the members of `cluster`, with default [`Limits`].
    ///
    /// The cluster name separates clusters that reach each other by mistake. It is not a secret.
    ///
    /// # Errors
    /// [`CodecError::ClusterName`] unless the name has 1 to 64 bytes.
    pub fn new(cluster: impl Into<String>) -> Result<Self, CodecError> {
        Self::with_limits(cluster, Limits::default())
    }

    /// As [`new`](Self::new), with other limits on decoded packets.
    ///
    /// # Errors
    /// [`CodecError::ClusterName`], and [`CodecError::Limit`] for a limit above its maximum.
    pub fn with_limits(cluster: impl Into<String>, limits: Limits) -> Result<Self, CodecError> {
        let cluster = cluster.into();
        if cluster.is_empty() || cluster.len() > CLUSTER_BYTES {
            return Err(CodecError::ClusterName { len: cluster.len(), max: CLUSTER_BYTES });
        }
        limits.check()?;
        let envelope = encode_envelope(&cluster);
        Ok(Self { cluster, limits, envelope })
    }

    /// Returns the cluster name.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Returns the limits on decoded packets.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Checks version and cluster name. Packets of other clusters are rejected here, before any
    /// message is decoded. Returns the fields with the messages.
    fn decode_envelope<'p>(
        &self,
        packet: &'p [u8],
        tally: &mut Tally<'_>,
    ) -> Result<Fields<'p>, DecodeError> {
        if let Some(rest) = packet.strip_prefix(&self.envelope[..]) {
            tally.decoded.minor = MINOR;
            return Ok(Fields::of("packet", rest));
        }
        // The sender has another version or uses another encoder.
        let (mut major, mut cluster) = (0, None);
        for field in Fields::of("packet", packet) {
            let field = field?;
            match field.number {
                // Checked immediately: the fields that follow may differ in another layout.
                field::MAJOR => major = check_major(field.uint32("major")?)?,
                field::CLUSTER => cluster = Some(field.bytes("cluster")?),
                _ => {}
            }
        }
        check_major(major)?;
        self.check_cluster(cluster.unwrap_or_default())?;
        Ok(Fields::of("packet", packet))
    }

    fn check_cluster(&self, found: &[u8]) -> Result<(), DecodeError> {
        if found == self.cluster.as_bytes() {
            return Ok(());
        }
        let (field, len) = ("cluster", found.len());
        if len > CLUSTER_BYTES {
            return Err(DecodeError::NameTooLong { field, len, max: CLUSTER_BYTES });
        }
        let found = text(field, found)?.to_owned();
        Err(DecodeError::OtherCluster { found, expected: self.cluster.clone() })
    }

    fn decode_messages<'p>(
        &self,
        packet: &'p [u8],
        messages: &mut Messages<'p>,
    ) -> Result<Decoded, DecodeError> {
        let (len, max) = (packet.len(), self.limits.packet_bytes);
        if len > max {
            return Err(DecodeError::PacketTooLong { len, max });
        }
        let mut tally = Tally::new(&self.limits);
        for field in self.decode_envelope(packet, &mut tally)? {
            let field = field?;
            match field.number {
                field::MESSAGES => {
                    tally.take_message()?;
                    message::decode(field.bytes("messages")?, &mut tally, messages)?;
                }
                field::MAJOR => _ = check_major(field.uint32("major")?)?,
                field::MINOR => tally.decoded.minor = field.uint32("minor")?,
                field::CLUSTER => self.check_cluster(field.bytes("cluster")?)?,
                field::FRAMES => {}
                _ => tally.decoded.skipped_fields += 1,
            }
        }
        Ok(tally.decoded)
    }
}

impl Codec for ProtobufCodec {
    #[inline]
    fn start(&self, packet: &mut BytesMut) {
        packet.clear();
        packet.extend_from_slice(&self.envelope);
    }

    fn encoded_len(&self, message: &GossipMessage) -> usize {
        self.encoded_len_ref(message.into())
    }

    fn append(&self, message: &GossipMessage, packet: &mut BytesMut) {
        self.append_ref(message.into(), packet);
    }

    fn decode(
        &self,
        packet: &[u8],
        messages: &mut Vec<GossipMessage>,
    ) -> Result<Decoded, DecodeError> {
        messages.clear();
        let mut borrowed = Messages::default();
        let decoded = self.decode_messages(packet, &mut borrowed)?;
        messages.extend(borrowed.into_messages());
        Ok(decoded)
    }

    fn encoded_len_ref(&self, message: MessageRef<'_>) -> usize {
        message::len(&message)
    }

    fn append_ref(&self, message: MessageRef<'_>, packet: &mut BytesMut) {
        message::append(&message, packet);
    }

    fn decode_ref<'p>(
        &self,
        packet: &'p [u8],
        _copies: &'p mut Vec<GossipMessage>,
        messages: &mut Messages<'p>,
    ) -> Result<Decoded, DecodeError> {
        messages.clear();
        self.decode_messages(packet, messages).inspect_err(|_| messages.clear())
    }

    fn frame_len(&self, frame: ExtensionFrame<'_>) -> Option<usize> {
        Some(frame.len())
    }

    fn append_frame(&self, frame: ExtensionFrame<'_>, packet: &mut BytesMut) {
        frame.append(packet);
    }

    fn decode_frames(&self, packet: &[u8], each: &mut dyn FnMut(ExtensionFrame<'_>)) {
        let fields = packet.strip_prefix(&self.envelope[..]).unwrap_or(packet);
        ExtensionFrame::all_in(fields).for_each(each);
    }
}

/// Returns the bytes before the first message of a packet.
fn encode_envelope(cluster: &str) -> Vec<u8> {
    let (major, minor) = (u64::from(MAJOR), u64::from(MINOR));
    let len = varint_len(field::MAJOR, major)
        + varint_len(field::MINOR, minor)
        + nonempty_len(field::CLUSTER, cluster.len());
    let mut envelope = vec![0; len];
    let packet = &mut &mut envelope[..];
    put_varint(field::MAJOR, major, packet);
    put_varint(field::MINOR, minor, packet);
    put_bytes(field::CLUSTER, cluster.as_bytes(), packet);
    envelope
}

fn check_major(found: u32) -> Result<u32, DecodeError> {
    if found == MAJOR { Ok(found) } else { Err(DecodeError::OtherMajor { found }) }
}
