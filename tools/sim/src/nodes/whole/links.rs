//! The links of a whole node: connections that stay open, and deliver their packets in order.

use std::collections::BTreeMap;
use std::time::Instant;

use swim_core::engine::MemberIdx;
use swim_node::{BytesMut, LinkAction, LinkId, NodeCore, StreamFailure};

use super::packet::{Carrier, LinkTag, WirePacket, send, write};
use crate::node::{Io, Via};
use crate::nodes::identity::member_at;

/// Acknowledges one packet.
const ACK: &[u8] = &[1];

/// One end of a link.
#[derive(Debug)]
struct End {
    peer: MemberIdx,
    /// The ID by which this node's core knows the link.
    id: LinkId,
    /// Packets that wait for the peer to accept the link; `None` after that.
    unsent: Option<Vec<BytesMut>>,
    sent: u32,
    received: u32,
    /// Packets that have overtaken an earlier one, by position.
    early: BTreeMap<u32, BytesMut>,
}

impl End {
    fn new(peer: MemberIdx, id: LinkId, unsent: Option<Vec<BytesMut>>) -> Self {
        Self { peer, id, unsent, sent: 0, received: 0, early: BTreeMap::new() }
    }

    /// Sends a packet. One without bytes closes the link.
    fn write(&mut self, tag: LinkTag, bytes: BytesMut, io: &mut Io<WirePacket>) {
        if let Some(unsent) = &mut self.unsent {
            return unsent.push(bytes);
        }
        write(io, self.peer, Carrier::Link(tag, self.sent), bytes);
        self.sent += 1;
    }
}

/// The open links in both directions.
#[derive(Debug)]
pub(super) struct Links {
    me: MemberIdx,
    boot: u32,
    ends: BTreeMap<LinkTag, End>,
}

impl Links {
    pub(super) fn new(me: MemberIdx, boot: u32) -> Self {
        Self { me, boot, ends: BTreeMap::new() }
    }

    /// Takes the steps that the core asks for.
    pub(super) fn pass_on(&mut self, core: &mut NodeCore, io: &mut Io<WirePacket>) {
        let mut bytes = BytesMut::new();
        while let Some(action) = core.poll_link(&mut bytes) {
            let bytes = std::mem::take(&mut bytes);
            let tag = |id| LinkTag { opener: self.me, boot: self.boot, id };
            match action {
                LinkAction::Open(id, to) => {
                    let packet = WirePacket { bytes, carrier: Carrier::Link(tag(id), 0) };
                    send(io, member_at(to), Via::Stream, packet);
                    self.ends.insert(tag(id), End::new(member_at(to), id, Some(Vec::new())));
                }
                LinkAction::Write(id) => {
                    if let Some(end) = self.ends.get_mut(&tag(id)) {
                        end.write(tag(id), bytes, io);
                    }
                }
                LinkAction::Close(id) => self.close_if(io, |it| it == id),
                other => panic!("the simulator does not know {other:?}"),
            }
        }
    }

    pub(super) fn close_if(&mut self, io: &mut Io<WirePacket>, is_due: impl Fn(LinkId) -> bool) {
        self.ends.retain(|&tag, end| {
            if is_due(end.id) {
                end.write(tag, BytesMut::new(), io);
            }
            !is_due(end.id)
        });
    }

    /// Keeps a link that the core has accepted.
    pub(super) fn accept(&mut self, tag: LinkTag, id: LinkId, io: &mut Io<WirePacket>) {
        let mut end = End::new(tag.opener, id, None);
        end.write(tag, ACK.into(), io);
        self.ends.insert(tag, end);
    }

    /// Passes a packet to the core in its turn. Returns false if the link is not open.
    pub(super) fn receive(
        &mut self,
        core: &mut NodeCore,
        now: Instant,
        tag: LinkTag,
        position: u32,
        bytes: BytesMut,
        io: &mut Io<WirePacket>,
    ) -> bool {
        let Some(end) = self.ends.get_mut(&tag) else { return false };
        for unsent in end.unsent.take().unwrap_or_default() {
            end.write(tag, unsent, io);
        }
        end.early.insert(position, bytes);
        while let Some(mut bytes) = end.early.remove(&end.received) {
            end.received += 1;
            if bytes.is_empty() {
                self.end(core, now, tag, Ok(()));
                break;
            } else if tag.opener == self.me {
                core.handle_link_ack(now, end.id, bytes[0]);
            } else if core.handle_link_packet(now, end.id, &mut bytes) {
                end.write(tag, ACK.into(), io);
            } else {
                self.end(core, now, tag, Ok(()));
                return false;
            }
        }
        true
    }

    /// Reports the end of a link, unless the core has closed it.
    pub(super) fn end(
        &mut self,
        core: &mut NodeCore,
        now: Instant,
        tag: LinkTag,
        result: Result<(), StreamFailure>,
    ) {
        if let Some(end) = self.ends.remove(&tag) {
            core.handle_link_end(now, end.id, result);
        }
    }
}
