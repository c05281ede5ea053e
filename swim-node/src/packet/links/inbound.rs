//! The links that members open to this node, and the frames that they have sent in part.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::MemberId;

use super::outbound::STUCK;
use super::packet::{CANCEL, CLASSES, LaneId};
use super::sender::PROGRESS_TIMEOUT;
use crate::api::links::LinkId;
use crate::packet::encryption::Carrier;
use crate::util::stream_limits::StreamLimits;

/// Time that each byte adds to the deadline of a link with an incomplete frame. So the minimum rate
/// is 1 kbit/s, at which 64 members can share an uplink of 64 kbit/s.
const TIME_PER_BYTE: Duration = Duration::from_millis(8);
/// Maximum incomplete frames of a link: one for each size class of ten extensions.
const MAX_LANES: usize = 30;
/// Bytes of incomplete frames beyond which the link with the most of them is closed.
const MAX_BYTES: usize = 256 << 20;

/// The frames that end in a packet, after the ID of their extension.
pub(crate) type Frames<'a> = (u32, Vec<Cow<'a, [u8]>>);

/// A frame of which a part has arrived.
struct Incomplete {
    bytes: Vec<u8>,
    missing: usize,
}

pub(crate) struct Receiver {
    pub(crate) member: MemberId,
    pub(crate) source: SocketAddr,
    /// Ties the next encrypted packet to the last one.
    pub(crate) chain: Carrier,
    incomplete: BTreeMap<LaneId, Incomplete>,
    last_packet: Instant,
    /// When a packet has last left a frame incomplete, by extension.
    last_parts: BTreeMap<u32, Instant>,
    deadline: Instant,
}

impl Receiver {
    /// Reads the parts of a packet, extends the link's deadline, and returns the frames that the
    /// parts complete. Returns `None` if the packet is malformed or exceeds a limit.
    fn read<'a>(&mut self, content: &'a [u8], now: Instant) -> Option<Frames<'a>> {
        let (lane, mut parts) = LaneId::read(content)?;
        let earned_deadline = self.deadline + TIME_PER_BYTE * u32::try_from(parts.len()).ok()?;
        let had_incomplete = !self.incomplete.is_empty();
        let mut frames = Vec::new();
        while !parts.is_empty() {
            let (header, rest) = parts.split_first_chunk()?;
            let missing = u32::from_be_bytes(*header);
            if missing == CANCEL {
                self.incomplete.remove(&lane);
                parts = rest;
                continue;
            }
            let (part, rest) = rest.split_at(rest.len().min(missing as usize));
            self.add_part(lane, part, missing as usize, &mut frames)?;
            parts = rest;
        }
        self.last_packet = now;
        self.deadline = now + PROGRESS_TIMEOUT;
        if self.incomplete.contains_key(&lane) {
            self.last_parts.insert(lane.extension, now);
            if self.last_parts.len() > MAX_LANES {
                return None;
            }
        }
        if had_incomplete && !self.incomplete.is_empty() {
            // A sender that keeps a frame incomplete gets only the time that its bytes have earned.
            self.deadline = self.deadline.min(earned_deadline);
        }
        Some((lane.extension, frames))
    }

    /// Adds a part to the frame of its lane, which lacked `missing` bytes before it. A complete
    /// frame goes to `frames`. Returns `None` if `missing` is wrong, or a limit is exceeded.
    fn add_part<'a>(
        &mut self,
        lane: LaneId,
        part: &'a [u8],
        missing: usize,
        frames: &mut Vec<Cow<'a, [u8]>>,
    ) -> Option<()> {
        let mut bytes = match self.incomplete.remove(&lane) {
            Some(begun) if begun.missing == missing => begun.bytes,
            None if missing > CLASSES[usize::from(lane.class)] => return None,
            // The part is a whole frame, which needs no copy.
            None if missing == part.len() => {
                frames.push(part.into());
                return Some(());
            }
            None if self.incomplete.len() < MAX_LANES => Vec::new(),
            _ => return None,
        };
        if bytes.capacity() - bytes.len() < part.len() {
            // Doubles as usual, but never beyond the end of the frame.
            bytes.reserve_exact(bytes.len().clamp(part.len(), missing));
        }
        bytes.extend_from_slice(part);
        match missing - part.len() {
            0 => frames.push(bytes.into()),
            missing => drop(self.incomplete.insert(lane, Incomplete { bytes, missing })),
        }
        Some(())
    }

    fn bytes(&self) -> usize {
        self.incomplete.values().map(|frame| frame.bytes.len()).sum()
    }
}

