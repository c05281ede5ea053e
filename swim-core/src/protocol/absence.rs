//! The facts about this node's absence that only `swim-node` has or needs.

use std::time::Duration;

use super::{GossipAction, GossipProtocol};
use crate::engine::Reason;
use crate::member::Incarnation;
use crate::record::MemberRecord;

impl GossipProtocol {
    /// Counts a sleep of the host that the protocol's clock does not show.
    #[doc(hidden)]
    pub fn record_sleep(&mut self, lasted: Duration) {
        self.engine.record_sleep(lasted);
    }

    /// Returns true if no listed member has answered since this node's absence began.
    #[doc(hidden)]
    pub fn is_absent(&self) -> bool {
        self.engine.is_absent()
    }

    /// Sets whether most members list this node as dead, although it reaches them. Its port is
    /// closed then, or they reject it.
    #[doc(hidden)]
    pub fn set_excluded(&mut self, is_excluded: bool) -> Vec<GossipAction> {
        self.drive(|engine, _, out| {
            engine.set_excluded(is_excluded);
            if is_excluded {
                engine.drop_own_removals(out);
            }
        })
    }

    /// Returns the suspects that have not answered since this node's return from an absence, or
    /// since a peer's verdict.
    #[doc(hidden)]
    pub fn unconfirmed_suspects(&self) -> impl Iterator<Item = &MemberRecord> {
        self.engine.unconfirmed_suspects().filter_map(|at| self.shown(at))
    }

    /// Marks a dead member or an unconfirmed suspect as Left, in this view only. Ignores a leave
    /// at a lower incarnation than the member has.
    #[doc(hidden)]
    pub fn accept_missed_leave(
        &mut self,
        name: &str,
        incarnation: Incarnation,
        is_forced: bool,
    ) -> Vec<GossipAction> {
        let Some(at) = self.index_of(name) else { return Vec::new() };
        let reason = if is_forced { Reason::Removed } else { Reason::AntiEntropy };
        self.drive(|engine, now, out| engine.accept_missed_leave(now, at, incarnation, reason, out))
    }
}
