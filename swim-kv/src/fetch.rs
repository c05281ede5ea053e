//! Fetches the versions that this node lacks.
//!
//! Each member's data is asked for on its own, the smallest first. While parts of a long answer
//! arrive, no other member is asked for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_node::extension::{Context, Need};
use swim_node::swim_core::MemberId;

use crate::broadcast::Broadcast;
use crate::frame::{Frame, Item, Request};
use crate::missing::Missing;
use crate::replica::Stamp;
use crate::send::{send, send_reliably};
use crate::store::{Age, Store, has_departed};
use crate::tree::Tree;

/// Time for the answer to a first fetch. It doubles with each further one.
const TIMEOUT: Duration = Duration::from_millis(300);
/// Further time for a byte that is expected by stream: 4 s for a megabyte.
const TIME_PER_BYTE: Duration = Duration::from_micros(4);
/// Further time for a byte after the first fetch from a member without a link, and its limit. A
/// further answer would compete with the one that is on its way until its stream times out.
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(20);
const MAX_SLOW_TIME: Duration = Duration::from_secs(20);
/// Number of fetches of one version. After them, `repair` finds it again.
const MAX_TRIES: u32 = 5;
/// Number of unanswered fetches after which datagrams may be blocked.
const SILENT_TRIES: u32 = 2;
/// Number of fetches of a long answer from one member with a link, before the owner is asked. On a
/// slow path, the first part takes a while.
const LINK_TRIES: u32 = 3;
/// Time after which a fetch is repeated although parts arrive. They may belong to other answers.
const RECEIVING_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a version waits until membership knows its owner.
const EARLY_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of missing versions, and of those among them whose owner is not known.
const MAX_WANTS: usize = 65_536;
const MAX_EARLY_WANTS: usize = 4_096;
/// Bytes of one answer that go by datagram.
pub(crate) const DATAGRAM_BYTES: usize = 8 << 10;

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
    /// The member that got the last fetch, and when.
    asked: Option<(MemberId, Instant)>,
    /// Whether a part of a long frame of that member had arrived at the last check.
    is_arriving: bool,
}

impl Want {
    fn is_long(&self) -> bool {
        self.size > DATAGRAM_BYTES
    }

    fn is_receiving(&self, cx: &Context<'_>) -> bool {
        self.asked.as_ref().is_some_and(|(member, _)| cx.is_receiving_from(member))
    }

    /// Returns true at the try before which the version should have begun to arrive.
    fn is_overdue(&self) -> bool {
        self.tries == if self.is_long() { LINK_TRIES } else { SILENT_TRIES }
    }

    /// Returns the member to ask now, or `None` while the answer seems to arrive.
    fn next_source(&mut self, cx: &Context<'_>, owner: &str, tree: &Tree) -> Option<MemberId> {
        let was_arriving = std::mem::take(&mut self.is_arriving);
        // Only a link shows the progress of a long answer.
        if let Some((member, asked_at)) = &self.asked
            && self.is_long()
            && cx.is_peer(member.as_str())
            && cx.has_link(member)
        {
            self.is_arriving = cx.is_receiving_from(member);
            if self.is_arriving {
                (self.due, self.tries) = (cx.now() + TIMEOUT, 1);
                return (cx.now() - *asked_at >= RECEIVING_TIMEOUT).then(|| member.clone());
            }
            if self.tries < LINK_TRIES && !was_arriving {
                return Some(member.clone());
            }
        }
        // The owner has every version, and a signature that is valid now.
        let owner = MemberId::from(owner);
        // One lost datagram is no reason to fetch from another zone.
        let is_farther = tree.is_in_other_zone(&owner) && !tree.is_in_other_zone(&self.source);
        let is_owners_turn = self.tries % 2 == 1 && (self.tries > 1 || !is_farther);
        let asks_owner = is_owners_turn || was_arriving || !cx.is_peer(self.source.as_str());
        Some(if asks_owner && cx.is_peer(owner.as_str()) { owner } else { self.source.clone() })
    }
}

