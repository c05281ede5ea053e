//! Fetches the versions that this node lacks, and answers the fetches of others.
//!
//! Each member's data is asked for and answered on its own, the smallest first. Short answers go by
//! datagram, so they never wait behind a stream.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::frame::{Frame, Item, Request};
use crate::replica::Stamp;
use crate::send::{Datagrams, send};
use crate::store::{Age, Store};
use crate::tree::Tree;

/// Time for the answer to a first fetch. It doubles with each further one.
const TIMEOUT: Duration = Duration::from_millis(300);
/// Further time for a byte that is expected by stream: 4 s for a megabyte.
const TIME_PER_BYTE: Duration = Duration::from_micros(4);
/// Further time for a byte after the first fetch, and its limit. The link may be slow, and a
/// further answer would compete with the one that is on its way until its stream times out.
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(20);
const MAX_SLOW_TIME: Duration = Duration::from_secs(20);
/// Number of fetches of one version. After them, `repair` finds it again.
const MAX_TRIES: u32 = 5;
/// Time for which a version waits until membership knows its owner.
const EARLY_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of missing versions, and of those among them whose owner is not known.
const MAX_WANTS: usize = 65_536;
const MAX_EARLY_WANTS: usize = 4_096;
/// Bytes of one answer that go by datagram.
const DATAGRAM_BYTES: usize = 8 << 10;
/// Bytes from which the rest of an answer takes another stream.
const STREAM_BYTES: usize = 256 << 10;
/// Pause before the next try to open a stream.
const BUSY_PAUSE: Duration = Duration::from_millis(5);
/// Time after which an answer that found no stream is dropped, and the number of such answers.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
const MAX_ANSWERS: usize = 64;

/// A version that this node lacks.
#[derive(Debug)]
struct Want {
    stamp: Stamp,
    size: usize,
    /// The member that has announced it.
    source: MemberId,
    since: Instant,
    due: Instant,
    tries: u32,
}

/// The versions that this node lacks.
#[derive(Debug, Default)]
pub(crate) struct Fetcher {
    wants: BTreeMap<Arc<str>, Want>,
    next: Option<Instant>,
}

fn is_peer(cx: &Context<'_>, member: &MemberId) -> bool {
    cx.peers().binary_search(member).is_ok()
}

impl Fetcher {
    /// Notes a version that `source` has.
    pub(crate) fn want(
        &mut self,
        (member, source): (&str, &MemberId),
        (stamp, size, age): (Stamp, usize, Age),
        now: Instant,
    ) {
        let max = if age == Age::Early { MAX_EARLY_WANTS } else { MAX_WANTS };
        if let Some(want) = self.wants.get_mut(member) {
            if stamp > want.stamp {
                (want.stamp, want.size, want.source) = (stamp, size, source.clone());
            }
        } else if self.wants.len() < max {
            let want = Want { stamp, size, source: source.clone(), since: now, due: now, tries: 0 };
            self.wants.insert(member.into(), want);
            self.next = Some(now);
        }
    }

    /// Notes that the copy of a member is at this stamp now.
    pub(crate) fn handle_progress(&mut self, member: &str, stamp: Stamp, now: Instant) {
        match self.wants.get_mut(member) {
            Some(want) if want.stamp > stamp => {
                (want.since, want.due, want.tries, self.next) = (now, now, 0, Some(now));
            }
            _ => self.give_up(member),
        }
    }

    /// Asks again at once: membership knows more, or the answer could not be used.
    pub(crate) fn retry(&mut self, member: &str, only_first: bool, now: Instant) {
        if let Some(want) = self.wants.get_mut(member).filter(|it| it.tries == 0 || !only_first) {
            (want.due, self.next) = (now, Some(now));
        }
    }

    pub(crate) fn give_up(&mut self, member: &str) {
        self.wants.remove(member);
    }

    /// Returns the missing versions of known members, and since when each is missing.
    pub(crate) fn open(&self) -> impl Iterator<Item = Instant> {
        self.wants.values().filter(|want| want.tries > 0).map(|want| want.since)
    }

    pub(crate) fn is_wanted(&self, member: &str) -> bool {
        self.wants.contains_key(member)
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.next
    }

    /// Sends the fetches that are due.
    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store, tree: &Tree) {
        let now = cx.now();
        if self.next.is_none_or(|next| next > now) {
            return;
        }
        let mut due: BTreeMap<MemberId, Vec<(&str, &mut Want)>> = BTreeMap::new();
        self.wants.retain(|member, want| match store.age(cx.members(), member, want.stamp) {
            Age::Old => false,
            Age::Early => {
                want.due = want.since + EARLY_WAIT;
                now < want.due
            }
            Age::New => want.due > now || want.tries < MAX_TRIES,
        });
        for (member, want) in self.wants.iter_mut().filter(|(_, want)| want.due <= now) {
            // The owner has every version, and a signature that is valid now.
            let owner = MemberId::from(&**member);
            // One lost datagram is no reason to fetch from another zone.
            let is_farther = tree.is_in_other_zone(&owner) && !tree.is_in_other_zone(&want.source);
            let is_owners_turn = want.tries % 2 == 1 && (want.tries > 1 || !is_farther);
            let asks_owner = is_owners_turn || !is_peer(cx, &want.source);
            let source =
                if asks_owner && is_peer(cx, &owner) { owner } else { want.source.clone() };
            due.entry(source).or_default().push((member, want));
        }
        for (source, wants) in due {
            fetch(cx, store, &source, wants);
        }
        self.next = self.wants.values().map(|want| want.due).min();
    }
}

