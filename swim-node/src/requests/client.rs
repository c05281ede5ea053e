//! The requests that this node sends. Each is repeated until its result arrives.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use swim_core::{MemberId, MemberState};

use super::frame::{self, Body, NAMES_HEADER, REQUEST_HEADER};
use super::path_delay::PathDelay;
use super::types::{RequestError, RequestId};
use crate::event::Event;
use crate::extension::{Context, Transfer};
use crate::links::packet::CLASSES;

/// Limits of the open requests, and of their payloads in bytes. Those to one member may take only as
/// much as stays free (Choudhury and Hahne, "Dynamic queue length thresholds", 1998). So one member
/// can have half, and members that do not answer leave room for the others.
const MAX_OPEN: usize = 8_192;
const MAX_BYTES: usize = 128 * 1024 * 1024;
/// Unanswered requests to one member. More would overflow its socket, which its probes share.
const WINDOW: usize = 64;
/// Time until the first repetition of a request, and of one that has a stream of its own. Each
/// further one waits twice as long, up to the maximum.
const DATAGRAM_RETRY: Duration = Duration::from_millis(100);
const STREAM_RETRY: Duration = Duration::from_secs(1);
const MAX_RETRY: Duration = Duration::from_secs(4);
/// Number of unanswered datagrams after which a request goes by stream too, because UDP may be
/// blocked.
const DATAGRAM_TRIES: u32 = 3;
/// Time for which the next requests to that member go by stream at once. Probes have then shown
/// whether UDP is blocked.
const STREAM_PREFERENCE: Duration = Duration::from_secs(60);
/// Time between the repetitions of a confirmed request that is costly, or close to its deadline.
const QUICK_RETRY: Duration = Duration::from_millis(333);
/// The time before the deadline that is left to notice a lost answer, and to fetch it by stream.
const RESERVE: Duration = STREAM_RETRY.saturating_mul(2);

struct Open {
    to: MemberId,
    name: String,
    payload: Vec<u8>,
    deadline: Instant,
    /// Its entry in `Client::timers`.
    due: Instant,
    sent: u32,
    /// The first transmission. `None` after a confirmation, because the handler then takes the time.
    measured_since: Option<Instant>,
    /// When the next repetition is due if the member confirms the last one.
    next_repetition: Instant,
    /// Whether it takes a place in the window of its member.
    is_in_window: bool,
    /// Whether each copy opens a stream, because the request is large and the member has no link.
    is_costly: bool,
    /// The last copy that went by stream.
    transfer: Option<Transfer>,
    /// Number of repetitions that need no stream, because the member has confirmed the request.
    confirmed_tries: u32,
}

impl Open {
    /// Returns the length of its frame, and whether that needs a stream.
    fn size(&self, cx: &Context<'_>) -> (usize, bool) {
        let len = REQUEST_HEADER + self.name.len() + self.payload.len();
        (len, NAMES_HEADER + len > cx.max_datagram_frame())
    }

    /// Sends the request, or asks for its result. After an error, the next repetition tries again.
    fn send(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        (len, is_large): (usize, bool),
        is_lossy: bool,
    ) {
        let Self { ref to, ref name, ref payload, sent, .. } = *self;
        let timeout = self.deadline.saturating_duration_since(cx.now());
        let encode =
            |by_stream| frame::encode(id, Body::Request { by_stream, timeout, name, payload });
        let ask = |by_stream| frame::encode(id, Body::Repetition { by_stream });
        if !is_large && cx.has_link(to) {
            let _ = cx.send(to, &frame::with_names(cx.name(), to, &encode(false)));
        } else if !is_large {
            let _ = cx.send(to, &encode(false));
        } else if sent > 0 {
            let _ = cx.send(to, &ask(false));
        }
        if self.confirmed_tries > 0 || self.transfer.as_ref().is_some_and(Transfer::is_under_way) {
            return;
        }
        if self.transfer.as_ref().is_some_and(Transfer::has_arrived) {
            if is_lossy {
                let _ = cx.send_by_stream(to, &ask(true));
            }
        } else if (is_large || is_lossy || sent == 0 && cx.prefers_stream(to))
            && cx.has_room(to, len)
        {
            // The first answer may be small, and then needs no stream.
            self.transfer = cx.start_transfer(to, &encode(is_lossy || sent > 0)).ok();
        }
    }