/// The versions that this node lacks.
#[derive(Debug, Default)]
pub(crate) struct Fetcher {
    wants: BTreeMap<Arc<str>, Want>,
    /// The time that the last fetch of a long map has taken.
    pub(crate) last_duration: Duration,
    next: Option<Instant>,
}

impl Fetcher {
    /// Notes a version that `source` has.
    pub(crate) fn want(
        &mut self,
        member: &str,
        source: &MemberId,
        stamp: Stamp,
        size: usize,
        age: Age,
        now: Instant,
    ) {
        let max = if age == Age::Early { MAX_EARLY_WANTS } else { MAX_WANTS };
        if let Some(want) = self.wants.get_mut(member) {
            if stamp > want.stamp {
                (want.stamp, want.size, want.source) = (stamp, size, source.clone());
            }
        } else if self.wants.len() < max {
            let want = Want {
                stamp,
                size,
                source: source.clone(),
                since: now,
                due: now,
                tries: 0,
                asked: None,
                is_arriving: false,
            };
            self.wants.insert(member.into(), want);
            self.next = Some(now);
        }
    }

    /// Notes that the copy of a member is at this stamp now.
    pub(crate) fn handle_progress(&mut self, member: &str, stamp: Stamp, now: Instant) {
        let Some(want) = self.wants.get_mut(member) else { return };
        if want.is_long() {
            self.last_duration = now - want.since;
        }
        if want.stamp <= stamp {
            return self.give_up(member);
        }
        // A later version is still missing, and its tries start anew.
        (want.since, want.due, want.tries) = (now, now, 0);
        (want.asked, want.is_arriving) = (None, false);
        self.next = Some(now);
    }

    /// Asks again at once: membership knows more, or the answer could not be used.
    pub(crate) fn retry(&mut self, member: &str, only_first: bool, now: Instant) {
        if let Some(want) = self.wants.get_mut(member).filter(|it| it.tries == 0 || !only_first) {
            (want.due, want.asked, self.next) = (now, None, Some(now));
        }
    }

    /// Asks the parent in the tree at once, if its head follows one that went ahead of the version:
    /// its own, or that beside a leave.
    pub(crate) fn handle_tree_head(
        &mut self,
        cx: &Context<'_>,
        member: &str,
        from: &MemberId,
        stamp: Stamp,
    ) {
        if let Some(want) = self.wants.get_mut(member)
            && want.stamp == stamp
            && (want.source == *from || has_departed(cx, member))
            && !want.is_receiving(cx)
        {
            (want.source, want.tries) = (from.clone(), 0);
            self.retry(member, true, cx.now());
        }
    }

    /// Asks the owner at once, because the member that was asked is too slow or lacks keys.
    pub(crate) fn handle_decline(&mut self, member: &str, from: &MemberId, now: Instant) {
        let Some(want) = self.wants.get_mut(member) else { return };
        if want.asked.as_ref().is_some_and(|(asked, _)| asked == from) {
            want.asked = None;
            // With these tries used up, the next one goes to the owner.
            want.tries = LINK_TRIES;
            want.due = now;
            self.next = Some(now);
        }
    }

    /// Handles a change of a member, after which its version may be known or outdated.
    pub(crate) fn follow_member(&mut self, cx: &Context<'_>, store: &Store, member: &str) {
        let Some(want) = self.wants.get(member) else { return };
        match store.age(cx, member, want.stamp) {
            Age::Old => self.give_up(member),
            _ => self.retry(member, true, cx.now()),
        }
    }

    pub(crate) fn give_up(&mut self, member: &str) {
        self.wants.remove(member);
    }

