//! Decides whether a node has lost half of its members at once, and remembers which ones.
//!
//! The small side of a partition looks the same as the survivors of a zone's failure, so the node
//! goes on answering. A *loss* is a row of deaths whose suspicions overlap, or the members that do
//! not return after a restart. Its members are fixed when it ends, so later deaths do not prolong
//! it. It counts until too few of them are absent, or until newcomers have replaced them.

#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Stored deaths that are at most so much older than the last one have happened together.
const STORED_SPREAD: Duration = Duration::from_secs(5);
/// The same for deaths without a suspicion. Also the time by which a death can precede its notice.
const CRASH_SPREAD: Duration = Duration::from_millis(250);
/// A stored loss that is younger at the start may have been interrupted by the restart.
const RESTART_TIME: Duration = Duration::from_secs(60);
/// Time for the keys of the members that have returned.
const RETURN_TIME: Duration = Duration::from_secs(3);

pub(super) type NameSet = BTreeSet<Arc<str>>;
/// All members that the node lists or remembers, with the node itself.
pub(super) type Roster = BTreeMap<Arc<str>, Presence>;

/// The state of a member, and its age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Live,
    /// It was live at the stop. The age is that of its last join.
    Awaited(Duration),
    Missing(Duration),
    Dead(Duration),
    /// It has left, was removed, or has expired.
    Gone(Duration),
}

impl Presence {
    /// Returns for how long a member that may still run has been absent.
    fn absence(self) -> Option<Duration> {
        match self {
            Self::Missing(age) | Self::Dead(age) => Some(age),
            Self::Live | Self::Awaited(_) | Self::Gone(_) => None,
        }
    }
}

/// The number of members in each state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) alive: usize,
    pub(super) suspect: usize,
    pub(super) dead: usize,
    pub(super) missing: usize,
}

impl Counts {
    fn live(self) -> usize {
        self.alive + self.suspect
    }
}

/// The signs that further members are about to be lost.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Outlook {
    pub(super) awaits_members: bool,
    /// Whether fewer members are live than when the node last reached most of them.
    pub(super) has_recent_loss: bool,
    /// Probes are then so rare that the next suspicion can come after a death.
    pub(super) has_poor_health: bool,
}

#[derive(Debug, Default)]
struct Loss {
    /// The number of members before the loss.
    size: usize,
    /// The number of alive members with which the cluster is whole again.
    whole_size: usize,
    /// The members from before the loss. All others are newcomers.
    former: NameSet,
    /// Those of them that the loss has taken, and that have been absent ever since.
    lost: NameSet,
}

impl Loss {
    /// Returns true if half of the members are lost or suspected, and have not been replaced.
    fn is_grave(&self, suspects: usize, alive: usize, roster: &Roster) -> bool {
        let is_new = |(name, state): &(&Arc<str>, &Presence)| {
            **state == Presence::Live && !self.former.contains(*name)
        };
        let absent = self.lost.len() + suspects;
        !self.lost.is_empty()
            && is_half(absent, self.size)
            && alive < self.whole_size
            && roster.iter().filter(is_new).count() < absent
    }
}

/// The loss of a single member is an ordinary failure, also in a pair.
fn is_half(absent: usize, size: usize) -> bool {
    absent >= 2 && 2 * absent >= size
}

/// A loss that can still take members.
#[derive(Debug)]
struct OpenLoss {
    loss: Loss,
    /// It has the deaths from `lead` before this time on.
    noticed: Instant,
    lead: Duration,
    last_death: Instant,
    /// The fewest members that were alive during it. Under steady churn, the deaths of one loss add
    /// up to any number, while newcomers keep the cluster at its size.
    fewest_alive: usize,
    may_go_on: bool,
    is_grave: bool,
}

impl OpenLoss {
    fn new(loss: Loss, lead: Duration, alive: usize, now: Instant) -> Self {
        let (noticed, last_death) = (now, now);
        Self {
            loss,
            noticed,
            lead,
            last_death,
            fewest_alive: alive,
            may_go_on: true,
            is_grave: false,
        }
    }

