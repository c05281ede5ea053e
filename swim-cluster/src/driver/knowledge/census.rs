//! Counts and lists the members of a node for [`Losses`](super::losses::Losses).

use std::sync::Arc;
use std::time::Instant;

use swim_core::MemberState;
use swim_node::NodeCore;
use swim_node::internal::{Fate, Former};

use super::losses::{Counts, Outlook, Presence, Roster};

/// Returns true if a peer has confirmed that the awaited members are absent. Clients get answers
/// from then on, so these members count as missing before the wait ends.
#[inline]
fn has_confirmed_absence(core: &NodeCore) -> bool {
    core.members().awaits_members() && core.former() == Former::Absent
}

#[inline]
pub(super) fn counts(core: &NodeCore) -> Counts {
    let (members, mut missing) = (core.members(), core.missing_count());
    if has_confirmed_absence(core) {
        missing += core.unlisted().filter(|(_, fate, _)| *fate == Fate::Awaited).count();
    }
    Counts {
        alive: members.count(MemberState::Alive),
        suspect: members.count(MemberState::Suspect),
        dead: members.count(MemberState::Dead) + members.failed_count(),
        missing,
    }
}

pub(super) fn outlook(core: &NodeCore) -> Outlook {
    Outlook {
        awaits_members: core.members().awaits_members(),
        has_recent_loss: core.protocol().has_recent_loss(),
        has_poor_health: core.protocol().local_health() > 0,
    }
}

/// O(n log n).
pub(super) fn roster(core: &NodeCore, now: Instant) -> Roster {
    let is_confirmed = has_confirmed_absence(core);
    let unlisted = core.unlisted().map(|(name, fate, since)| {
        let age = now - since;
        let state = match fate {
            Fate::Awaited if !is_confirmed => Presence::Awaited(age),
            Fate::Awaited | Fate::Missing => Presence::Missing(age),
            Fate::Failed => Presence::Dead(age),
            Fate::Expired | Fate::Left | Fate::Removed => Presence::Gone(age),
        };
        (Arc::from(name), state)
    });
    let listed = core.members().views().iter().map(|member| {
        let state = match member.state() {
            MemberState::Dead => Presence::Dead(member.age()),
            MemberState::Left => Presence::Gone(member.age()),
            _ => Presence::Live,
        };
        (member.shared_name(), state)
    });
    unlisted.chain(listed).collect()
}
