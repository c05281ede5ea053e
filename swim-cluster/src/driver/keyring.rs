//! Connects the join of the core with the keyring and the files beside it.

use std::net::SocketAddr;
use std::sync::Arc;

use swim_transport::internal::{blocking, boxed};
use swim_wire::seal::KeyId;
use tracing::Instrument as _;

use super::input::Input;
use super::{Driver, now};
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

    /// Returns true if this node is alone, or misses half of its members since its restart.
    /// Otherwise a peer with another key is the odd one, and following it would split the cluster.
    fn is_cut_off(&self) -> bool {
        self.core.members().live_count() <= self.core.status(now()).members_missing.count.max(1)
    }

    /// Tries the keys of an unfinished rotation with a peer that cannot read this node's packets.
    pub(super) fn try_next_keys(&mut self, peer: SocketAddr) {
        let Some(keys) = self.context.keys.as_ref().filter(|_| self.is_cut_off()) else { return };
        for id in keys.next_keys().into_iter().rev() {
            self.core.try_key(now(), peer, id);
        }
    }

    /// Changes to a key that this peer uses, and then joins again.
    pub(super) fn catch_up_with_rotation(&self, peer: SocketAddr, id: KeyId) {
        let Some(keys) = self.context.keys.as_ref().filter(|_| self.is_cut_off()) else { return };
        let (keys, inputs) = (Arc::clone(keys), self.inputs.clone());
        let change = async move {
            if keys.catch_up(id, peer).await {
                // An error means that the driver has ended.
                let _ = inputs.send(Input::CaughtUp(peer)).await;
            }
        };
        self.context.runtime.spawn(boxed(change.in_current_span()));
    }

    /// Removes the mark of an invited host once it has another member.
    pub(super) fn remove_invitation_mark(&self) {
        if let Some(keys) = &self.context.keys
            && self.core.members().live_count() > 1
            && let Some(mark) = lock(&keys.invitation_mark).take()
        {
            // Without a thread, the next start removes it.
            drop(blocking::try_spawn(&self.context.runtime, move || {
                invitation_mark::remove(&mark);
            }));
        }
    }
}
