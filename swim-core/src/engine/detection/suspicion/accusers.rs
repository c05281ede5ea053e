//! The members that accuse one suspect. `confirmations.rs` decides which of them count.

use crate::engine::dissemination::broadcast_queue::QueuedUpdate;
use crate::engine::message::{Accusers, MemberIdx};

/// The accusers of one suspect.
#[derive(Debug, Default, Clone)]
pub(crate) struct Confirmations {
    pub(crate) accusers: Accusers,
    /// The accusers that are only presumed, because they sent a suspicion that names none.
    pub(crate) presumed: Accusers,
    /// The last presumed accuser, and the queued update before this accuser was added.
    pub(crate) last_presumed: Option<(MemberIdx, Option<QueuedUpdate>)>,
}

impl Confirmations {
    /// Adds accusers. Returns true if one was new.
    pub(super) fn add(&mut self, accusers: &Accusers) -> bool {
        let before = self.accusers.len();
        for (accuser, health) in accusers.iter() {
            self.accusers.insert(accuser, health);
        }
        self.accusers.len() > before
    }

    pub(in crate::engine::detection) fn remove(&mut self, member: MemberIdx) {
        self.accusers.remove(member);
        self.presumed.remove(member);
    }
}