    /// Counts a transmission. Returns the time of the next one, if no confirmation arrives.
    fn record_sent(&mut self, now: Instant, path_delay: Duration) -> Instant {
        let first = if self.is_costly { STREAM_RETRY } else { DATAGRAM_RETRY };
        let mut retry = (first * 2_u32.pow(self.sent.min(8))).min(MAX_RETRY);
        if self.sent == 0 {
            self.measured_since = Some(now);
            retry += path_delay.min(self.deadline.saturating_duration_since(now) / 4);
        }
        let until_reserve = self.deadline.saturating_duration_since(now).saturating_sub(RESERVE);
        self.next_repetition = now + retry.min(until_reserve.max(QUICK_RETRY));
        self.sent += 1;
        if self.confirmed_tries == 0 {
            // The handler may be slow, and one lost confirmation must not cost the payload.
            self.confirmed_tries =
                if self.is_costly && self.sent == 1 { DATAGRAM_TRIES } else { 0 };
            return now + retry;
        }
        // Without a new confirmation, the answer may have been lost, and a stream soon asks for it.
        self.confirmed_tries -= 1;
        self.next_repetition.min(now + if self.is_costly { QUICK_RETRY } else { STREAM_RETRY })
    }
}

/// The requests to one member.
#[derive(Default)]
struct Lane {
    /// Requests that wait for a place in the window, or for a stream. Ended ones are skipped. The
    /// first queue needs no stream, and the others are the size classes of a link.
    waiting: [VecDeque<u64>; 1 + CLASSES.len()],
    in_window: usize,
}

/// The state about a member that outlasts its lane.
#[derive(Default)]
struct Peer {
    /// Consecutive IDs are cheap for the member to remember.
    next_id: u64,
    /// The number of open requests, and the bytes of their payloads.
    open: usize,
    bytes: usize,
    /// Until when requests go by stream at once, because datagrams got no answer.
    prefers_stream_until: Option<Instant>,
    delay: PathDelay,
    last_result: Option<Instant>,
}

pub(super) struct Client {
    /// The upper half of the IDs for the next member.
    next_block: u32,
    peers: BTreeMap<MemberId, Peer>,
    open: BTreeMap<u64, Open>,
    bytes: usize,
    lanes: BTreeMap<MemberId, Lane>,
    /// The members with a request that waits for a free stream.
    blocked: BTreeSet<MemberId>,
    timers: BTreeSet<(Instant, u64)>,
}

impl Client {
    /// IDs begin at a random number, so that those of a restarted node differ.
    pub(super) fn new(random: u64) -> Self {
        let (peers, open, lanes, blocked, timers) = Default::default();
        Self { next_block: random as u32, peers, open, bytes: 0, lanes, blocked, timers }
    }

    /// Opens a request. The caller then sends it with [`send_waiting`](Self::send_waiting), unless
    /// it is for this node.
    pub(super) fn open(
        &mut self,
        cx: &mut Context<'_>,
        to: &MemberId,
        (name, payload): (&str, &[u8]),
        timeout: Duration,
    ) -> Result<u64, RequestError> {
        let peer = self.peers.entry(to.clone()).or_default();
        if self.open.len() + peer.open >= MAX_OPEN
            || self.bytes + peer.bytes + payload.len() > MAX_BYTES
        {
            return Err(RequestError::Overloaded);
        }
        peer.open += 1;
        peer.bytes += payload.len();
        let (id, deadline) = (self.next_id(to), cx.now() + timeout);
        self.bytes += payload.len();
        let request = Open {
            to: to.clone(),
            name: name.to_owned(),
            payload: payload.to_vec(),
            deadline,
            due: deadline,
            sent: 0,
            measured_since: None,
            next_repetition: deadline,
            is_in_window: false,
            is_costly: false,
            transfer: None,
            confirmed_tries: 0,
        };
        let queue = match request.size(cx) {
            (_, false) => 0,
            (len, true) => 1 + CLASSES.partition_point(|largest| *largest < len),
        };
        self.open.insert(id, request);
        self.timers.insert((deadline, id));
        cx.wake_at(deadline);
        if to != cx.name() {
            self.lanes.entry(to.clone()).or_default().waiting[queue].push_back(id);
        }
        Ok(id)
    }

