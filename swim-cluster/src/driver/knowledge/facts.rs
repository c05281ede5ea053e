//! Reads from a node what [`Losses`](super::losses::Losses) needs.

use std::sync::Arc;
use std::time::Instant;

use swim_core::MemberState;
use swim_node::NodeCore;
use swim_node::internal::Fate;

use super::losses::{Counts, Outlook, Roster, State};

#[inline]
pub(super) fn counts(core: &NodeCore) -> Counts {
    let members = core.members();
    Counts {
        alive: members.count(MemberState::Alive),
        suspect: members.count(MemberState::Suspect),
        dead: members.count(MemberState::Dead) + members.failed_count(),
        missing: core.missing_count(),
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
    let unlisted = core.unlisted().map(|(name, fate, since)| {
        let age = now - since;
        let state = match fate {
            Fate::Awaited => State::Awaited(age),
            Fate::Missing => State::Missing(age),
            Fate::Failed => State::Dead(age),
            Fate::Expired | Fate::Left | Fate::Removed => State::Gone(age),
        };
        (Arc::from(name), state)
    });
    let listed = core.members().views().iter().map(|member| {
        let state = match member.state() {
            MemberState::Dead => State::Dead(member.age()),
            MemberState::Left => State::Gone(member.age()),
            _ => State::Live,
        };
        (member.shared_name(), state)
    });
    unlisted.chain(listed).collect()
}
