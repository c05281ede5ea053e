//! The links that this node opens.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use swim_core::MemberId;

use super::packet::LaneId;
use super::sender::Sender;
use super::transfer::Tracker;
use crate::api::links::LinkId;
use crate::packet::encryption::Carrier;
use crate::util::stream_limits::StreamLimits;

/// Time without progress after which a link with frames gives its place to a new one.
pub(super) const STUCK: Duration = Duration::from_secs(5);
/// Time without progress after which short frames no longer rely on a link.
const STALLED: Duration = Duration::from_secs(1);

/// The prospects of a frame by stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Streams {
    Untried,
    /// The member has acknowledged frames on the open link.
    Arrive,
    Stalled,
}

/// A packet for the node to encode.
pub(crate) enum Step<'a> {
    Open(LinkId, SocketAddr, MemberId),
    /// The content of the packet, and its place in the chain of encrypted packets.
    Write(LinkId, &'a [u8], &'a mut Carrier),
}

#[derive(Default)]
pub(crate) struct OutboundLinks {
    pub(crate) limits: StreamLimits,
    /// Boxed, because even an empty map keeps room for eleven values.
    senders: BTreeMap<MemberId, Box<Sender>>,
    /// The members whose links may have a packet to send.
    ready: VecDeque<MemberId>,
    /// Connections that the caller is to close.
    pub(crate) closed: Vec<LinkId>,
    opened: u64,
    /// No timeout is due before this time.
    next_timeout: Option<Instant>,
    /// The content of the packet at hand; kept to reuse its memory.
    content: Vec<u8>,
}

impl OutboundLinks {
    /// Returns true if [`send`](Self::send) may be called with a frame of `len` bytes.
    pub(crate) fn has_room(&self, to: &MemberId, extension: u32, len: usize, now: Instant) -> bool {
        match self.senders.get(to) {
            Some(sender) => sender.queue.has_room(LaneId::of(extension, len)),
            None => self.senders.len() < self.limits.links || self.link_to_evict(now).is_some(),
        }
    }

    /// Returns the member whose link was idle longest, or else stuck longest, for [`STUCK`] or
    /// more.
    fn link_to_evict(&self, now: Instant) -> Option<&MemberId> {
        let rank = |sender: &Sender| (!sender.queue.is_empty(), sender.last_progress);
        let (member, sender) = self.senders.iter().min_by_key(|(_, sender)| rank(sender))?;
        (sender.queue.is_empty() || now - sender.last_progress >= STUCK).then_some(member)
    }

    /// Queues a frame, on a new link if needed, which may evict another. Call it after `has_room`.
    pub(crate) fn send(
        &mut self,
        to: &MemberId,
        address: SocketAddr,
        extension: u32,
        frame: Bytes,
        tracker: Tracker,
        now: Instant,
    ) {
        if self.senders.len() >= self.limits.links
            && !self.senders.contains_key(to)
            && let Some(victim) = self.link_to_evict(now).cloned()
        {
            self.remove(&victim);
        }
        let sender =
            self.senders.entry(to.clone()).or_insert_with(|| Sender::new(address, now).into());
        if sender.queue.is_empty() {
            sender.last_progress = now;
        }
        sender.queue.push(extension, frame, tracker);
        self.note_change(to.clone());
    }

    /// Queues a changed link as `ready`, and brings the next timeout forward if the link needs it.
    fn note_change(&mut self, member: MemberId) {
        let due = self.senders.get(&member).map(|it| it.next_timeout());
        self.next_timeout = self.next_timeout.into_iter().chain(due).min();
        if self.ready.back() != Some(&member) {
            self.ready.push_back(member);
        }
    }

    /// Returns true if a frame to this member has not been acknowledged.
    pub(crate) fn is_sending_to(&self, member: &MemberId) -> bool {
        self.senders.get(member).is_some_and(|sender| !sender.queue.is_empty())
    }

    pub(crate) fn streams_to(&self, member: &MemberId, now: Instant) -> Streams {
        match self.senders.get(member) {
            Some(it) if !it.queue.is_empty() && now - it.last_progress >= STALLED => {
                Streams::Stalled
            }
            Some(it) if it.last_round_trip().is_some() => Streams::Arrive,
            _ => Streams::Untried,
        }
    }

    /// Returns true if any frame has not been acknowledged.
    pub(crate) fn has_frames(&self) -> bool {
        self.senders.values().any(|sender| !sender.queue.is_empty())
    }

