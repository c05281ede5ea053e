//! A frame that its sender repeats until it is answered.
//!
//! Each repetition is a datagram if it fits, because that is the quickest way. If the path also
//! calls for a stream, one copy goes there at a time.

use std::time::{Duration, Instant};

use bytes::Bytes;
use swim_core::MemberId;

use super::path::Need;
use super::{Context, SendError, Transfer};

/// Shortest time between two copies by stream. Without a link, the first may have arrived unnoticed.
pub(crate) const STREAM_PAUSE: Duration = Duration::from_secs(1);

/// Sends a short frame about a parcel by datagram, and also on a link if the path calls for a
/// stream. The frame is not worth a connection of its own.
pub(crate) fn send_note(cx: &mut Context<'_>, to: &MemberId, frame: &[u8], need: Need) {
    let _ = cx.send(to, frame);
    if cx.path(to).adds_cheap_copy(need) {
        let _ = cx.send_by_stream(to, frame);
    }
}

/// The last copy of a frame that went by stream.
#[derive(Default)]
pub(crate) enum Parcel {
    #[default]
    NoCopy,
    /// The path had no room for the copy.
    Waiting,
    Sent(Transfer, Instant),
}

impl Parcel {
    /// Sends the frame, or sends it again. After an error, the next repetition tries again.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, to: &MemberId, frame: &Bytes, need: Need) {
        self.send_with(cx, to, frame.len(), need, |_| frame.clone());
    }

    /// Sends a frame of up to `len` bytes by datagram if it fits. A copy goes by stream if needed,
    /// unless the last copy is recent, under way or has arrived. `encode` builds the frame with the
    /// [`Need`] of its answer. The datagram always asks for `BestEffort`: if it arrives, its answer
    /// needs no stream.
    pub(crate) fn send_with(
        &mut self,
        cx: &mut Context<'_>,
        to: &MemberId,
        len: usize,
        need: Need,
        encode: impl Fn(Need) -> Bytes,
    ) {
        let has_sent_datagram =
            cx.path(to).is_short(len) && cx.send(to, &encode(Need::BestEffort)).is_ok();
        let has_recent_copy = matches!(self, Self::Sent(_, at) if cx.now() - *at < STREAM_PAUSE);
        if has_recent_copy || self.is_under_way() || self.has_arrived() {
            return;
        }
        let needs_stream = !has_sent_datagram || need == Need::Reliable;
        if needs_stream || cx.path(to).adds_cheap_copy(need) {
            self.send_copy(cx, to, &encode(need));
        }
    }

    /// Sends a copy by stream. If the path has no room, the parcel [waits](Self::is_waiting).
    pub(crate) fn send_copy(&mut self, cx: &mut Context<'_>, to: &MemberId, frame: &Bytes) {
        *self = match cx.start_shared_transfer(to, frame) {
            Ok(transfer) => Self::Sent(transfer, cx.now()),
            Err(SendError::Busy) => Self::Waiting,
            Err(_) => Self::NoCopy,
        };
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, Self::Waiting)
    }

    pub(crate) fn is_under_way(&self) -> bool {
        matches!(self, Self::Sent(transfer, _) if transfer.is_under_way())
    }

    pub(crate) fn has_arrived(&self) -> bool {
        matches!(self, Self::Sent(transfer, _) if transfer.has_arrived())
    }

    /// Drops the rest of a copy that nobody waits for. It would delay others on a slow link.
    pub(crate) fn cancel(&self) {
        if let Self::Sent(transfer, _) = self {
            transfer.cancel();
        }
    }
}
