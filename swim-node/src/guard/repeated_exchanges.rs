//! Skips comparisons of views that differ only in members that this node rejects.
//!
//! The view of a node that rejects members always differs from that of its peers. Anti-entropy
//! would send it the rejected members in each comparison. View hashes are sums, so the difference
//! of two hashes is a hash of what the views differ in. This module remembers the difference after
//! a comparison that changed nothing. Views with exactly that difference are not compared again.
//! Any other difference is compared, so no repair is lost.
//!
//! Only a member that this node chose for a comparison can add a difference, and only one per
//! comparison. An attacker is rarely chosen, and can hide only a difference that it knew
//! beforehand.

use std::collections::{HashSet, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{Digest, MemberId, MessageRef};
use swim_wire::Messages;

/// Maximum remembered differences. The oldest one is dropped first. All nodes that reject nobody
/// have one difference in common, and so do all nodes that reject the same members.
const MAX_DIFFERENCES: usize = 16;
/// Maximum members of one difference whose addresses are still being validated. It is more than a
/// datagram can report.
const MAX_PENDING: usize = 64;
/// Time after which this node compares views again, because rejected members may be accepted by
/// now.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(600);

/// The member that this node last asked to compare views.
#[derive(Debug, Clone, Copy)]
struct Partner {
    address: SocketAddr,
    /// Difference of the two views, once it is known.
    difference: Option<u64>,
}

/// Differences that consist of rejected members, and so are not worth a digest exchange.
#[derive(Debug, Default)]
pub(crate) struct RejectedDifferences {
    partner: Option<Partner>,
    /// Difference with members whose addresses are still being validated. It is remembered when all
    /// of them are rejected.
    pending: Option<(u64, HashSet<MemberId>)>,
    known: VecDeque<(u64, Instant)>,
    /// Whether the table was full, so that the differences may include members without room.
    was_full: bool,
}

impl RejectedDifferences {
    /// Notes that this node starts a digest exchange with a member.
    pub(crate) fn start_exchange(&mut self, with: SocketAddr) {
        self.partner = Some(Partner { address: with, difference: None });
    }

    /// Notes that this node sends another message of a digest exchange. A stream shows the host of
    /// its sender, but not the member. If `to` is another member on the partner's host, their
    /// answers look alike, so this node no longer has a partner.
    pub(crate) fn continue_exchange(&mut self, to: SocketAddr) {
        self.partner.take_if(|partner| partner.address.ip() == to.ip() && partner.address != to);
    }

    /// Returns true if a packet is from the partner, or came by stream from its host.
    pub(crate) fn is_partner(&self, from: SocketAddr, by_stream: bool) -> bool {
        let Some(Partner { address, .. }) = self.partner else { return false };
        address == from || (by_stream && address.ip() == from.ip())
    }

    /// Notes whether the member table has room. When it has room again, rejected members may be
    /// accepted, so everything is compared again.
    pub(crate) fn update_room(&mut self, has_room: bool) {
        if has_room && self.was_full {
            *self = Self::default();
        }
        self.was_full = !has_room;
    }

    /// Removes digests from a packet if the views differ only in rejected members, and returns how
    /// many. If the partner's digest stays, its difference is noted until the exchange ends. `own`
    /// is the hash of this node's view.
    pub(crate) fn remove_known(
        &mut self,
        messages: &mut Messages<'_>,
        is_partner: bool,
        own: u64,
        now: Instant,
    ) -> usize {
        let before = messages.len();
        messages.retain(|message| {
            let MessageRef::Digest { digest } = message else { return true };
            let difference = difference(digest, own);
            let position = self.known.iter().position(|(known, _)| *known == difference);
            if let Some(position) = position {
                let (_, since) = self.known[position];
                // The rejected members may be accepted by now. So an old difference is compared
                // again, but only with the partner: the member that this node has chosen.
                let is_retry_due = now.saturating_duration_since(since) >= RETRY_INTERVAL;
                if !is_partner || !is_retry_due {
                    return false;
                }
            }
            // The comparison goes on. Its result decides whether the difference is remembered.
            if is_partner && let Some(partner) = &mut self.partner {
                partner.difference = Some(difference);
                if let Some(position) = position {
                    self.known.remove(position);
                }
            }
            true
        });
        before - messages.len()
    }

    /// Ends the exchange, and remembers nothing. Call it if an update of the partner was accepted.
    pub(crate) fn handle_accepted(&mut self) {
        self.partner = None;
    }

    /// Ends the exchange, and remembers its difference. Call it if the partner requested nothing,
    /// and none of its updates was accepted. If the addresses of `pending` members are still being
    /// validated, the difference waits for their rejection, or is dropped if they are too many.
    pub(crate) fn handle_rejected(&mut self, pending: HashSet<MemberId>, now: Instant) {
        let Some(Partner { difference: Some(difference), .. }) = self.partner.take() else {
            return;
        };
        if pending.is_empty() {
            self.remember(difference, now);
        } else if pending.len() <= MAX_PENDING {
            self.pending = Some((difference, pending));
        }
    }

    /// Takes a rejected member off the pending difference, which is remembered once none is left.
    pub(crate) fn handle_rejected_member(&mut self, name: &str, now: Instant) {
        let Some((difference, members)) = &mut self.pending else { return };
        members.remove(&MemberId::from(name));
        if members.is_empty() {
            let difference = *difference;
            self.pending = None;
            self.remember(difference, now);
        }
    }

    fn remember(&mut self, difference: u64, now: Instant) {
        if self.known.len() >= MAX_DIFFERENCES {
            self.known.pop_front();
        }
        self.known.push_back((difference, now));
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("rejected differences", self.known.len(), MAX_DIFFERENCES);
        let pending = self.pending.as_ref().map_or(0, |(_, members)| members.len());
        visit("pending members of an exchange", pending, MAX_PENDING);
    }
}

/// Returns the difference between a received digest and a view with the hash `own`. A list of
/// versions covers only part of a view, so a sum over the list replaces the view hash.
fn difference(digest: &Digest, own: u64) -> u64 {
    let theirs = match digest {
        Digest::View { hash } => *hash,
        Digest::Buckets { hashes } => hashes.iter().copied().fold(0, u64::wrapping_add),
        Digest::Versions { of, buckets, versions } => {
            // Any mix will do, as long as the same list always gives the same number.
            let sum = |all: &[u32]| all.iter().fold(0u64, |sum, it| sum + u64::from(*it));
            (u64::from(*of) << 32).wrapping_add(sum(buckets)).rotate_left(20) ^ sum(versions)
        }
    };
    theirs.wrapping_sub(own)
}

/// Returns the number of updates in the `Delta`s of a packet.
pub(crate) fn count_differences(messages: &Messages<'_>) -> usize {
    let mut count = 0;
    for message in messages.iter() {
        if let MessageRef::Delta { updates, .. } = message {
            count += updates.len();
        }
    }
    count
}

/// Returns true if a `Delta` in the packet requests records that its sender lacks.
pub(crate) fn has_requests(messages: &Messages<'_>) -> bool {
    messages
        .iter()
        .any(|message| matches!(message, MessageRef::Delta { wanted, .. } if !wanted.is_empty()))
}

#[cfg(test)]
mod tests {
    use swim_core::GossipMessage;

    use super::*;

    const OWN: u64 = 1_000;
    const SECOND: Duration = Duration::from_secs(1);

    fn at(number: u8) -> SocketAddr {
        ([10, 0, 0, number], 7946).into()
    }

    fn view(hash: u64) -> Digest {
        Digest::View { hash }
    }

    fn buckets(hash: u64) -> Digest {
        Digest::Buckets { hashes: vec![u64::MAX - 1, hash, 2] }
    }

    fn versions(versions: &[u32]) -> Digest {
        Digest::Versions { of: 2, buckets: vec![1], versions: versions.to_vec() }
    }

    /// Returns true if a comparison from there is not removed.
    fn is_compared(
        differences: &mut RejectedDifferences,
        from: u8,
        digest: Digest,
        own: u64,
        now: Instant,
    ) -> bool {
        let is_partner = differences.is_partner(at(from), false);
        let ping = GossipMessage::Ping { seq: 1, from: "a".into() };
        let messages = [ping, GossipMessage::Digest { digest }];
        let mut messages = Messages::from(&messages[..]);
        let taken = differences.remove_known(&mut messages, is_partner, own, now);
        assert_eq!(messages.len(), 2 - taken);
        taken == 0
    }

    /// Runs a comparison in which all differences are rejected.
    fn reject_all(differences: &mut RejectedDifferences, hash: u64, now: Instant) {
        differences.start_exchange(at(2));
        assert!(is_compared(differences, 2, buckets(hash), OWN, now));
        differences.handle_rejected(HashSet::new(), now);
    }

    #[test]
    fn only_rejected_difference_is_skipped() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        reject_all(&mut differences, 1_500, now);
        for digest in [view, buckets] {
            assert!(!is_compared(&mut differences, 3, digest(1_500), OWN, now));
            assert!(
                !is_compared(&mut differences, 3, digest(1_700), OWN + 200, now),
                "both views changed alike"
            );
            assert!(
                is_compared(&mut differences, 3, digest(1_500), OWN + 200, now),
                "the peer lacks an update"
            );
            assert!(
                is_compared(&mut differences, 3, digest(1_700), OWN, now),
                "this node lacks one"
            );
        }
    }

    #[test]
    fn rejected_difference_is_compared_again_later() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        reject_all(&mut differences, 1_500, now);
        differences.start_exchange(at(2));
        assert!(!is_compared(
            &mut differences,
            2,
            buckets(1_500),
            OWN,
            now + RETRY_INTERVAL - SECOND
        ));
        let later = now + RETRY_INTERVAL;
        assert!(!is_compared(&mut differences, 3, view(1_500), OWN, later));
        reject_all(&mut differences, 1_500, later);
        assert!(!is_compared(&mut differences, 3, view(1_500), OWN, later));
        differences.start_exchange(at(2));
        assert!(is_compared(&mut differences, 2, buckets(1_500), OWN, later + RETRY_INTERVAL));
        differences.handle_accepted();
        assert!(is_compared(&mut differences, 3, view(1_500), OWN, later + RETRY_INTERVAL));
    }

    #[test]
    fn rejected_version_lists_are_skipped() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        differences.start_exchange(at(2));
        assert!(is_compared(&mut differences, 2, versions(&[7, 9]), OWN, now));
        differences.handle_rejected(HashSet::new(), now);
        assert!(!is_compared(&mut differences, 3, versions(&[9, 7]), OWN, now), "in any order");
        assert!(is_compared(&mut differences, 3, versions(&[9, 7]), OWN + 1, now));
        assert!(is_compared(&mut differences, 3, versions(&[9, 8]), OWN, now));
    }

    #[test]
    fn only_chosen_partner_adds_a_difference() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        differences.handle_rejected(HashSet::new(), now);
        assert!(
            is_compared(&mut differences, 2, buckets(1_500), OWN, now),
            "the peer was not chosen"
        );
        differences.handle_rejected(HashSet::new(), now);
        differences.start_exchange(at(2));
        differences.handle_rejected(HashSet::new(), now);
        assert!(differences.known.is_empty(), "the partner sent no digest");
        differences.start_exchange(at(2));
        assert!(is_compared(&mut differences, 3, buckets(1_500), OWN, now));
        differences.handle_rejected(HashSet::new(), now);
        assert!(differences.known.is_empty(), "another member sent the digest");
        reject_all(&mut differences, 1_500, now);
        assert!(is_compared(&mut differences, 2, buckets(1_600), OWN, now));
        differences.handle_rejected(HashSet::new(), now);
        assert_eq!(differences.known.len(), 1);
        let [near, far] = [SocketAddr::new(at(2).ip(), 50_000), at(3)];
        differences.start_exchange(at(2));
        assert!(differences.is_partner(near, true) && !differences.is_partner(near, false));
        assert!(!differences.is_partner(far, true));
    }

    #[test]
    fn difference_counts_after_pending_members_are_rejected() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        let names = |of: &[&str]| of.iter().map(|&name| MemberId::from(name)).collect();
        let open = |differences: &mut RejectedDifferences, but| {
            differences.start_exchange(at(2));
            assert!(is_compared(differences, 2, buckets(1_500), OWN, now));
            differences.handle_rejected(but, now);
        };
        open(&mut differences, names(&["a", "b"]));
        for name in ["x", "b", "b"] {
            differences.handle_rejected_member(name, now);
            assert!(
                is_compared(&mut differences, 3, view(1_500), OWN, now),
                "a may still be accepted"
            );
        }
        differences.handle_rejected_member("a", now);
        assert!(!is_compared(&mut differences, 3, view(1_500), OWN, now));
        // Larger sets of names are not kept.
        let mut differences = RejectedDifferences::default();
        open(&mut differences, (0..=MAX_PENDING).map(|name| MemberId(name.to_string())).collect());
        assert!(differences.pending.is_none());
    }

    #[test]
    fn accepted_difference_is_compared_again() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        differences.start_exchange(at(2));
        assert!(is_compared(&mut differences, 2, buckets(1_500), OWN, now));
        differences.handle_accepted();
        differences.handle_rejected(HashSet::new(), now);
        assert!(is_compared(&mut differences, 2, buckets(1_500), OWN, now));
    }

    #[test]
    fn free_room_clears_rejected_differences() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        differences.update_room(true);
        reject_all(&mut differences, 1_500, now);
        differences.update_room(true);
        assert!(!is_compared(&mut differences, 3, view(1_500), OWN, now), "the table was not full");
        differences.update_room(false);
        assert!(!is_compared(&mut differences, 3, view(1_500), OWN, now));
        differences.update_room(true);
        assert!(is_compared(&mut differences, 3, view(1_500), OWN, now));
    }

    #[test]
    fn rejected_differences_are_bounded() {
        let now = Instant::now();
        let mut differences = RejectedDifferences::default();
        for hash in 0..=MAX_DIFFERENCES as u64 {
            reject_all(&mut differences, 2_000 + hash, now);
        }
        assert_eq!(differences.known.len(), MAX_DIFFERENCES);
        assert!(
            is_compared(&mut differences, 3, view(2_000), OWN, now),
            "the oldest one was dropped"
        );
        assert!(!is_compared(&mut differences, 3, view(2_001), OWN, now));
    }
}
