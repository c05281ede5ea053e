//! The frames to one member. Each stays here until the member has acknowledged all of it.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use bytes::{BufMut as _, Bytes};

use super::packet::{CANCEL, LaneId, PART_HEADER};
use super::transfer::Tracker;

/// Unsent bytes from which a lane takes no further frame, for each size class.
const LANE_BYTES: [usize; 3] = [256 << 10, 512 << 10, 2 << 20];
/// Bytes that a frame counts beside its own, for its place in the queue.
const FRAME_COST: usize = 128;
/// Number of times that a frame starts again after the member has received a part of it.
const MAX_RESTARTS: u8 = 3;

struct Queued {
    bytes: Bytes,
    sent: usize,
    restarts: u8,
    tracker: Tracker,
}

impl Queued {
    fn cost(&self) -> usize {
        self.bytes.len() - self.sent + FRAME_COST
    }
}

#[derive(Default)]
struct Lane {
    /// The frames whose last part is in flight.
    sent: VecDeque<Queued>,
    /// Only the first of these can be partly sent.
    unsent: VecDeque<Queued>,
    /// The sum of their costs.
    unsent_bytes: usize,
}

/// The effect of a packet once it is acknowledged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Receipt {
    lane: LaneId,
    /// Number of frames that end in the packet.
    ended: usize,
    /// Bytes of the next frame that have been sent up to the end of the packet.
    begun: usize,
}

#[derive(Default)]
pub(super) struct Queue {
    /// No lane is empty.
    lanes: BTreeMap<LaneId, Box<Lane>>,
    last_turn: LaneId,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    pub(super) fn has_room(&self, id: LaneId) -> bool {
        self.lanes.get(&id).is_none_or(|lane| lane.unsent_bytes < LANE_BYTES[usize::from(id.class)])
    }

    pub(super) fn push(&mut self, extension: u32, frame: Bytes, tracker: Tracker) {
        let lane = self.lanes.entry(LaneId::of(extension, frame.len())).or_default();
        let queued = Queued { bytes: frame, sent: 0, restarts: 0, tracker };
        lane.unsent_bytes += queued.cost();
        lane.unsent.push_back(queued);
    }

    /// Replaces `out` by the content of the next packet, with about `room` bytes at most.
    pub(super) fn next_packet(&mut self, room: usize, out: &mut Vec<u8>) -> Option<Receipt> {
        loop {
            // The lanes take turns, so the search starts after the last one and wraps around.
            let later = self.lanes.range((Excluded(self.last_turn), Unbounded));
            let (&id, _) = later.chain(&self.lanes).find(|(_, lane)| !lane.unsent.is_empty())?;
            self.last_turn = id;
            let lane = self.lanes.get_mut(&id)?;
            out.clear();
            id.write(out);
            let (ended, begun) = lane.write_parts(room, out);
            if ended > 0 || begun > 0 {
                return Some(Receipt { lane: id, ended, begun });
            }
            // All unsent frames were cancelled. The lane stays only for frames in flight.
            if lane.sent.is_empty() {
                self.lanes.remove(&id);
            }
        }
    }

    /// Drops the frames that end in an acknowledged packet, and records the progress of the next.
    pub(super) fn acknowledge(&mut self, Receipt { lane: id, ended, begun }: Receipt) {
        let Some(lane) = self.lanes.get_mut(&id) else { return };
        // A cancelled frame ends too, but has not arrived.
        for frame in lane.sent.drain(..ended).filter(|frame| frame.sent == frame.bytes.len()) {
            frame.tracker.replace_acknowledged(frame.sent);
            frame.tracker.record_arrival();
        }
        match lane.sent.front().or(lane.unsent.front()) {
            Some(next) => _ = next.tracker.replace_acknowledged(begun),
            None => drop(self.lanes.remove(&id)),
        }
    }

    /// Starts all frames again, for a new connection. Drops the cancelled ones, and those that have
    /// started again too often. Earlier receipts are void.
    pub(super) fn rewind(&mut self) {
        self.lanes.retain(|_, lane| {
            // The frames in flight become unsent again, in front of the others.
            lane.sent.append(&mut lane.unsent);
            std::mem::swap(&mut lane.sent, &mut lane.unsent);
            lane.unsent.retain_mut(|frame| {
                frame.sent = 0;
                let was_partly_received = frame.tracker.replace_acknowledged(0) > 0;
                if was_partly_received {
                    frame.restarts += 1;
                }
                frame.restarts <= MAX_RESTARTS && !frame.tracker.is_cancelled()
            });
            lane.unsent_bytes = lane.unsent.iter().map(Queued::cost).sum();
            !lane.unsent.is_empty()
        });
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables<'a>(
        queues: impl Iterator<Item = &'a Self>,
        visit: &mut dyn FnMut(&'static str, usize, usize),
    ) {
        let mut fullest = [0; LANE_BYTES.len()];
        for (id, lane) in queues.flat_map(|queue| &queue.lanes) {
            let bytes = &mut fullest[usize::from(id.class)];
            *bytes = lane.unsent_bytes.max(*bytes);
        }
        let [short, medium, long] = fullest;
        visit("short frame bytes per lane", short, LANE_BYTES[0]);
        visit("medium frame bytes per lane", medium, LANE_BYTES[1]);
        visit("long frame bytes per lane", long, LANE_BYTES[2]);
    }
}

impl Lane {
    /// Appends unsent frames to a packet of `room` bytes, the last one possibly in part. Returns
    /// how many frames end in the packet, and how many bytes of that last one are sent so far.
    fn write_parts(&mut self, room: usize, out: &mut Vec<u8>) -> (usize, usize) {
        let mut ended = 0;
        while out.len() + PART_HEADER < room
            && let Some(mut frame) = self.unsent.pop_front()
        {
            self.unsent_bytes -= frame.cost();
            if frame.tracker.is_cancelled() {
                if frame.sent == 0 {
                    continue;
                }
                // The member has the start of this frame, and must drop it.
                out.put_u32(CANCEL);
            } else {
                let rest = &frame.bytes[frame.sent..];
                out.put_u32(rest.len() as u32);
                let len = rest.len().min(room - out.len());
                out.put_slice(&rest[..len]);
                frame.sent += len;
                if frame.sent < frame.bytes.len() {
                    let begun = frame.sent;
                    self.unsent_bytes += frame.cost();
                    self.unsent.push_front(frame);
                    return (ended, begun);
                }
            }
            self.sent.push_back(frame);
            ended += 1;
        }
        (ended, 0)
    }
}
