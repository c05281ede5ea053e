//! Decides whether a node is on the small side of a partition.
//!
//! That looks the same as the failure of most hosts at once, so the node only marks its answers. A
//! *loss* is a row of deaths whose suspicions overlap. The node is in a minority while one loss has
//! taken over half of the former members. Only listed members count, so the mark ends when they
//! return, are removed or expire. It also ends when newcomers have restored the former size.

use std::time::{Duration, Instant};

use swim_core::MemberState;
use swim_node::{MemberView, Members, NodeCore};

/// Stored deaths that are at most so much older than the last one have happened together.
const STORED_SPREAD: Duration = Duration::from_secs(5);
/// The same for deaths without a suspicion. Also the time by which a death can precede its notice.
const CRASH_SPREAD: Duration = Duration::from_millis(250);
/// Time for the keys of the members that have returned.
const RETURN_TIME: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counts {
    alive: usize,
    suspect: usize,
    dead: usize,
    missing: usize,
}

impl Counts {
    #[inline]
    fn of(core: &NodeCore) -> Self {
        let members = core.members();
        Self {
            alive: members.count(MemberState::Alive),
            suspect: members.count(MemberState::Suspect),
            dead: members.count(MemberState::Dead) + members.failed_count(),
            missing: core.missing_count(),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Loss {
    /// It has the deaths from `lead` before this time on.
    noticed: Instant,
    lead: Duration,
    last_death: Instant,
    /// Whether it lasts since a restart. The members that have not been seen since are lost too.
    is_restart: bool,
}

impl Loss {
    /// Returns the number of listed members that have died in this loss. O(n).
    fn deaths(&self, members: &Members, now: Instant) -> usize {
        let all = members.views().iter().chain(members.views().failed());
        let is_recent = |it: &MemberView| it.age() <= now - self.noticed + self.lead;
        all.filter(|it| it.state() == MemberState::Dead && is_recent(it)).count()
    }
}

#[derive(Debug)]
pub(super) struct Minority {
    /// The number of live members before the present loss.
    size: usize,
    loss: Option<Loss>,
    counts: Counts,
    is_outnumbered: bool,
    /// The mark lasts until then, after members have returned.
    return_end: Instant,
    pub(super) holds: bool,
}

impl Minority {
    pub(super) fn new(core: &NodeCore, now: Instant) -> Self {
        let last_death = core.members().views().failed().map(MemberView::age).min();
        let lead = last_death.unwrap_or_default() + STORED_SPREAD;
        let loss = Loss { noticed: now, lead, last_death: now, is_restart: true };
        let deaths = loss.deaths(core.members(), now);
        // The members that have left may have been the majority at those deaths.
        let leaves = if deaths > 0 { core.recently_left().count() } else { 0 };
        Self {
            size: 1 + core.all_missing().len() + deaths + leaves,
            loss: Some(loss),
            counts: Counts { alive: 0, ..Counts::of(core) },
            is_outnumbered: false,
            return_end: now,
            holds: false,
        }
    }

    /// Follows the node after an input. O(n) only at a change while most members are lost.
    #[inline]
    pub(super) fn follow(&mut self, core: &NodeCore, now: fn() -> Instant) {
        let counts = Counts::of(core);
        if counts != self.counts || self.loss.is_some() {
            self.update(core, counts, now());
        }
    }

    fn update(&mut self, core: &NodeCore, counts: Counts, now: Instant) {
        let before = std::mem::replace(&mut self.counts, counts);
        if counts.dead > before.dead {
            let new = Loss { noticed: now, lead: CRASH_SPREAD, last_death: now, is_restart: false };
            self.loss.get_or_insert(new).last_death = now;
        }
        if let Some(loss) = self.loss {
            if counts != before {
                let is_outnumbered = self.has_lost_most(&loss, core.members(), now);
                if self.is_outnumbered && !is_outnumbered && counts.alive > before.alive {
                    self.return_end = now + RETURN_TIME;
                }
                self.is_outnumbered = is_outnumbered;
            }
            self.holds = self.is_outnumbered || now < self.return_end;
            // In poor health, probes are so rare that the next suspicion can come after a death.
            let may_go_on = counts.suspect > 0
                || now - loss.last_death < CRASH_SPREAD
                || core.protocol().local_health() > 0;
            let is_open = may_go_on && core.protocol().has_recent_loss();
            if !self.holds && !is_open && !core.members().awaits_members() {
                self.loss = None;
            }
        }
        // A node that reaches few members may already be cut off, and get newcomers.
        if self.loss.is_none() && counts.alive > counts.suspect {
            self.size = counts.alive + counts.suspect;
        }
    }

    fn has_lost_most(&self, loss: &Loss, members: &Members, now: Instant) -> bool {
        let Counts { alive, suspect, dead, missing } = self.counts;
        let missing = if loss.is_restart { missing } else { 0 };
        if alive + suspect >= self.size || 2 * (dead + missing + suspect) < self.size {
            return false;
        }
        // Half is enough for missing members, because agents with a wrong key miss them too.
        // Suspects count, or the answers would be short between the first death and the last.
        let gone = missing + loss.deaths(members, now);
        2 * missing >= self.size || gone > 0 && 2 * (gone + suspect) > self.size
    }
}