    /// Returns false if the counts alone show that the loss is small.
    fn may_be_grave(&self, counts: Counts) -> bool {
        let absent = counts.dead + counts.missing + counts.suspect;
        2 * self.fewest_alive <= self.loss.size && is_half(absent, self.loss.size)
    }

    fn find_members(&mut self, counts: Counts, roster: &Roster, now: Instant) {
        let (loss, max_age) = (&mut self.loss, now - self.noticed + self.lead);
        let has_died = |state| matches!(state, Presence::Dead(age) if age <= max_age);
        if loss.former.is_empty() {
            loss.former = names(roster, |state| state == Presence::Live || has_died(state));
        }
        loss.lost = names(roster, |state| has_died(state) || matches!(state, Presence::Missing(_)));
        loss.lost.retain(|name| loss.former.contains(name));
        // Suspects count, or the answers would be short between the first death and the last.
        self.is_grave = loss.is_grave(counts.suspect, counts.alive, roster);
    }
}

fn names(roster: &Roster, has: impl Fn(Presence) -> bool) -> NameSet {
    roster.iter().filter(|(_, state)| has(**state)).map(|(name, _)| Arc::clone(name)).collect()
}

/// Returns the losses from before a restart that may be grave, the latest first.
fn stored_losses(roster: &Roster) -> impl Iterator<Item = Loss> {
    let mut ages = Vec::from_iter(roster.values().filter_map(|state| state.absence()));
    ages.sort_unstable();
    let mut groups: Vec<(Duration, usize)> = Vec::new();
    for age in ages {
        match groups.last_mut() {
            Some((latest, count)) if age <= *latest + STORED_SPREAD => *count += 1,
            _ => groups.push((age, 1)),
        }
    }
    // Each remaining group takes O(n), and a large cluster remembers many single deaths.
    let awaited = roster.values().filter(|state| matches!(state, Presence::Awaited(_))).count();
    groups.retain(|(_, count)| is_half(*count, 1 + awaited + count));
    groups.into_iter().map(|(latest, _)| {
        let began = latest + STORED_SPREAD;
        let is_lost =
            |it: Presence| it.absence().is_some_and(|age| (latest..=began).contains(&age));
        // The members that went later may have been the majority then.
        let was_member = |state| match state {
            Presence::Live | Presence::Awaited(_) => true,
            Presence::Missing(age) | Presence::Dead(age) | Presence::Gone(age) => age <= began,
        };
        let has_joined_since = |state| matches!(state, Presence::Awaited(age) if age < latest);
        let size = roster.values().filter(|state| was_member(**state)).count();
        let former = names(roster, |state| was_member(state) && !has_joined_since(state));
        Loss { size, whole_size: size, former, lost: names(roster, is_lost) }
    })
}

/// The losses of a node.
#[derive(Debug)]
pub(super) struct Losses {
    counts: Counts,
    /// The number of live members before the open loss, or else before the next one.
    size: usize,
    open: Option<OpenLoss>,
    /// The losses that have ended, for as long as they are grave.
    ended: Vec<Loss>,
    /// The members of all grave losses.
    absent: Arc<NameSet>,
    /// After a return, the members that were absent before it still count until this time.
    return_end: Option<Instant>,
    lost: Arc<NameSet>,
}

impl Losses {
    /// Starts with the members that the node has stored, if any.
    pub(super) fn new(counts: Counts, roster: &Roster, now: Instant) -> Self {
        let former = names(roster, |state| matches!(state, Presence::Live | Presence::Awaited(_)));
        let size = former.len();
        let mut restart = Loss { size, whole_size: size, former, lost: NameSet::new() };
        let mut lead = STORED_SPREAD;
        let last_death = roster.values().filter_map(|state| match state {
            Presence::Dead(age) if *age < RESTART_TIME => Some(*age),
            _ => None,
        });
        if let Some(last_death) = last_death.min() {
            lead += last_death;
            let recent =
                |state| matches!(state, Presence::Dead(age) | Presence::Gone(age) if age <= lead);
            restart.former.extend(names(roster, recent));
            restart.size = restart.former.len();
        }
        let is_grave = |loss: &Loss| loss.is_grave(0, counts.alive, roster);
        let mut losses = Self {
            counts,
            size,
            open: Some(OpenLoss::new(restart, lead, counts.alive, now)),
            ended: stored_losses(roster).filter(is_grave).collect(),
            absent: Arc::default(),
            return_end: None,
            lost: Arc::default(),
        };
        losses.collect_members(false, now);
        losses
    }