    fn next_id(&mut self, to: &MemberId) -> u64 {
        let next = &mut self.peers.entry(to.clone()).or_default().next_id;
        if *next as u32 == 0 {
            *next = u64::from(self.next_block) << u32::BITS;
            self.next_block = self.next_block.wrapping_add(1);
        }
        std::mem::replace(next, next.wrapping_add(1))
    }

    /// Sends the waiting requests to a member, as far as its window and the streams allow.
    pub(super) fn send_waiting(&mut self, cx: &mut Context<'_>, to: &MemberId) {
        let Some(mut lane) = self.lanes.remove(to) else { return };
        // Small requests pass those that wait for a stream.
        let mut is_blocked = lane.waiting.each_ref().map(|_| false);
        while lane.in_window < WINDOW {
            let open = lane.waiting.iter().enumerate().filter(|(queue, _)| !is_blocked[*queue]);
            let oldest = open.filter_map(|(queue, ids)| Some((*ids.front()?, queue))).min();
            let Some((id, queue)) = oldest else { break };
            let sent = self.send(cx, id);
            if sent == Some(false) {
                is_blocked[queue] = true;
            } else {
                lane.waiting[queue].pop_front();
                lane.in_window += usize::from(sent.is_some());
            }
        }
        if is_blocked.contains(&true) {
            self.blocked.insert(to.clone());
            cx.wake_at(cx.now());
        }
        if lane.in_window > 0 || lane.waiting.iter().any(|ids| !ids.is_empty()) {
            self.lanes.insert(to.clone(), lane);
        }
    }

    /// Sends a request. Returns false if it must wait for a stream, and `None` if it has ended.
    fn send(&mut self, cx: &mut Context<'_>, id: u64) -> Option<bool> {
        let request = self.open.get_mut(&id)?;
        let (peer, now) = (self.peers.get_mut(&request.to)?, cx.now());
        let (len, is_large) = request.size(cx);
        if is_large && request.sent == 0 && !cx.has_room(&request.to, len) {
            return Some(false);
        }
        request.is_costly = is_large && !cx.has_link(&request.to);
        request.is_in_window = true;
        let next = if is_large && request.transfer.as_ref().is_some_and(Transfer::is_under_way) {
            now + DATAGRAM_RETRY
        } else {
            let is_unanswered = request.sent >= DATAGRAM_TRIES && request.confirmed_tries == 0;
            peer.prefers_stream_until.take_if(|until| *until <= now);
            // If other results arrive, the path is congested, and more copies would add to that.
            if is_unanswered && peer.last_result.is_none_or(|at| now - at >= DATAGRAM_RETRY) {
                peer.prefers_stream_until.get_or_insert(now + STREAM_PREFERENCE);
            }
            let is_lossy = is_unanswered
                || peer.prefers_stream_until.is_some()
                || cx.has_lossy_path(&request.to);
            request.send(cx, id, (len, is_large), is_lossy);
            request.record_sent(now, peer.delay.get())
        };
        self.set_timer(cx, id, next);
        Some(true)
    }

    fn set_timer(&mut self, cx: &mut Context<'_>, id: u64, at: Instant) {
        let Some(request) = self.open.get_mut(&id) else { return };
        self.timers.remove(&(request.due, id));
        request.due = at.min(request.deadline);
        self.timers.insert((request.due, id));
        cx.wake_at(request.due);
    }

    /// Frees the place of a request in its window. Returns its member.
    fn leave_window(&mut self, id: u64) -> Option<MemberId> {
        let request = self.open.get_mut(&id)?;
        if std::mem::take(&mut request.is_in_window)
            && let Some(lane) = self.lanes.get_mut(&request.to)
        {
            lane.in_window -= 1;
        }
        Some(request.to.clone())
    }