    /// Returns the next packet of the first `ready` link, or opens the connection that it lacks. A
    /// link that can do neither leaves `ready`, and the next one is tried.
    pub(crate) fn next_step(&mut self, now: Instant) -> Option<Step<'_>> {
        loop {
            let member = self.ready.front()?;
            if let Some(sender) = self.senders.get_mut(member) {
                if sender.next_packet(now, &mut self.content).is_some() {
                    break;
                }
                let may_connect = sender.connection.is_none() && sender.retry_at.is_none();
                if may_connect && !sender.queue.is_empty() {
                    self.opened += 1;
                    let id = LinkId { is_inbound: false, number: self.opened };
                    sender.connect(id, now);
                    return Some(Step::Open(id, sender.address, member.clone()));
                }
            }
            self.ready.pop_front();
        }
        let connection = self.senders.get_mut(self.ready.front()?)?.connection.as_mut()?;
        Some(Step::Write(connection.id, &self.content, &mut connection.chain))
    }

    fn find(&mut self, id: LinkId) -> Option<(&MemberId, &mut Sender)> {
        let has_id = |sender: &Sender| sender.connection.as_ref().is_some_and(|it| it.id == id);
        self.senders
            .iter_mut()
            .map(|(member, it)| (member, &mut **it))
            .find(|(_, sender)| has_id(sender))
    }

    /// Sets the start of the chain of encrypted packets.
    pub(crate) fn set_chain(&mut self, id: LinkId, chain: Carrier) {
        if let Some(connection) = self.find(id).and_then(|(_, it)| it.connection.as_mut()) {
            connection.chain = chain;
        }
    }

    /// Handles the acknowledgement of some packets. An invalid number closes the connection.
    pub(crate) fn acknowledge(&mut self, id: LinkId, packets: usize, now: Instant) {
        let Some((member, sender)) = self.find(id) else { return };
        let member = member.clone();
        if sender.acknowledge(packets, now) {
            self.note_change(member);
        } else {
            self.disconnect(id, now);
        }
    }

    /// Ends a connection. Returns true if frames wait for the next one, and else removes the link.
    pub(crate) fn disconnect(&mut self, id: LinkId, now: Instant) -> bool {
        let Some((member, sender)) = self.find(id) else { return false };
        let member = member.clone();
        let has_frames = !sender.queue.is_empty();
        if has_frames {
            sender.disconnect(now);
            self.closed.push(id);
            self.note_change(member);
        } else {
            self.remove(&member);
        }
        has_frames
    }

    /// Replaces all connections, because this node has another address.
    pub(crate) fn reconnect_all(&mut self, now: Instant) {
        let connections = self.senders.values().filter_map(|sender| sender.connection.as_ref());
        for id in connections.map(|connection| connection.id).collect::<Vec<_>>() {
            self.disconnect(id, now);
        }
    }

    /// Moves the link to a member, if that has another address now.
    pub(crate) fn set_address(&mut self, member: &MemberId, address: SocketAddr, now: Instant) {
        if let Some(sender) = self.senders.get_mut(member).filter(|it| it.address != address) {
            sender.address = address;
            self.closed.extend(sender.disconnect(now));
            self.note_change(member.clone());
        }
    }

    /// Closes the link to a member, and drops its frames.
    pub(crate) fn remove(&mut self, member: &MemberId) {
        let connection = self.senders.remove(member).and_then(|sender| sender.connection);
        self.closed.extend(connection.map(|connection| connection.id));
    }

    fn remove_if(&mut self, is_over: impl Fn(&Sender) -> bool) {
        self.senders.retain(|_, sender| {
            let is_over = is_over(sender);
            if is_over && let Some(connection) = &sender.connection {
                self.closed.push(connection.id);
            }
            !is_over
        });
    }

    pub(super) fn close_idle(&mut self, time: Duration, now: Instant) {
        self.remove_if(|sender| sender.queue.is_empty() && now - sender.last_progress >= time);
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.next_timeout
    }

    /// Removes expired links, closes silent connections, and ends the pauses before new ones.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout.is_none_or(|due| due > now) {
            return;
        }
        self.remove_if(|sender| sender.end() <= now);
        for (member, sender) in &mut self.senders {
            self.closed.extend(sender.check_silence(now));
            if sender.retry_at.take_if(|due| *due <= now).is_some() {
                self.ready.push_back(member.clone());
            }
        }
        self.next_timeout = self.senders.values().map(|it| it.next_timeout()).min();
        if self.senders.is_empty() {
            self.content = Vec::new();
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("outbound links", self.senders.len(), self.limits.links);
        super::queue::Queue::visit_tables(self.senders.values().map(|it| &it.queue), visit);
    }
}
