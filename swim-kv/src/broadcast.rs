//! Sends a new version down the `tree`.
//!
//! Gossip would send every change several times to each member, and the tree sends it once. A lost
//! frame costs a whole branch its version, which `repair` then brings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::frame::Item;
use crate::replica::Stamp;
use crate::send::Datagrams;
use crate::store::Store;
use crate::tree::{Reach, Tree};

/// Least pause between two rounds, so that changes share datagrams.
const ROUND: Duration = Duration::from_millis(20);
/// Time for which a version is awaited that this node is to pass on.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of members whose versions wait.
const MAX_DUTIES: usize = 16_384;

/// A version that this node is to pass on, as soon as it has it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Duty {
    pub(crate) stamp: Stamp,
    /// The version that the members in the range probably have. `None` sends only the head.
    pub(crate) base: Option<u64>,
    pub(crate) reach: Reach,
}

/// The items for the children, by the depth of their branches.
#[derive(Default)]
struct ByDepth(BTreeMap<Option<u8>, Datagrams>);

impl ByDepth {
    fn add(&mut self, cx: &mut Context<'_>, children: Vec<(&MemberId, Reach)>, mut item: Item<'_>) {
        for (child, reach) in children {
            let (depth, range_end) = match reach {
                Reach::All => (None, None),
                Reach::Ring(end) => (None, Some(end)),
                Reach::Zones { depth, end } => (Some(depth), Some(end)),
            };
            item.range_end = range_end;
            self.0.entry(depth).or_insert_with(|| Datagrams::at_depth(depth)).add(cx, child, &item);
        }
    }

    fn flush(self, cx: &mut Context<'_>) {
        self.0.into_values().for_each(|datagrams| datagrams.flush(cx));
    }
}

/// The versions that wait for the next round.
#[derive(Debug, Default)]
pub(crate) struct Broadcast {
    pub(crate) tree: Tree,
    /// By owner, and by whether the reach ignores zones. A member that knows only one zone sends
    /// the one kind and others the other, and neither covers the other.
    duties: BTreeMap<(Arc<str>, bool), (Duty, Instant)>,
    last_round: Option<Instant>,
    next_round: Option<Instant>,
}

impl Broadcast {
    /// Adds a duty. It replaces an earlier one for the same member, so that the versions of a fast
    /// writer merge.
    pub(crate) fn add(&mut self, member: &str, mut duty: Duty, now: Instant) {
        let key = (member.into(), matches!(duty.reach, Reach::Ring(_)));
        match self.duties.get(&key) {
            Some((earlier, _)) if earlier.stamp.history == duty.stamp.history => {
                duty.base = duty.base.min(earlier.base);
                duty.reach = self.tree.wider(duty.reach, earlier.reach);
                // A member that lags behind a fast writer passes on what it has.
                duty.stamp = duty.stamp.min(earlier.stamp);
            }
            None if self.duties.len() >= MAX_DUTIES => return,
            _ => {}
        }
        self.duties.insert(key, (duty, now));
        self.wake(now);
    }

    /// Asks for a round, because a duty or its version has arrived.
    pub(crate) fn wake(&mut self, now: Instant) {
        if !self.duties.is_empty() {
            self.next_round = Some(self.last_round.map_or(now, |last| now.max(last + ROUND)));
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.next_round
    }

    /// Passes on the versions that this node has, if a round is due.
    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store) {
        let now = cx.now();
        if self.next_round.take_if(|due| *due <= now).is_none() {
            return;
        }
        self.last_round = Some(now);
        let mut by_depth = ByDepth::default();
        let mut duties = std::mem::take(&mut self.duties);
        duties.retain(|(member, _), (duty, since)| {
            let Some(replica) = store.get(member).filter(|it| it.stamp >= duty.stamp) else {
                return now - *since < MAX_WAIT;
            };
            let children = self.tree.children(duty.reach);
            let is_same_history = replica.stamp.history == duty.stamp.history;
            let has_changes = is_same_history && !children.is_empty() && !store.is_partial(member);
            let changes =
                duty.base.filter(|_| has_changes).map(|it| replica.item_since(member, it));
            let item = match changes {
                Some(item) if Datagrams::fits(cx, &item) => item,
                _ => replica.stamp.head(member, store.whole_size(member)),
            };
            by_depth.add(cx, children, item);
            false
        });
        self.duties = duties;
        by_depth.flush(cx);
    }

    /// Passes on the head of a version that this node still lacks. The members below it then know
    /// that their copies are old, and can ask the owner. The duty stays.
    pub(crate) fn announce(&self, cx: &mut Context<'_>, member: &str, head: &Item<'_>) {
        let mut by_depth = ByDepth::default();
        for ignores_zones in [false, true] {
            if let Some((duty, _)) = self.duties.get(&(member.into(), ignores_zones)) {
                by_depth.add(cx, self.tree.children(duty.reach), head.clone());
            }
        }
        by_depth.flush(cx);
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("kv broadcasts", self.duties.len(), MAX_DUTIES);
    }
}
