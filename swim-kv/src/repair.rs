//! Finds the versions that the tree has not brought: after a loss, a partition or a join.
//!
//! ```text
//! Check    one hash of all versions; no answer if it is equal
//! Buckets  a hash for every few members
//! Heads    the versions in the buckets that differ, and then those of the other side
//! ```
//!
//! A node sends three checks after a change. An idle one adds a check to a probe every ten seconds,
//! which costs two bytes a second at any size. A node without any data sends none.

use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::broadcast::Broadcast;
use crate::frame::{Frame, Heads, MAX_BUCKETS};
use crate::send::send;
use crate::store::{Store, hash_name, hash_version};

/// Number of checks after a change.
const CHECKS: u32 = 3;
/// Time after which a change has passed the tree.
const FIRST_CHECK: Duration = Duration::from_millis(250);
const CHECK_INTERVAL: Duration = Duration::from_millis(750);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// Pause between two questions of a new member. Most peers do not know it at first.
const ASK_INTERVAL: Duration = Duration::from_millis(100);
/// Number of questions after which a peer's heads count although it is new too, and the pauses
/// grow.
const PATIENT_ASKS: u32 = 4;
/// Pause while the node waits for members from before its restart. These questions do not count.
const WAITING_INTERVAL: Duration = Duration::from_millis(250);
const MAX_ASK_INTERVAL: Duration = Duration::from_secs(5);
/// Time for the answer to a join to arrive, before the new member is greeted.
const GREETING_DELAY: Duration = Duration::from_millis(20);
const MAX_GREETINGS: usize = 64;
const MEMBERS_PER_BUCKET: usize = 4;
/// Number of copies that comparisons may visit in a second.
const MAX_VISITS: usize = 200_000;

/// Progress of the first fetch of the cluster's data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Start {
    /// This node has no peers.
    #[default]
    Alone,
    Asking {
        due: Instant,
        asks: u32,
    },
    /// A peer has sent all of its heads at this time.
    Fetching(Instant),
    Done,
}

/// The comparisons of this node.
#[derive(Debug, Default)]
pub(crate) struct Repair {
    pub(crate) start: Start,
    checks_left: u32,
    next_check: Option<Instant>,
    next_idle_check: Option<Instant>,
    /// Whether the next datagram that goes out anyway gets a check.
    is_fill_due: bool,
    /// New members that have contacted this node themselves, and when they are greeted.
    greetings: Vec<MemberId>,
    next_greeting: Option<Instant>,
    visits: Option<(Instant, usize)>,
}

fn bucket(member: &str, buckets: usize) -> usize {
    (hash_name(member) >> 32) as usize % buckets
}

fn bucket_hashes(store: &Store, buckets: usize) -> Vec<u32> {
    let mut hashes = vec![0_u32; buckets];
    for (member, replica) in store.iter() {
        let hash = &mut hashes[bucket(member, buckets)];
        *hash = hash.wrapping_add(hash_version(replica.stamp) as u32);
    }
    hashes
}

/// Returns the heads in the buckets that are marked.
fn heads<'a>(store: &'a Store, marks: &[u8]) -> Heads<'a> {
    let marked = store.iter().filter(|(member, _)| marks[bucket(member, marks.len())] != 0);
    Heads { items: marked.map(|(member, it)| it.head(member)).collect(), ..Heads::default() }
}

/// Returns one of the members that this node sends to anyway, so that it needs no new connection.
fn partner(cx: &mut Context<'_>, tree: &Broadcast) -> Option<MemberId> {
    let children = tree.children(cx.name().as_str(), None);
    match children.len() as u64 {
        0 => cx.random_peer(),
        count => Some(children[(cx.random() % count) as usize].0.clone()),
    }
}

impl Repair {
    /// Notes that some data has changed, or that a member has returned.
    pub(crate) fn handle_change(&mut self, now: Instant) {
        self.checks_left = CHECKS;
        self.next_check.get_or_insert(now + FIRST_CHECK);
        self.next_idle_check.get_or_insert(now + IDLE_INTERVAL);
    }

    /// Sends a check to a new member soon. It then knows a peer that accepts its frames.
    pub(crate) fn greet(&mut self, member: &str, now: Instant) {
        if self.start == Start::Done && self.greetings.len() < MAX_GREETINGS {
            self.greetings.push(member.into());
            self.next_greeting.get_or_insert(now + GREETING_DELAY);
        }
    }

