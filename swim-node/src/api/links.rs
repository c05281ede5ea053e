//! The contract about links between a node and the code that moves its bytes.

use std::net::SocketAddr;

/// Identifies the connection of a [link](crate::Config::links).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId {
    pub(crate) is_inbound: bool,
    pub(crate) number: u64,
}

/// A step for a link; from [`NodeCore::poll_link`](crate::NodeCore::poll_link). Write each packet
/// after its [header](swim_wire::encode_frame_header).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkAction {
    /// Open a stream to this address, write the packet, and leave the stream open. Pass each byte
    /// that comes back to [`handle_link_ack`](crate::NodeCore::handle_link_ack), and report the end
    /// to [`handle_link_end`](crate::NodeCore::handle_link_end).
    Open(LinkId, SocketAddr),
    /// Write the packet after the earlier ones. The node limits the bytes that wait, and has the
    /// timeouts.
    Write(LinkId),
    /// Close the stream, without a further call. There is no packet.
    Close(LinkId),
}
