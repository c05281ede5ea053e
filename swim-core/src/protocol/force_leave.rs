//! Forced leaves: how updates encode them, and the command.
//!
//! A forced leave is sent as an entry of metadata, which a departed member does not need. A version
//! that does not know the key reads it as a normal leave.

use std::net::SocketAddr;

use super::directory::{Directory, Newcomers};
use super::profile::{MemberProfile, name};
use super::{GossipAction, GossipProtocol};
use crate::engine::{Accusers, Removal, Rumor};
use crate::error::RemovalError;
use crate::member::{Member, MemberId, MemberState};
use crate::message_ref::{MetadataRef, UpdateRef};

/// Returns the metadata that marks a forced leave; `None` for all other updates.
pub(super) fn mark<'a>(profiles: &'a [MemberProfile], rumor: &Rumor) -> Option<MetadataRef<'a>> {
    let key = match rumor.removal {
        Removal::No => return None,
        Removal::Removed => Member::REMOVED,
        Removal::Pruned => Member::PRUNED,
    };
    let by = rumor.accusers.iter().next().and_then(|(by, _)| name(profiles, by));
    Some(MetadataRef::one(key, by.unwrap_or_default()))
}

/// Adds a forced leave from the metadata of an update to its rumor. Returns false if the update is
/// no forced leave.
#[inline]
pub(super) fn read(
    directory: &Directory,
    profiles: &[MemberProfile],
    newcomers: &Newcomers<'_>,
    update: &UpdateRef<'_>,
    rumor: &mut Rumor,
) -> bool {
    let Some(metadata) = update.metadata.filter(|_| update.state == MemberState::Left) else {
        return false;
    };
    let (removal, by) = match (metadata.get(Member::PRUNED), metadata.get(Member::REMOVED)) {
        (Some(by), _) => (Removal::Pruned, by),
        (None, Some(by)) => (Removal::Removed, by),
        (None, None) => return false,
    };
    let by = directory.find_among(profiles, newcomers, by);
    rumor.accusers = by.map(|by| Accusers::one(by, 0)).unwrap_or_default();
    rumor.removal = removal;
    true
}

impl GossipProtocol {
    /// Forces another member to leave. All members mark it [`MemberState::Left`] and do not try to
    /// reconnect to it. With `prune`, [`member`](Self::member) and
    /// [`all_members`](Self::all_members) no longer return the member, on this node at once. Its
    /// tombstone remains and rejects stale updates.
    ///
    /// A member that is still alive receives the update, refutes it, and is then a member again
    /// everywhere. The same holds for a member that restarts.
    ///
    /// # Errors
    /// The member is this node itself, no member has that name, or this node has left. Nothing has
    /// changed then.
    pub fn force_leave(
        &mut self,
        id: &MemberId,
        prune: bool,
    ) -> Result<Vec<GossipAction>, RemovalError> {
        if self.local_member().state == MemberState::Left {
            return Err(RemovalError::Left);
        }
        let Some(at) = self.find(id) else {
            return Err(RemovalError::Unknown { name: id.0.clone() });
        };
        if at == self.me {
            return Err(RemovalError::Oneself);
        }
        Ok(self.drive(|engine, now, out| engine.force_leave(now, at, prune, out)))
    }

    /// Stops trying to reconnect to the address of a dead member that was reaped. Call
    /// [`force_leave`](Self::force_leave) for a member that is still listed.
    pub fn forget_address(&mut self, address: SocketAddr) {
        self.engine.forget_address(address);
    }
}
