//! A member as it is stored in the data directory.

use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use swim_core::{Member, MemberState};

/// Stored state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Standing {
    /// Alive or suspected.
    Live,
    /// Dead.
    Dead,
    /// The member left.
    Left,
    /// An operator removed the member. It is not used to rejoin.
    Removed,
}

/// Stored address and state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Place {
    /// Last known address.
    pub address: SocketAddr,
    /// Stored state.
    pub standing: Standing,
    /// Time of the last change, as Unix time in seconds.
    pub since: u64,
}

impl Place {
    /// Converts the record of a member that has just changed.
    pub(crate) fn new(member: &Member, now: SystemTime) -> Self {
        let since = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Self { address: member.address, standing: member.state.into(), since }
    }

    /// Creates the entry of a member that has no other record.
    pub(crate) fn gone(address: SocketAddr, standing: Standing, now: SystemTime) -> Self {
        let since = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Self { address, standing, since }
    }

    /// Returns whether the address or the state differs from this entry.
    pub(crate) fn has_changed_from(&self, address: SocketAddr, state: MemberState) -> bool {
        (self.address, self.standing) != (address, state.into())
    }

    /// Returns whether the entries are equal except for the time.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        (self.address, self.standing) == (other.address, other.standing)
    }
}

impl From<MemberState> for Standing {
    /// Suspicions are not stored, because they end within seconds.
    fn from(state: MemberState) -> Self {
        match state {
            MemberState::Alive | MemberState::Suspect => Self::Live,
            MemberState::Dead => Self::Dead,
            MemberState::Left => Self::Left,
        }
    }
}

/// A stored member with its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Remembered {
    pub(super) name: String,
    pub(super) place: Place,
}