#[derive(Default)]
pub(crate) struct InboundLinks {
    pub(crate) limits: StreamLimits,
    receivers: BTreeMap<LinkId, Receiver>,
    /// Bytes of their incomplete frames.
    bytes: usize,
    /// Connections that the caller is to close.
    pub(crate) closed: Vec<LinkId>,
    accepted: u64,
    /// No timeout is due before this time.
    next_timeout: Option<Instant>,
}

impl InboundLinks {
    /// Adds the link of a member, in place of its former one. At the limit of links, it closes an
    /// idle or stuck one, or returns `None` if there is none.
    pub(crate) fn accept(
        &mut self,
        member: MemberId,
        source: SocketAddr,
        chain: Carrier,
        now: Instant,
    ) -> Option<LinkId> {
        self.remove(&member);
        if self.receivers.len() >= self.limits.links {
            // The link that was idle longest makes room, or else the one that is stuck longest.
            let rank = |it: &Receiver| (!it.incomplete.is_empty(), it.last_packet);
            let (&id, victim) = self.receivers.iter().min_by_key(|(_, it)| rank(it))?;
            if !victim.incomplete.is_empty() && now - victim.last_packet < STUCK {
                return None;
            }
            self.close(id);
        }
        self.accepted += 1;
        let id = LinkId { is_inbound: true, number: self.accepted };
        let (incomplete, deadline) = (BTreeMap::new(), now + PROGRESS_TIMEOUT);
        let receiver = Receiver {
            member,
            source,
            chain,
            incomplete,
            last_packet: now,
            last_parts: BTreeMap::new(),
            deadline,
        };
        self.receivers.insert(id, receiver);
        self.next_timeout.get_or_insert(deadline);
        Some(id)
    }

    pub(crate) fn is_open(&self, id: LinkId) -> bool {
        self.receivers.contains_key(&id)
    }

    pub(crate) fn has_incomplete_frame(&self, id: LinkId) -> bool {
        self.receivers.get(&id).is_some_and(|it| !it.incomplete.is_empty())
    }

    pub(crate) fn get_mut(&mut self, id: LinkId) -> Option<&mut Receiver> {
        self.receivers.get_mut(&id)
    }

    /// Returns the frames that a packet completes, or `None` if it is invalid or the link unknown.
    /// Above [`MAX_BYTES`], it closes the link with the most bytes of incomplete frames.
    pub(crate) fn read<'a>(
        &mut self,
        id: LinkId,
        content: &'a [u8],
        now: Instant,
    ) -> Option<Frames<'a>> {
        let receiver = self.receivers.get_mut(&id)?;
        self.bytes -= receiver.bytes();
        let frames = receiver.read(content, now);
        self.bytes += receiver.bytes();
        if self.bytes > MAX_BYTES
            && let Some((&largest, _)) = self.receivers.iter().max_by_key(|(_, it)| it.bytes())
        {
            self.close(largest);
        }
        frames
    }

    /// Returns true if a part of a frame of this member and extension has arrived.
    pub(crate) fn is_receiving(&self, from: &MemberId, extension: u32) -> bool {
        let receiver = self.receivers.values().find(|it| it.member == *from);
        receiver.is_some_and(|it| it.incomplete.keys().any(|lane| lane.extension == extension))
    }

    pub(crate) fn last_part(&self, from: &MemberId, extension: u32) -> Option<Instant> {
        self.receivers.values().find(|it| it.member == *from)?.last_parts.get(&extension).copied()
    }

    pub(crate) fn close(&mut self, id: LinkId) {
        if let Some(receiver) = self.receivers.remove(&id) {
            self.bytes -= receiver.bytes();
            self.closed.push(id);
        }
    }

    pub(crate) fn close_if(&mut self, is_over: impl Fn(&Receiver) -> bool) {
        let over = self.receivers.iter().filter(|(_, it)| is_over(it)).map(|(id, _)| *id);
        for id in over.collect::<Vec<_>>() {
            self.close(id);
        }
    }

    pub(crate) fn remove(&mut self, member: &MemberId) {
        self.close_if(|it| it.member == *member);
    }

    pub(super) fn close_idle(&mut self, time: Duration, now: Instant) {
        self.close_if(|it| it.incomplete.is_empty() && now - it.last_packet >= time);
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.next_timeout
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout.is_some_and(|due| due <= now) {
            self.close_if(|it| it.deadline <= now);
            self.next_timeout = self.receivers.values().map(|it| it.deadline).min();
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("inbound links", self.receivers.len(), self.limits.links);
        visit("inbound link bytes", self.bytes, MAX_BYTES);
        let lanes = self.receivers.values().map(|it| it.incomplete.len());
        visit("incomplete frames per link", lanes.max().unwrap_or(0), MAX_LANES);
    }
}
