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
//!
//! With zones, checks stay in the own zone, and one delegate of each zone also checks the delegates
//! of others. Each node sends one idle check a minute to any zone, because the delegates or the
//! members of one zone may be unable to reach each other.

use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::frame::{Frame, Heads, MAX_BUCKETS};
use crate::hash::hash_name;
use crate::send::send;
use crate::store::Store;
use crate::tree::Tree;

/// Number of checks after a change.
const CHECKS: u32 = 3;
/// Time after which a change has passed the tree.
const FIRST_CHECK: Duration = Duration::from_millis(250);
const CHECK_INTERVAL: Duration = Duration::from_millis(750);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// One of this many idle checks may go to another zone.
const FAR_CHECK_EVERY: u64 = 6;
/// Time for the answer to a join to arrive, before the new member is greeted.
const GREETING_DELAY: Duration = Duration::from_millis(20);
const MAX_GREETINGS: usize = 64;
const MEMBERS_PER_BUCKET: usize = 4;
/// Number of copies that comparisons may visit in a second.
const MAX_VISITS: usize = 200_000;

/// The comparisons of this node.
#[derive(Debug, Default)]
pub(crate) struct Repair {
    checks_left: u32,
    next_check: Option<Instant>,
    next_idle_check: Option<Instant>,
    /// Whether the next datagram that goes out anyway gets a check.
    pub(crate) is_fill_due: bool,
    /// Whether that datagram may go to another zone.
    may_fill_far: bool,
    idle_checks: u64,
    /// New members that have contacted this node themselves, and when they are greeted.
    greetings: Vec<MemberId>,
    next_greeting: Option<Instant>,
    visits: Option<(Instant, usize)>,
}

pub(crate) fn bucket(member: &str, buckets: usize) -> usize {
    (hash_name(member) >> 32) as usize % buckets
}

fn bucket_hashes(store: &Store, buckets: usize) -> Vec<u32> {
    let mut hashes = vec![0_u32; buckets];
    for (member, replica) in store.iter() {
        let hash = &mut hashes[bucket(member, buckets)];
        *hash = hash.wrapping_add(replica.stamp.hash() as u32);
    }
    hashes
}

/// Returns the heads in the buckets that are marked.
fn heads<'a>(store: &'a Store, marks: &[u8]) -> Heads<'a> {
    let marked = store.iter().filter(|(member, _)| marks[bucket(member, marks.len())] != 0);
    Heads { items: marked.map(|(member, it)| it.head(member)).collect(), ..Heads::default() }
}

/// Returns one of the members that this node sends to anyway, so that it needs no new connection.
pub(crate) fn partner(cx: &mut Context<'_>, tree: &Tree) -> Option<MemberId> {
    let neighbours = tree.neighbours();
    match neighbours.len() as u64 {
        0 => cx.random_peer(),
        count => Some(neighbours[(cx.random() % count) as usize].clone()),
    }
}

/// Returns the delegates that this node checks: that of the nearest branch of zones, and one more.
fn far_partners(cx: &mut Context<'_>, tree: &Tree) -> Vec<MemberId> {
    if !tree.is_delegate() {
        return Vec::new();
    }
    let mut delegates = tree.delegates(cx.random() as u32);
    let nearest = delegates.pop();
    let other = delegates.get(cx.random() as usize % delegates.len().max(1)).copied();
    nearest.into_iter().chain(other).cloned().collect()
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
        if self.greetings.len() < MAX_GREETINGS {
            self.greetings.push(member.into());
            self.next_greeting.get_or_insert(now + GREETING_DELAY);
        }
    }

    /// Returns the check for a datagram that goes out anyway.
    pub(crate) fn fill(
        &mut self,
        (store, tree): (&Store, &Tree),
        to: &MemberId,
        room: usize,
    ) -> Option<Vec<u8>> {
        let is_due = self.is_fill_due && (self.may_fill_far || !tree.is_in_other_zone(to));
        let frame = is_due.then(|| Frame::Check(store.hash()).encode());
        frame.filter(|frame| frame.len() <= room).inspect(|_| self.is_fill_due = false)
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        [self.next_check, self.next_idle_check, self.next_greeting].into_iter().flatten().min()
    }

    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store, tree: &Tree) {
        let now = cx.now();
        let is_due = |time: &mut Option<Instant>| time.take_if(|due| *due <= now).is_some();
        let mut checked = Vec::new();
        if is_due(&mut self.next_greeting) {
            checked.append(&mut self.greetings);
        }
        if is_due(&mut self.next_check) {
            self.checks_left -= 1;
            self.next_check = (self.checks_left > 0).then(|| now + CHECK_INTERVAL);
            checked.extend(partner(cx, tree));
            checked.extend(far_partners(cx, tree));
        }
        if is_due(&mut self.next_idle_check) && !store.is_empty() {
            self.next_idle_check = Some(now + IDLE_INTERVAL);
            // No datagram has taken the last check, or datagrams do not arrive.
            let needs_frame = std::mem::replace(&mut self.is_fill_due, true);
            checked.extend(partner(cx, tree).filter(|it| needs_frame || cx.has_lossy_path(it)));
            checked.extend(far_partners(cx, tree));
            // The name spreads the turns of the members over the minute.
            self.idle_checks += 1;
            let turn = self.idle_checks.wrapping_add(hash_name(cx.name().as_str()));
            self.may_fill_far = turn.is_multiple_of(FAR_CHECK_EVERY);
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
        let buckets = (store.iter().len() / MEMBERS_PER_BUCKET).clamp(1, MAX_BUCKETS);
        if self.take_visits(store, cx.now()) {
            send(cx, peer, &Frame::Buckets(bucket_hashes(store, buckets)).encode());
        }
    }

    pub(crate) fn handle_buckets(
        &mut self,
        cx: &mut Context<'_>,
        (store, is_synced): (&Store, bool),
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
        if !theirs.wanted.is_empty() && self.take_visits(store, cx.now()) {
            let ours = heads(store, theirs.wanted);
            if !ours.items.is_empty() {
                send(cx, from, &Frame::Heads(ours).encode());
            }
        }
    }
}
