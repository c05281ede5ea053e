//! Answers the fetches of others.
//!
//! Short answers are sent at once, so they never wait behind a long one. A long answer is sent once:
//! repeated fetches are ignored while it is under way.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_node::extension::{Context, Need, Transfer};
use swim_node::swim_core::MemberId;

use crate::fetch::DATAGRAM_BYTES;
use crate::frame::{Frame, Item, Request};
use crate::replica::Stamp;
use crate::send::{Datagrams, send};
use crate::store::Store;

/// Bytes from which the rest of an answer takes another stream.
const STREAM_BYTES: usize = 128 << 10;
/// Pause before the next try to open a stream.
const BUSY_PAUSE: Duration = Duration::from_millis(5);
/// Time after which an answer that found no stream is dropped, and the number of such answers.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
const MAX_ANSWERS: usize = 64;
/// Time after which a node checks whether it is too slow to pass on the data of others.
const RELAY_CHECK: Duration = Duration::from_millis(1_500);
/// It is if the answer would take longer than this, and so many times as long as its own fetch. It
/// may answer several members at a time.
const SLOW_ANSWER: Duration = Duration::from_secs(8);
const SLOW_FACTOR: u32 = 16;

/// The members that a peer has asked for, each with the history and the version that it has.
type Asked = BTreeMap<Arc<str>, (u64, u64)>;

/// A frame with answers that is under way.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) number: u64,
    pub(crate) to: MemberId,
    pub(crate) transfer: Transfer,
    pub(crate) len: usize,
    /// The version of this node's own data in it.
    pub(crate) own: Option<Stamp>,
    answered: Asked,
    /// When its progress is checked, if the peer can ask the owners instead.
    check: Option<Instant>,
}

/// The long answers to one peer that wait for room on its path.
#[derive(Debug)]
struct Waiting {
    peer: MemberId,
    asked: Asked,
    since: Instant,
}

/// The answers that wait for a stream, or are under way on one.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    waiting: VecDeque<Waiting>,
    sent: Vec<Sent>,
    /// The latest answers that were left to their owners.
    cancelled: VecDeque<(MemberId, Asked)>,
    next: Option<Instant>,
    last_number: u64,
}

fn answer<'a>(store: &'a Store, request: Request<'a>) -> Option<Item<'a>> {
    let replica = store.get_whole(request.member)?;
    let base = if request.history == replica.stamp.history { request.version } else { 0 };
    (base < replica.stamp.version).then(|| replica.item_since(request.member, base))
}

