//! Sends a new version down a tree, so that each member receives it once (El-Ansary et al.,
//! "Efficient broadcast in structured P2P networks", 2003).
//!
//! Gossip would send every change several times to each member. Here the members lie on a ring, by
//! the hashes of their names. A node splits its range of the ring at the members that are a half, a
//! quarter, an eighth of the ring ahead, and each of these covers the part up to the next one. A
//! node so talks to about log n members, and the views need not be equal. A lost frame costs a
//! whole range its version, which `repair` then brings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::replica::Stamp;
use crate::send::Datagrams;
use crate::store::{Store, hash_name};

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
    /// The end of the range; `None` for the whole ring.
    pub(crate) range_end: Option<u32>,
}

/// The tree, and the versions that wait for the next round.
#[derive(Debug, Default)]
pub(crate) struct Broadcast {
    /// The peers that are not suspected.
    ring: BTreeSet<(u32, MemberId)>,
    duties: BTreeMap<Arc<str>, (Duty, Instant)>,
    last_round: Option<Instant>,
    next_round: Option<Instant>,
}

fn point(name: &str) -> u32 {
    hash_name(name) as u32
}

impl Broadcast {
    pub(crate) fn set_peer(&mut self, name: &str, is_peer: bool) {
        let place = (point(name), name.into());
        let _ = if is_peer { self.ring.insert(place) } else { self.ring.remove(&place) };
    }

    /// Returns the members that split the range from this node to `end`, each with the end of its
    /// part. The farthest one comes first.
    pub(crate) fn children(&self, own: &str, end: Option<u32>) -> Vec<(&MemberId, u32)> {
        let own = point(own);
        let mut length = end.map_or(1 << 32, |end| u64::from(end.wrapping_sub(own)));
        let first_from = |distance: u32| {
            let after = self.ring.range((own.wrapping_add(distance), "".into())..).next();
            let (point, member) = after.or(self.ring.first())?;
            Some((member, point.wrapping_sub(own))).filter(|(_, found)| *found >= distance)
        };
        let Some((_, nearest)) = first_from(1) else { return Vec::new() };
        let mut children = Vec::new();
        for least in (0..32).rev().map(|bit| 1 << bit) {
            if length <= nearest.into() {
                break;
            }
            if u64::from(least) < length
                && let Some((member, distance)) = first_from(least)
                && u64::from(distance) < length
            {
                children.push((member, own.wrapping_add(length as u32)));
                length = distance.into();
            }
        }
        children
    }

    /// Adds a duty. It replaces an earlier one for the same member, so that the versions of a fast
    /// writer merge.
    pub(crate) fn add(&mut self, member: &str, mut duty: Duty, now: Instant) {
        match self.duties.get(member) {
            Some((earlier, _)) if earlier.stamp.history == duty.stamp.history => {
                duty.base = duty.base.min(earlier.base);
                // A member that lags behind a fast writer passes on what it has.
                duty.stamp = duty.stamp.min(earlier.stamp);
            }
            None if self.duties.len() >= MAX_DUTIES => return,
            _ => {}
        }
        self.duties.insert(member.into(), (duty, now));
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
        let mut datagrams = Datagrams::default();
        let mut duties = std::mem::take(&mut self.duties);
        duties.retain(|member, (duty, since)| {
            let Some(replica) = store.get(member).filter(|it| it.stamp >= duty.stamp) else {
                return now - *since < MAX_WAIT;
            };
            let children = self.children(cx.name().as_str(), duty.range_end);
            let is_same = replica.stamp.history == duty.stamp.history;
            let base = duty.base.filter(|_| is_same && !children.is_empty());
            let item = base.map(|base| replica.item_since(member, base));
            let item = item.filter(|item| Datagrams::fits(cx, item));
            let mut item = item.unwrap_or_else(|| replica.head(member));
            for (child, end) in children {
                item.range_end = Some(end);
                datagrams.add(cx, child, &item);
            }
            false
        });
        self.duties = duties;
        datagrams.flush(cx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tree_reaches_each_member_once() {
        for size in [1, 2, 3, 10, 300] {
            let names: Vec<String> = (0..size).map(|number| format!("n{number}")).collect();
            let (mut open, mut reached) = (vec![(names[0].clone(), None, 0)], Vec::new());
            while let Some((own, end, depth)) = open.pop() {
                let mut tree = Broadcast::default();
                names.iter().for_each(|name| tree.set_peer(name, *name != own));
                let children = tree.children(&own, end);
                assert!(children.len() <= 12 && depth <= 12);
                let next = |(it, end): (&MemberId, u32)| (it.0.clone(), Some(end), depth + 1);
                open.extend(children.into_iter().map(next));
                reached.push(own);
            }
            assert_eq!(reached.len(), size);
            assert_eq!(reached.iter().collect::<BTreeSet<_>>().len(), size);
        }
    }
}
