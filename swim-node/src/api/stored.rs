//! The state that a node needs after a restart. The caller stores it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use swim_core::internal::FormerRun;
use swim_core::{Incarnation, MemberState};

use crate::util::clock::NodeClock;
pub use crate::util::overlay::Overlay;

/// Largest number of remembered members that died or left. Their addresses may be in use again.
pub const MAX_GONE: usize = 256;

/// The state from before a restart: the result of all [`Change`]s.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stored {
    /// Lowest boot epoch of this start. It must be above that of the last one.
    pub epoch: u32,
    /// The `epoch` of the start before this one. Without it, a member that
    /// [is missing](Place::is_missing) is awaited again, unless it has [`Place::missing_since`].
    pub former_epoch: u32,
    /// Lamport clock of user events.
    pub event_clock: u64,
    /// Metadata changes made at run time.
    pub overlay: Overlay,
    /// Other members by name: all live ones, and the latest [`MAX_GONE`] others.
    pub members: BTreeMap<String, Place>,
    pub(crate) events: FormerRun,
    pub(crate) key_id: Option<u32>,
    /// Whether the caller stores [`Change::KeyId`].
    pub(crate) has_key_record: bool,
}

impl Stored {
    /// Adds the user events that were delivered, so that the node fetches only the missed ones.
    #[doc(hidden)]
    pub fn set_events(&mut self, events: FormerRun) {
        self.events = events;
    }

    /// Adds the last [`Change::KeyId`]. Without this call, the node reports no such change.
    #[doc(hidden)]
    pub fn set_key_id(&mut self, id: Option<u32>) {
        (self.key_id, self.has_key_record) = (id, true);
    }
}

/// A change of the [`Stored`] state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// A member has another address or state.
    Member {
        /// Name of the member.
        name: String,
        /// Its address and state.
        place: Place,
    },
    /// The metadata changes made at run time.
    Overlay(Overlay),
    /// The Lamport clock of user events.
    EventClock(u64),
    /// The node has joined without the events of a former run. Those up to this Lamport time are
    /// from before the join.
    #[doc(hidden)]
    StartOfEvents(u64),
    /// The ID of the primary key that the node shares with its cluster.
    #[doc(hidden)]
    KeyId(u32),
}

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
    /// Time of the last change, as Unix time in seconds. For a member that
    /// [is missing](Self::is_missing), it is `u64::MAX` less the [epoch](Stored::epoch) of the run.
    pub since: u64,
    /// The Unix time in seconds at which the member went missing. If the caller does not store it,
    /// the member's retention begins again at each start.
    pub missing_since: Option<u64>,
    /// The incarnation at which the member died or left, if that is known. If the caller does not
    /// store it, the node cannot show a returning member after a restart that this was a leave.
    pub incarnation: Option<Incarnation>,
}

impl Place {
    /// Creates an entry from its stored fields.
    pub fn new(address: SocketAddr, standing: Standing, since: u64) -> Self {
        Self { address, standing, since, missing_since: None, incarnation: None }
    }

    /// Returns true if the member was live before an earlier restart, and was awaited in vain.
    pub fn is_missing(&self) -> bool {
        self.standing == Standing::Live && self.since >= missing_mark(u32::MAX)
    }

    /// Returns the entry of a member that went missing at `time`, for the run with this epoch.
    pub(crate) fn missing(address: SocketAddr, epoch: u32, time: SystemTime) -> Self {
        let missing_since = Some(unix_seconds(time));
        Self { missing_since, ..Self::new(address, Standing::Live, missing_mark(epoch)) }
    }

    /// Returns true if the member was still missing at the end of the run with this epoch.
    ///
    /// Releases before 0.6.0 keep the mark of a member that returns. But they drop `missing_since`,
    /// and do not renew the mark's epoch. So either one shows that no such release has run since.
    pub(crate) fn is_missing_after(&self, epoch: u32) -> bool {
        self.is_missing() && (self.missing_since.is_some() || self.since == missing_mark(epoch))
    }

    /// Returns the time of the last change on both clocks. A time in the future counts as now: the
    /// clock was set back, or `since` is the mark of a missing member without `missing_since`.
    pub(crate) fn changed_at(&self, clock: &NodeClock) -> (Instant, SystemTime) {
        let (now, system_now) = (clock.now(), clock.system_time());
        let since = self.missing_since.unwrap_or(self.since);
        let time = UNIX_EPOCH.checked_add(Duration::from_secs(since));
        let time = time.map_or(system_now, |time| time.min(system_now));
        let age = system_now.duration_since(time).unwrap_or_default();
        (now.checked_sub(age).unwrap_or(now), time)
    }

    pub(crate) fn at_time(address: SocketAddr, standing: Standing, time: SystemTime) -> Self {
        Self::new(address, standing, unix_seconds(time))
    }
}

/// The value of `since` that marks a member as missing. The highest epoch has the lowest mark.
fn missing_mark(epoch: u32) -> u64 {
    u64::MAX - u64::from(epoch)
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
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