    /// Returns the lost members. It has none unless a loss has taken half of the cluster.
    pub(super) fn lost(&self) -> &Arc<NameSet> {
        &self.lost
    }

    /// Returns true while [`lost`](Self::lost) has members that are back, but may lack their keys.
    pub(super) fn is_returning(&self) -> bool {
        self.return_end.is_some()
    }

    /// Returns true if [`follow`](Self::follow) would change nothing.
    #[inline]
    pub(super) fn is_current(&self, counts: Counts) -> bool {
        counts == self.counts && self.open.is_none() && self.return_end.is_none()
    }

    /// Follows an input. It calls `roster` only at a change while half of the members are absent.
    pub(super) fn follow(
        &mut self,
        counts: Counts,
        outlook: Outlook,
        now: Instant,
        roster: impl FnOnce() -> Roster,
    ) {
        // This comes first, because the input can bring the first suspicion of the next loss.
        self.end_loss_if_over(now);
        let before = std::mem::replace(&mut self.counts, counts);
        if counts.dead > before.dead {
            let loss = Loss { size: self.size, whole_size: self.size, ..Loss::default() };
            let new = OpenLoss::new(loss, CRASH_SPREAD, before.alive, now);
            self.open.get_or_insert(new).last_death = now;
        }
        if counts != before {
            self.judge(now, roster);
            self.collect_members(counts.live() > before.live(), now);
        }
        if self.return_end.take_if(|end| *end <= now).is_some() {
            self.lost = Arc::clone(&self.absent);
        }
        if let Some(open) = &mut self.open {
            let has_more = counts.suspect > 0 || outlook.has_poor_health && counts.alive > 1;
            open.may_go_on =
                outlook.awaits_members || has_more && (outlook.has_recent_loss || open.is_grave);
        }
        self.follow_size();
    }

    fn end_loss_if_over(&mut self, now: Instant) {
        let is_over = |it: &mut OpenLoss| !it.may_go_on && now - it.last_death >= CRASH_SPREAD;
        if let Some(open) = self.open.take_if(is_over) {
            self.ended.extend(open.is_grave.then_some(open.loss));
            self.follow_size();
        }
    }

    fn follow_size(&mut self) {
        // A node that reaches few members may already be cut off, and get newcomers.
        if self.open.is_none() && self.counts.alive > self.counts.suspect {
            self.size = self.counts.live();
        }
    }

    /// Decides which losses are grave now.
    fn judge(&mut self, now: Instant, roster: impl FnOnce() -> Roster) {
        let (counts, roster) = (self.counts, LazyCell::new(roster));
        if let Some(open) = &mut self.open {
            open.fewest_alive = open.fewest_alive.min(counts.alive);
            open.is_grave = false;
            if open.may_be_grave(counts) {
                open.find_members(counts, &roster, now);
            }
        }
        self.ended.retain_mut(|loss| {
            loss.lost.retain(|name| roster.get(name).is_some_and(|it| it.absence().is_some()));
            loss.is_grave(0, counts.alive, &roster)
        });
    }

    /// `has_grown` is true if a member has joined or returned.
    fn collect_members(&mut self, has_grown: bool, now: Instant) {
        let open = self.open.iter().filter(|it| it.is_grave).map(|it| &it.loss);
        let absent = NameSet::from_iter(open.chain(&self.ended).flat_map(|it| &it.lost).cloned());
        if absent == *self.absent {
            return;
        }
        if has_grown && !absent.is_superset(&self.absent) {
            self.return_end = Some(now + RETURN_TIME);
        }
        self.absent = Arc::new(absent);
        self.lost = match self.return_end {
            Some(_) => Arc::new(&*self.lost | &*self.absent),
            None => Arc::clone(&self.absent),
        };
    }
}
