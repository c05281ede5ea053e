//! Sends frames that may be lost, so errors are not reported.

use std::collections::BTreeMap;

use swim_node::extension::{Context, Need};
use swim_node::swim_core::MemberId;

use crate::frame::{Frame, Item};

/// Sends a frame once.
pub(crate) fn send(cx: &mut Context<'_>, to: &MemberId, frame: &[u8]) {
    let _ = cx.deliver(to, frame, Need::BestEffort);
}

/// Sends a frame by stream, or by datagram if the queue to the member is full.
pub(crate) fn send_reliably(cx: &mut Context<'_>, to: &MemberId, frame: &[u8]) {
    if cx.deliver(to, frame, Need::Reliable).is_err() {
        let _ = cx.send(to, frame);
    }
}

/// Packs short items into few datagrams.
#[derive(Debug, Default)]
pub(crate) struct Datagrams {
    frames: BTreeMap<MemberId, Vec<u8>>,
    depth: Option<u8>,
}

impl Datagrams {
    /// Packs items that their receivers pass on to the zones below this depth.
    pub(crate) fn at_depth(depth: Option<u8>) -> Self {
        Self { depth, ..Self::default() }
    }

    pub(crate) fn fits(cx: &Context<'_>, item: &Item<'_>) -> bool {
        item.max_len() < cx.max_datagram_frame()
    }

    pub(crate) fn add(&mut self, cx: &mut Context<'_>, to: &MemberId, item: &Item<'_>) {
        let empty = || Frame::Items(self.depth, Vec::new()).encode();
        let frame = self.frames.entry(to.clone()).or_insert_with(empty);
        if frame.len() + item.max_len() > cx.max_datagram_frame() {
            send(cx, to, &std::mem::replace(frame, empty()));
        }
        item.encode(frame);
    }

    pub(crate) fn flush(self, cx: &mut Context<'_>) {
        self.frames.iter().for_each(|(to, frame)| send(cx, to, frame));
    }
}
