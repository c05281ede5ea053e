//! Connects the join of the core with the keyring and the files beside it.

use swim_transport::internal::blocking;

use super::Driver;
use crate::keys::invitation_mark;
use crate::util::lock;

impl Driver {
    /// Informs the core if this host was invited, and has met no member so far.
    pub(super) fn with_invitation_mark(mut self) -> Self {
        if let Some(keys) = &self.context.keys
            && let Some(mark) = &*lock(&keys.invitation_mark)
        {
            self.core.set_invited(invitation_mark::refusal(mark));
        }
        self
    }

    /// Removes the mark of an invited host once it has another member.
    pub(super) fn remove_invitation_mark(&self) {
        if let Some(keys) = &self.context.keys
            && self.core.members().live_count() > 1
            && let Some(mark) = lock(&keys.invitation_mark).take()
        {
            // Without a thread, the next start removes it.
            drop(blocking::try_spawn(&self.context.runtime, move || {
                invitation_mark::remove(&mark)
            }));
        }
    }
}