impl Answers {
    /// Sends the short answers, and queues the others.
    pub(crate) fn handle_fetch(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        from: &MemberId,
        need: Need,
        requests: Vec<Request<'_>>,
    ) {
        let (mut datagrams, mut long) = (Datagrams::default(), Asked::new());
        let mut room = if need == Need::Reliable { 0 } else { DATAGRAM_BYTES };
        let sent: Vec<&Sent> = self.under_way().filter(|sent| sent.to == *from).collect();
        for request in requests.into_iter().filter(|request| store.get(request.member).is_some()) {
            if store.is_partial(request.member) {
                // A long answer has a long timeout. The bare head makes the peer ask the owner at
                // once, and reliably, so it is not declined again.
                if need != Need::Reliable
                    && store.whole_size(request.member) > DATAGRAM_BYTES
                    && let Some(head) = store.head(request.member)
                {
                    datagrams.add(cx, from, &head);
                }
                continue;
            }
            let theirs = (request.history, request.version);
            if sent.iter().any(|sent| sent.answered.get(request.member) == Some(&theirs)) {
                continue;
            }
            if room > 0 {
                let Some(item) = answer(store, request) else { continue };
                // Long items use up the room too, which bounds the work for one fetch.
                room = room.saturating_sub(item.max_len().min(DATAGRAM_BYTES / 4));
                if Datagrams::fits(cx, &item) {
                    datagrams.add(cx, from, &item);
                    continue;
                }
            }
            long.insert(request.member.into(), theirs);
        }
        datagrams.flush(cx);
        if let Some(waiting) = self.waiting.iter_mut().find(|it| it.peer == *from) {
            waiting.asked.append(&mut long);
        } else if !long.is_empty() && self.waiting.len() < MAX_ANSWERS {
            self.waiting.push_back(Waiting { peer: from.clone(), asked: long, since: cx.now() });
            self.next = Some(cx.now());
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.sent.iter().filter_map(|sent| sent.check).chain(self.next).min()
    }

    /// Cancels answers with the data of others if this node is their bottleneck. The peers get the
    /// bare heads, and then ask the owners. `own_fetch` is the time in which this node gets such data.
    pub(crate) fn cancel_slow(&mut self, cx: &mut Context<'_>, store: &Store, own_fetch: Duration) {
        let now = cx.now();
        self.sent.retain(|sent| sent.transfer.is_under_way());
        let time_limit = SLOW_ANSWER.max(SLOW_FACTOR * own_fetch);
        for sent in &mut self.sent {
            let is_check_due = sent.check.take_if(|due| *due <= now).is_some();
            let bytes_due = sent.len as f64 * RELAY_CHECK.div_duration_f64(time_limit);
            if is_check_due && (sent.transfer.acknowledged() as f64) < bytes_due {
                sent.transfer.cancel();
                let heads = sent.answered.keys().filter_map(|it| store.head(it));
                send(cx, &sent.to, &Frame::Items(None, heads.collect()).encode());
                self.cancelled.truncate(MAX_ANSWERS - 1);
                self.cancelled.push_front((sent.to.clone(), sent.answered.clone()));
            }
        }
    }

    /// Returns true if the owners could give these answers, and the peer has not been left to them
    /// before. It may not reach them.
    fn can_leave_to_owners(&self, cx: &Context<'_>, peer: &MemberId, answered: &Asked) -> bool {
        let was_cancelled = |member: &str, theirs| {
            self.cancelled.iter().any(|(to, asked)| to == peer && asked.get(member) == Some(theirs))
        };
        cx.has_link(peer)
            && answered
                .iter()
                .all(|(name, theirs)| cx.is_peer(name) && !was_cancelled(name, theirs))
    }

    pub(crate) fn under_way(&self) -> impl Iterator<Item = &Sent> {
        self.sent.iter().filter(|sent| sent.transfer.is_under_way())
    }

    /// Cancels answers that are under way. Returns their peers, which ask again.
    pub(crate) fn cancel_if(&mut self, is_chosen: impl Fn(&Sent) -> bool) -> Vec<MemberId> {
        let chosen = self.sent.extract_if(.., |it| it.transfer.is_under_way() && is_chosen(it));
        chosen.inspect(|sent| sent.transfer.cancel()).map(|sent| sent.to).collect()
    }

    /// Sends one frame to each waiting peer whose path has room, unless it `must_wait`. The peers
    /// take turns.
    pub(crate) fn run(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        must_wait: impl Fn(&MemberId) -> bool,
    ) {
        let now = cx.now();
        if self.next.is_none_or(|next| next > now) {
            return;
        }
        let mut served = Vec::new();
        for mut waiting in std::mem::take(&mut self.waiting) {
            if now - waiting.since >= ANSWER_WAIT || !cx.is_peer(waiting.peer.as_str()) {
                continue;
            }
            if must_wait(&waiting.peer) || !cx.has_free_stream(&waiting.peer) {
                self.waiting.push_back(waiting);
                continue;
            }
            self.send_next_frame(cx, store, &mut waiting);
            if !waiting.asked.is_empty() {
                served.push(Waiting { since: now, ..waiting });
            }
        }
        self.waiting.extend(served);
        self.next = (!self.waiting.is_empty()).then(|| now + BUSY_PAUSE);
    }

    fn send_next_frame(&mut self, cx: &mut Context<'_>, store: &Store, waiting: &mut Waiting) {
        let (frame, answered) = next_frame(store, &mut waiting.asked);
        // The peer asks again if this is lost.
        let Ok(transfer) = cx.start_transfer(&waiting.peer, &frame) else { return };
        let name = cx.name().as_str();
        let is_relayed = self.can_leave_to_owners(cx, &waiting.peer, &answered);
        self.last_number += 1;
        self.sent.push(Sent {
            number: self.last_number,
            to: waiting.peer.clone(),
            transfer,
            len: frame.len(),
            own: store.get(name).filter(|_| answered.contains_key(name)).map(|it| it.stamp),
            answered,
            check: is_relayed.then(|| cx.now() + RELAY_CHECK),
        });
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("kv waiting answers", self.waiting.len(), MAX_ANSWERS);
        visit("kv cancelled answers", self.cancelled.len(), MAX_ANSWERS);
    }
}

/// Removes the members with the least data, and returns their answers with these members.
fn next_frame(store: &Store, asked: &mut Asked) -> (Vec<u8>, Asked) {
    let mut members: Vec<Arc<str>> = asked.keys().cloned().collect();
    members.sort_by_cached_key(|member| store.get(member).map(|it| it.snapshot.size()));
    let (mut frame, mut answered) = (Frame::Items(None, Vec::new()).encode(), Asked::new());
    for member in &members {
        let Some((history, version)) = asked.remove(member) else { continue };
        if let Some(item) = answer(store, Request { member, history, version }) {
            item.encode(&mut frame);
            answered.insert(Arc::clone(member), (history, version));
        }
        if frame.len() >= STREAM_BYTES {
            break;
        }
    }
    (frame, answered)
}
