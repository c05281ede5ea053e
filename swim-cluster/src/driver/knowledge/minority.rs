//! Decides whether a node is on the small side of a partition.
//!
//! That looks the same as the failure of most hosts at once, so the node only marks its answers.
//! Only listed members count. The mark therefore ends when they return, are removed or expire.

use std::time::{Duration, Instant};

use swim_core::MemberState;
use swim_node::{MemberView, Members, NodeCore};

/// Stored deaths that are at most so much older than the last one have happened together.
const STORED_SPREAD: Duration = Duration::from_secs(5);
/// Time by which a death can precede the call that notices it.
const NOTICE_TIME: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Minority {
    /// The present loss has the deaths since so long before this time. Earlier ones have left the
    /// node in touch with most members, and so were no partition.
    loss: Option<(Instant, Duration)>,
    /// The numbers of live, dead and missing members at the last call.
    counts: [usize; 3],
    pub(super) holds: bool,
}

impl Minority {
    pub(super) fn new(members: &Members, now: Instant) -> Self {
        let last_death = members.views().failed().map(MemberView::age).min();
        let loss = last_death.map(|age| (now, age + STORED_SPREAD));
        Self { loss, counts: [0; 3], holds: false }
    }

    /// Follows the node after an input. O(n) only at a change while most members are lost.
    #[inline]
    pub(super) fn follow(&mut self, core: &NodeCore, now: fn() -> Instant) {
        let (members, has_loss) = (core.members(), core.protocol().has_recent_loss());
        if has_loss && self.loss.is_none() {
            self.loss = Some((now(), NOTICE_TIME));
        }
        let dead = members.count(MemberState::Dead) + members.failed_count();
        let (live, missing) = (members.live_count(), core.missing_count());
        let before = std::mem::replace(&mut self.counts, [live, dead, missing]);
        if before != self.counts {
            // A majority does not become a minority by leaves.
            let may_hold = self.holds || dead > before[1] || missing > before[2];
            // Half is enough for missing members, because agents with a wrong key miss them too.
            let is_outnumbered = || missing + self.count_deaths(members, now()) > live;
            self.holds = may_hold && (missing >= live || dead + missing > live && is_outnumbered());
        }
        if !has_loss && !self.holds {
            self.loss = None;
        }
    }

    /// Returns the number of listed members that have died in the present loss.
    fn count_deaths(&self, members: &Members, now: Instant) -> usize {
        let Some((noticed, lead)) = self.loss else { return 0 };
        let all = members.views().iter().chain(members.views().failed());
        all.filter(|it| it.state() == MemberState::Dead && it.age() <= now - noticed + lead).count()
    }
}
