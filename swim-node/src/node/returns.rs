//! Informs all mechanisms that this node was away, and is back.

use std::time::Duration;

use crate::node::NodeCore;

/// The way in which a node was away.
#[derive(Debug, Clone, Copy)]
pub(super) enum Gap {
    /// The process did not run, and its clock shows that.
    Standstill,
    /// The host slept, or its system clock was set forward. The node's clock shows neither.
    Sleep,
    /// No message arrived.
    Silence,
}

impl NodeCore {
    /// Informs the mechanisms if the host has slept, which the system clock shows and the monotonic
    /// one does not. Reading the system clock costs too much to call this for each probe.
    pub(super) fn check_for_sleep(&mut self) {
        if let Some(lasted) = self.wake_up.detect_sleep(&self.env) {
            self.handle_end_of_gap(Gap::Sleep, lasted);
        }
    }

    /// Informs the mechanisms of a gap that has just ended, so that they blame no member for it.
    #[cold]
    pub(super) fn handle_end_of_gap(&mut self, gap: Gap, lasted: Duration) {
        let Self { env, guard, joiner, outbox, view, wake_up, .. } = self;
        joiner.acceptance.recount_probes(env.now);
        match gap {
            // The protocol sees this gap on its own clock. `set_time` has already suspended this
            // node's claim to be the leader.
            Gap::Standstill => {
                wake_up.record_standstill(env, lasted);
                view.isolation.record_standstill(lasted, env.now);
                env.unlisted.prolong_wait(lasted, env.now);
                joiner.seeds.prolong_wait(lasted, env.now);
                guard.namesakes.prolong_checks(lasted, env.now);
                outbox.streams.mark_outage(None);
            }
            // No timer has run out, so no stream has failed and no wait was cut short.
            Gap::Sleep => {
                env.protocol.record_sleep(lasted);
                if !env.is_single_node() {
                    view.record_sleep(lasted, env.now);
                }
            }
            // The protocol counts its missing acks, and the wait for former members follows the
            // isolation. Streams are tried again when this node refutes the suspicions.
            Gap::Silence => view.handle_end_of_silence(env, lasted),
        }
    }
}
