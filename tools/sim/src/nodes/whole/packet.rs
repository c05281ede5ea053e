//! The packets between whole nodes.

use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_node::{BytesMut, LinkId, StreamId};

use crate::node::{Io, Sent, Via};

/// Encoded packet. An answer without bytes closes its stream.
#[derive(Debug, Clone, Default)]
pub struct WirePacket {
    /// Bytes on the wire.
    pub bytes: BytesMut,
    pub(super) carrier: Carrier,
}

/// The connection that a packet belongs to.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Carrier {
    #[default]
    Datagram,
    Stream(StreamTag),
    /// A link, and the position of the packet in its direction.
    Link(LinkTag, u32),
    /// The answer of a process that does not know the link.
    Reset(LinkTag),
}

/// Identifies a stream in its request and its answer. A restarted node uses the same IDs again.
#[derive(Debug, Clone, Copy)]
pub(super) struct StreamTag {
    pub(super) boot: u32,
    pub(super) id: StreamId,
}

/// Identifies a link at both ends, by the process that has opened it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LinkTag {
    pub(super) opener: MemberIdx,
    pub(super) boot: u32,
    pub(super) id: LinkId,
}

pub(super) fn send(io: &mut Io<WirePacket>, to: MemberIdx, via: Via, packet: WirePacket) {
    let bytes = packet.bytes.len() as u32;
    io.sent.push(Sent { to, via, bytes, after: Duration::ZERO, packet });
}

/// Sends bytes on a connection that is open.
pub(super) fn write(io: &mut Io<WirePacket>, to: MemberIdx, carrier: Carrier, bytes: BytesMut) {
    send(io, to, Via::Answer, WirePacket { bytes, carrier });
}
