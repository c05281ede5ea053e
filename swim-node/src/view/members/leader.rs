//! Finds the leader of a snapshot: the first member by name that is stable and not in standby.
//!
//! Idle watches ask ten times a second, so the usual case reads only the first member.

use std::time::Duration;

use super::Members;
use crate::view::member_view::MemberView;

/// Standbys that end within this time count as ending together, and the names decide. Each member
/// sees its own end first. So it is stricter with itself, and a doubt leaves no leader, never two.
const OWN_TIE: Duration = Duration::from_millis(300);
const OTHERS_TIE: Duration = Duration::from_millis(1_300);

impl Members {
    pub(super) fn find_leader(&self, stable_for: Duration) -> Option<&MemberView> {
        let local = self.views().local();
        // This node has seen no member for longer than it is live itself.
        if local.live_for() < stable_for {
            return None;
        }
        if self.is_last_survivor(stable_for) {
            return self.views().get(local.name()).filter(|it| !it.is_standby());
        }
        let mut longest = None;
        self.candidates().find(|member| {
            if member.live_for() < stable_for {
                return false;
            }
            let Some(back_for) = member.since_standby().filter(|it| *it < stable_for) else {
                return true;
            };
            // It may lead early if no other member can have led before it.
            let tie = if member.name == self.local { OWN_TIE } else { OTHERS_TIE };
            *longest.get_or_insert_with(|| self.longest_without_standby()) <= back_for + tie
        })
    }

    fn candidates(&self) -> impl Iterator<Item = &MemberView> {
        self.views().live().filter(|member| !member.is_standby())
    }

    fn longest_without_standby(&self) -> Duration {
        let times = self.candidates().map(|it| it.since_standby().unwrap_or(Duration::MAX));
        times.max().unwrap_or_default()
    }

    /// An isolated node declares nobody dead, so the other members would stay its leaders for good.
    fn is_last_survivor(&self, stable_for: Duration) -> bool {
        let Some((since, lease)) = self.outlasts_pause.zip(self.lease.as_ref()) else {
            return false;
        };
        lease.now().checked_duration_since(since).is_some_and(|time| time >= stable_for)
    }
}