    /// Ends a request. Its caller gets the result, if there is one.
    pub(super) fn end(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        result: Option<Result<Vec<u8>, RequestError>>,
    ) {
        let Some(to) = self.leave_window(id) else { return };
        let Some(request) = self.open.remove(&id) else { return };
        self.bytes -= request.payload.len();
        if let Some(peer) = self.peers.get_mut(&to) {
            peer.open -= 1;
            peer.bytes -= request.payload.len();
        }
        request.transfer.inspect(Transfer::cancel);
        self.timers.remove(&(request.due, id));
        if let Some(result) = result {
            cx.publish(Event::Response(RequestId(id), result));
        }
        debug_assert_eq!(self.timers.len(), self.open.len());
        debug_assert!(!self.open.is_empty() || self.bytes == 0);
        self.send_waiting(cx, &to);
    }

    /// Returns true if this request is open, and went to that member.
    pub(super) fn is_open_at(&self, id: u64, member: &MemberId) -> bool {
        self.open.get(&id).is_some_and(|request| request.to == *member)
    }

    /// Returns the open requests with their members. Those to one member are sorted by age.
    pub(super) fn open_requests(&self) -> impl Iterator<Item = (u64, &MemberId)> {
        self.open.iter().map(|(id, request)| (*id, &request.to))
    }

    /// Learns the delay of a member's path from a result, before that ends its request.
    pub(super) fn measure_result(&mut self, id: u64, from: &MemberId, now: Instant) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        peer.last_result = Some(now);
        let Some(request) = self.open.get(&id) else { return peer.delay.record_duplicate(id) };
        if let Some(since) = request.measured_since {
            peer.delay.record_result(id, now - since, request.sent > 1);
        }
    }

    /// Notes that the handler runs. A slow handler then delays no other request.
    pub(super) fn record_running(&mut self, cx: &mut Context<'_>, id: u64) {
        let Some(request) = self.open.get_mut(&id) else { return };
        request.measured_since = None;
        // One lost confirmation must not cost a large payload.
        request.confirmed_tries = if request.is_costly { DATAGRAM_TRIES } else { 1 };
        // Outside of the window, it has been confirmed already or waits for its next repetition.
        if request.is_in_window {
            let at = request.next_repetition;
            self.set_timer(cx, id, at);
        }
        let Some(to) = self.leave_window(id) else { return };
        self.send_waiting(cx, &to);
    }

    /// Ends the requests to a member that is gone.
    pub(super) fn end_all(&mut self, cx: &mut Context<'_>, member: &str, state: MemberState) {
        self.lanes.retain(|to, _| to.as_str() != member);
        self.peers.remove(&MemberId::from(member));
        let is_concerned = |(_, request): &(&u64, &Open)| request.to.as_str() == member;
        let ids: Vec<u64> = self.open.iter().filter(is_concerned).map(|(id, _)| *id).collect();
        for id in ids {
            self.end(cx, id, Some(Err(RequestError::Gone(state))));
        }
    }

    /// Repeats and ends the requests that are due. Returns the time of the next one.
    pub(super) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        while let Some(&(_, id)) = self.timers.first().filter(|(due, _)| *due <= cx.now()) {
            let deadline = self.open.get(&id)?.deadline;
            if deadline <= cx.now() {
                self.end(cx, id, Some(Err(RequestError::TimedOut)));
            } else if let Some(to) = self.leave_window(id) {
                self.set_timer(cx, id, deadline);
                self.lanes.entry(to.clone()).or_default().waiting[0].push_back(id);
                self.blocked.insert(to);
            }
        }
        for to in std::mem::take(&mut self.blocked) {
            self.send_waiting(cx, &to);
        }
        self.timers.first().map(|(due, _)| *due)
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        // As in the check of a new request, the receiver's share counts twice.
        let open = self.peers.values().map(|peer| peer.open).max().unwrap_or(0);
        let bytes = self.peers.values().map(|peer| peer.bytes).max().unwrap_or(0);
        visit("open requests", self.open.len() + open, MAX_OPEN);
        visit("open request bytes", self.bytes + bytes, MAX_BYTES);
        let windows = self.lanes.values().map(|lane| lane.in_window);
        visit("request window", windows.max().unwrap_or(0), WINDOW);
        PathDelay::visit_tables(self.peers.values().map(|peer| &peer.delay), visit);
    }
}
