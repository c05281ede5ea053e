//! Packs the engine's messages as the agent does: consecutive messages to one address share a
//! datagram. Large messages, and messages that must arrive as a whole, use a stream.

use std::time::Duration;

use swim_core::engine::{Change, Dest, MemberIdx, Message, NoticeMessage, Outgoing, Output, Timer};
use swim_core::{Notice, Time};

use super::blocked::Blocked;
use super::packet::{Mark, SwimPacket};
use crate::node::{Io, Sent, Via};
use crate::size;

/// Packet that may still grow.
struct OpenPacket {
    to: MemberIdx,
    via: Via,
    /// True if the message must use a stream of its own. No other message is added.
    own_stream: bool,
    bytes: usize,
    packet: SwimPacket,
}

/// Receiver of the effects of one call.
pub(super) struct Sink<'a> {
    pub(super) me: MemberIdx,
    /// Maximum size of a datagram in bytes.
    pub(super) budget: usize,
    /// Sender of the stream that is being answered.
    pub(super) answering: Option<MemberIdx>,
    /// Additional delay of nacks.
    pub(super) nack_delay: Duration,
    pub(super) io: &'a mut Io<SwimPacket>,
    pub(super) blocked: &'a mut Blocked,
    open: Option<OpenPacket>,
}

impl<'a> Sink<'a> {
    pub(super) fn new(
        me: MemberIdx,
        budget: usize,
        io: &'a mut Io<SwimPacket>,
        blocked: &'a mut Blocked,
    ) -> Self {
        let nack_delay = Duration::ZERO;
        Self { me, budget, answering: None, nack_delay, io, blocked, open: None }
    }

    /// Sends the open packet.
    pub(super) fn flush(&mut self) {
        self.flush_after(Duration::ZERO);
    }

    fn flush_after(&mut self, after: Duration) {
        if let Some(OpenPacket { to, via, bytes, packet, .. }) = self.open.take() {
            self.io.sent.push(Sent { to, via, bytes: bytes as u32, after, packet });
        }
    }

    fn start(&mut self, to: MemberIdx, via: Via) -> &mut OpenPacket {
        self.flush();
        let mut packet = self.io.packet();
        packet.clear();
        self.open.insert(OpenPacket { to, via, own_stream: false, bytes: size::ENVELOPE, packet })
    }

    /// Returns true if the message goes back on the stream that is being answered. Only messages to
    /// the source address do: for a real agent, the advertised address of the sender is a different
    /// one.
    fn answers_stream(&self, to: Dest<MemberIdx>) -> bool {
        matches!(to, Dest::Address(from) if self.answering == Some(from))
    }

    fn pack(&mut self, marks: &[Mark], to: Dest<MemberIdx>, message: &Outgoing<'_>) {
        let len = size::message(self.me, |member| marks[member.0 as usize].0, message);
        if len == 0 {
            return; // It names an unknown member and is not sent.
        }
        let needs_stream = matches!(message, Message::Sync(_) | Message::SyncRequest);
        self.put(to, len, needs_stream, |packet| packet.add(marks, message));
    }

    /// Adds a message of `len` bytes to a packet for `to`.
    fn put(
        &mut self,
        to: Dest<MemberIdx>,
        len: usize,
        needs_stream: bool,
        add: impl FnOnce(&mut SwimPacket),
    ) {
        let budget = self.budget;
        let answers_stream = self.answers_stream(to);
        let via = if answers_stream { Via::Answer } else { Via::Datagram };
        let to = index(to);
        let fits_open = |open: &OpenPacket| {
            open.to == to && !open.own_stream && (open.via == Via::Answer) == answers_stream
        };
        let can_join = self.open.as_ref().is_some_and(fits_open);
        if !can_join {
            self.start(to, via);
        }
        let Some(open) = &mut self.open else { return };
        if needs_stream && open.via == Via::Datagram {
            open.via = Via::Stream;
        }
        let full = open.via == Via::Datagram && open.bytes + len > budget;
        let open = if full {
            let is_too_large = size::ENVELOPE + len > budget;
            self.start(to, if is_too_large { Via::Stream } else { Via::Datagram })
        } else {
            open
        };
        open.bytes += len;
        add(&mut open.packet);
    }
}

fn index(to: Dest<MemberIdx>) -> MemberIdx {
    match to {
        Dest::Member(member) | Dest::Address(member) => member,
    }
}

impl Output<Mark> for Sink<'_> {
    fn send(&mut self, marks: &[Mark], to: Dest<MemberIdx>, message: Outgoing<'_>) {
        if matches!(message, Message::Nack { .. }) && self.nack_delay > Duration::ZERO {
            self.start(index(to), Via::Datagram);
            self.pack(marks, to, &message);
            self.flush_after(self.nack_delay);
            return;
        }
        self.pack(marks, to, &message);
    }

    fn send_by_stream(&mut self, marks: &[Mark], to: Dest<MemberIdx>, message: Outgoing<'_>) {
        if self.answers_stream(to) {
            return self.pack(marks, to, &message);
        }
        let len = size::message(self.me, |member| marks[member.0 as usize].0, &message);
        let to = index(to);
        let can_join = self.open.as_ref().is_some_and(|open| open.to == to && open.own_stream);
        if !can_join {
            self.start(to, Via::Stream);
        }
        let Some(open) = &mut self.open else { return };
        open.own_stream = true;
        open.bytes += len;
        open.packet.add(marks, &message);
    }

    fn changed(&mut self, _: &mut [Mark], change: Change, _: Option<Mark>) {
        self.io.changes.push(change);
    }

    fn send_notices(&mut self, _: &[Mark], to: Dest<MemberIdx>, message: NoticeMessage<'_, u32>) {
        let len = size::notices(self.me, &message);
        let needs_stream = matches!(message, NoticeMessage::Fetch(_) | NoticeMessage::Held { .. });
        self.put(to, len, needs_stream, |packet| packet.add_notices(&message));
    }

    fn notice(&mut self, _: &[Mark], notice: &Notice<u32>) {
        self.io.delivered_events.push(notice.stamp);
    }

    fn timer_set(&mut self, _: &[Mark], timer: Timer, at: Time) {
        self.blocked.record_timer(timer, at);
    }
}