    /// Returns the check for a datagram that goes out anyway.
    pub(crate) fn fill(&mut self, store: &Store, room: usize) -> Option<Vec<u8>> {
        let frame = self.is_fill_due.then(|| Frame::Check(store.hash()).encode());
        frame.filter(|frame| frame.len() <= room).inspect(|_| self.is_fill_due = false)
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let ask = if let Start::Asking { due, .. } = self.start { Some(due) } else { None };
        [ask, self.next_check, self.next_idle_check, self.next_greeting].into_iter().flatten().min()
    }

    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store, tree: &Broadcast) {
        let now = cx.now();
        let is_due = |time: &mut Option<Instant>| time.take_if(|due| *due <= now).is_some();
        let mut checked = Vec::new();
        if let Start::Asking { due, asks } = self.start
            && due <= now
        {
            let factor = 1 << asks.saturating_sub(PATIENT_ASKS).min(8);
            self.start = if cx.awaits_members() {
                // Peers that have restarted with this node lack the keys of the missing members.
                Start::Asking { due: now + WAITING_INTERVAL, asks: 0 }
            } else {
                let due = now + MAX_ASK_INTERVAL.min(ASK_INTERVAL * factor);
                Start::Asking { due, asks: asks.saturating_add(1) }
            };
            if let Some(peer) = partner(cx, tree) {
                send(cx, &peer, &Frame::Buckets(Vec::new()).encode());
            }
        }
        if is_due(&mut self.next_greeting) {
            checked.append(&mut self.greetings);
        }
        if is_due(&mut self.next_check) {
            self.checks_left -= 1;
            self.next_check = (self.checks_left > 0).then(|| now + CHECK_INTERVAL);
            checked.extend(partner(cx, tree));
        }
        if is_due(&mut self.next_idle_check) && !store.is_empty() {
            self.next_idle_check = Some(now + IDLE_INTERVAL);
            // No datagram has taken the last check, or datagrams do not arrive.
            let needs_frame = std::mem::replace(&mut self.is_fill_due, true);
            checked.extend(partner(cx, tree).filter(|it| needs_frame || cx.is_degraded(it)));
        }
        for peer in checked {
            send(cx, &peer, &Frame::Check(store.hash()).encode());
        }
    }

    /// Returns false if comparisons have taken too much time in this second.
    fn take_visits(&mut self, store: &Store, now: Instant) -> bool {
        self.visits.take_if(|(since, _)| now - *since >= Duration::from_secs(1));
        let (_, visits) = self.visits.get_or_insert((now, 0));
        let has_room = *visits < MAX_VISITS;
        *visits += store.iter().len();
        has_room
    }

    /// Starts a comparison with a peer whose data differs.
    pub(crate) fn compare(&mut self, cx: &mut Context<'_>, store: &Store, peer: &MemberId) {
        let buckets = match self.start {
            Start::Asking { .. } => 0,
            _ => (store.iter().len() / MEMBERS_PER_BUCKET).clamp(1, MAX_BUCKETS),
        };
        if buckets == 0 {
            send(cx, peer, &Frame::Buckets(Vec::new()).encode());
        } else if self.take_visits(store, cx.now()) {
            send(cx, peer, &Frame::Buckets(bucket_hashes(store, buckets)).encode());
        }
    }

    pub(crate) fn handle_buckets(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        from: &MemberId,
        theirs: &[u32],
    ) {
        if !self.take_visits(store, cx.now()) {
            return;
        }
        let is_all = theirs.is_empty();
        let ours = if is_all { Vec::new() } else { bucket_hashes(store, theirs.len()) };
        let differ = ours.iter().zip(theirs).map(|(ours, theirs)| u8::from(ours != theirs));
        let wanted: Vec<u8> = if is_all { vec![1] } else { differ.collect() };
        if wanted.contains(&1) {
            let is_synced = self.start == Start::Done;
            let heads = Heads { is_all, is_synced, wanted: &wanted, ..heads(store, &wanted) };
            send(cx, from, &Frame::Heads(heads).encode());
        }
    }

    /// Answers with the own heads. The caller handles the items.
    pub(crate) fn handle_heads(
        &mut self,
        cx: &mut Context<'_>,
        store: &Store,
        from: &MemberId,
        theirs: &Heads<'_>,
    ) {
        if let Start::Asking { asks, .. } = self.start
            && theirs.is_all
            && (theirs.is_synced || asks >= PATIENT_ASKS)
        {
            self.start = Start::Fetching(cx.now());
        }
        if !theirs.wanted.is_empty() && self.take_visits(store, cx.now()) {
            let ours = heads(store, theirs.wanted);
            if !ours.items.is_empty() {
                send(cx, from, &Frame::Heads(ours).encode());
            }
        }
    }
}