    pub(crate) fn wanted_head<'a>(&self, member: &'a str) -> Option<Item<'a>> {
        self.wants.get(member).map(|want| want.stamp.head(member, want.size))
    }

    /// Returns the members whose versions are on their way, with the size of each.
    pub(crate) fn wanted_sizes(&self) -> impl Iterator<Item = (&str, usize)> {
        self.wants.iter().map(|(member, want)| (&**member, want.size))
    }

    pub(crate) fn is_wanted(&self, member: &str) -> bool {
        self.wants.contains_key(member)
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.next
    }

    /// Sends the fetches that are due.
    pub(crate) fn run(
        &mut self,
        cx: &mut Context<'_>,
        store: &mut Store,
        broadcast: &Broadcast,
        missing: &mut Missing,
    ) {
        let now = cx.now();
        if self.next.is_none_or(|next| next > now) {
            return;
        }
        let mut due: BTreeMap<MemberId, Vec<(&str, &mut Want)>> = BTreeMap::new();
        self.wants.retain(|member, want| {
            if want.due > now {
                return true;
            }
            match store.age(cx, member, want.stamp) {
                Age::Old => false,
                Age::Early => {
                    want.due = want.since + EARLY_WAIT;
                    now < want.due
                }
                Age::New => want.tries < MAX_TRIES || want.is_long() && want.is_receiving(cx),
            }
        });
        for (member, want) in self.wants.iter_mut().filter(|(_, want)| want.due <= now) {
            if let Some(source) = want.next_source(cx, member, &broadcast.tree) {
                missing.add(cx, store, member, want.stamp, &source);
                if want.is_overdue() {
                    broadcast.announce(cx, member, &want.stamp.head(member, want.size));
                }
                due.entry(source).or_default().push((member, want));
            }
        }
        for (source, wants) in due {
            fetch(cx, store, &source, wants);
        }
        self.next = self.wants.values().map(|want| want.due).min();
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("kv fetches", self.wants.len(), MAX_WANTS);
        visit("kv early fetches", self.wants.len(), MAX_EARLY_WANTS);
    }
}

fn fetch(
    cx: &mut Context<'_>,
    store: &Store,
    source: &MemberId,
    mut wants: Vec<(&str, &mut Want)>,
) {
    wants.sort_by_key(|(_, want)| want.size);
    let has_link = cx.has_link(source);
    let is_long_retry = |want: &Want| want.tries > 0 && want.is_long();
    let is_late = wants.iter().any(|(_, want)| want.tries >= SILENT_TRIES || is_long_retry(want));
    let need = if is_late { Need::Reliable } else { Need::BestEffort };
    if wants.iter().any(|(_, it)| it.tries >= SILENT_TRIES && it.size < cx.max_datagram_frame()) {
        cx.report_silence(source);
    }
    let (mut requests, mut queued_bytes) = (Vec::new(), 0_u32);
    for (member, want) in wants {
        let base = store.get(member).filter(|_| !store.needs_whole_map(cx, member, source));
        let Stamp { history, version, .. } = base.map(|it| it.stamp).unwrap_or_default();
        let size = want.size.try_into().unwrap_or(u32::MAX);
        // A link shows that a long answer arrives, but not that many short ones wait in line.
        if history != want.stamp.history && !(has_link && want.is_long()) {
            queued_bytes = queued_bytes.saturating_add(size);
        }
        want.due = cx.now() + TIMEOUT * (1 << want.tries) + TIME_PER_BYTE * queued_bytes;
        if is_long_retry(want) && !has_link {
            want.due += MAX_SLOW_TIME.min(SLOW_TIME_PER_BYTE * size);
        }
        want.tries += 1;
        want.asked = Some((source.clone(), cx.now()));
        requests.push(Request { member, history, version });
    }
    let frame = Frame::Fetch { need, requests }.encode();
    // A large answer has a long timeout, so its fetch must not be lost.
    if is_late || queued_bytes as usize > DATAGRAM_BYTES {
        send_reliably(cx, source, &frame);
    } else {
        send(cx, source, &frame);
    }
}