fn fetch(
    cx: &mut Context<'_>,
    store: &Store,
    source: &MemberId,
    mut wants: Vec<(&str, &mut Want)>,
) {
    wants.sort_by_key(|(_, want)| want.size);
    let is_long_wait = |want: &Want| want.tries > 0 && want.size > DATAGRAM_BYTES;
    let by_stream = wants.iter().any(|(_, want)| want.tries >= 2 || is_long_wait(want));
    let (mut requests, mut bytes) = (Vec::new(), 0_u32);
    for (member, want) in wants {
        let Stamp { history, version, .. } =
            store.get(member).map(|it| it.stamp).unwrap_or_default();
        let size = want.size.try_into().unwrap_or(u32::MAX);
        if history != want.stamp.history {
            bytes = bytes.saturating_add(size);
        }
        want.due = cx.now() + TIMEOUT * (1 << want.tries) + TIME_PER_BYTE * bytes;
        if is_long_wait(want) {
            want.due += MAX_SLOW_TIME.min(SLOW_TIME_PER_BYTE * size);
        }
        want.tries += 1;
        requests.push(Request { member, history, version });
    }
    let frame = Frame::Fetch { by_stream, requests }.encode();
    // A large answer has a long timeout, so its fetch must not be lost.
    let needs_stream = by_stream || bytes as usize > DATAGRAM_BYTES;
    if !needs_stream || cx.send_by_stream(source, &frame).is_err() {
        send(cx, source, &frame);
    }
}

/// The members that a peer has asked for, each with the history and the version that it has.
type Asked = BTreeMap<Arc<str>, (u64, u64)>;

/// The answers that wait for a stream.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    waiting: VecDeque<(MemberId, Asked, Instant)>,
    next: Option<Instant>,
}

fn answer<'a>(store: &'a Store, request: Request<'a>) -> Option<Item<'a>> {
    let replica = store.get(request.member)?;
    let base = if request.history == replica.stamp.history { request.version } else { 0 };
    (base < replica.stamp.version).then(|| replica.item_since(request.member, base))
}

impl Answers {
    /// Sends the short answers, and queues the others.
    pub(crate) fn handle_fetch(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        (from, by_stream): (&MemberId, bool),
        requests: Vec<Request<'_>>,
    ) {
        let (mut datagrams, mut long) = (Datagrams::default(), Asked::new());
        let mut room = if by_stream { 0 } else { DATAGRAM_BYTES };
        for request in requests.into_iter().filter(|request| store.get(request.member).is_some()) {
            if room > 0 {
                let Some(item) = answer(store, request) else { continue };
                // Long items use up the room too, which bounds the work for one fetch.
                room = room.saturating_sub(item.max_len().min(DATAGRAM_BYTES / 4));
                if Datagrams::fits(cx, &item) {
                    datagrams.add(cx, from, &item);
                    continue;
                }
            }
            long.insert(request.member.into(), (request.history, request.version));
        }
        datagrams.flush(cx);
        if let Some((_, asked, _)) = self.waiting.iter_mut().find(|(peer, ..)| peer == from) {
            asked.append(&mut long);
        } else if !long.is_empty() && self.waiting.len() < MAX_ANSWERS {
            self.waiting.push_back((from.clone(), long, cx.now()));
            self.next = Some(cx.now());
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.next
    }

    /// Sends one frame to each waiting peer for which a stream is free. The peers take turns.
    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store) {
        let now = cx.now();
        if self.next.is_none_or(|next| next > now) {
            return;
        }
        let mut served = Vec::new();
        for (peer, mut asked, since) in std::mem::take(&mut self.waiting) {
            if now - since >= ANSWER_WAIT || !is_peer(cx, &peer) {
                continue;
            }
            if !cx.has_free_stream(&peer) {
                self.waiting.push_back((peer, asked, since));
                continue;
            }
            // The peer asks again if this is lost.
            let _ = cx.send_by_stream(&peer, &next_frame(store, &mut asked));
            served.extend((!asked.is_empty()).then_some((peer, asked, now)));
        }
        self.waiting.extend(served);
        self.next = (!self.waiting.is_empty()).then(|| now + BUSY_PAUSE);
    }
}

/// Removes the members with the least data, and returns their answers.
fn next_frame(store: &Store, asked: &mut Asked) -> Vec<u8> {
    let mut members: Vec<Arc<str>> = asked.keys().cloned().collect();
    members.sort_by_cached_key(|member| store.get(member).map(|it| it.snapshot.size()));
    let mut frame = Frame::Items(None, Vec::new()).encode();
    for member in &members {
        let Some((history, version)) = asked.remove(member) else { continue };
        if let Some(item) = answer(store, Request { member, history, version }) {
            item.encode(&mut frame);
        }
        if frame.len() >= STREAM_BYTES {
            break;
        }
    }
    frame
}
