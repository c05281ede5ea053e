//! Keeps the reason why each seed has not answered, and acts on it.

use std::net::SocketAddr;
use std::time::Instant;

use super::{Progress, SeedJoin};
use crate::error::NoAnswer;
use crate::join::failure_text::NOT_ASKED;
use crate::transport::FailureKind;

impl SeedJoin {
    /// Remembers that a request of this node came back to it, for example through a load balancer.
    pub(crate) fn handle_own_request(&mut self) {
        self.returned_requests += 1;
        if self.progress == Progress::Asking && !self.cluster_start.is_seed {
            log!(INFO, "a seed leads back to this agent itself");
            self.cluster_start.is_seed = true;
        }
    }

    /// Handles a request that brought no answer. It can delay the start of the cluster, and bring
    /// the next SRV targets forward.
    pub(in crate::join) fn handle_failure(
        &mut self,
        to: SocketAddr,
        why: &NoAnswer,
        kind: FailureKind,
        now: Instant,
    ) {
        // This node does not answer a request that has come back to it. The address of that request
        // is unknown, so it explains the next stream that ends without an answer.
        let is_own = kind == FailureKind::Unanswered && self.returned_requests > 0;
        if is_own {
            self.returned_requests -= 1;
        }
        if !self.addresses.is_target(&to) {
            return;
        }
        let leads_back = "it leads back to this agent".into();
        self.note_failure(to, if is_own { &leads_back } else { why });
        if kind != FailureKind::Shortage {
            self.addresses.hasten_fallback(now);
        }
        self.cluster_start.handle_failure(to, kind, now);
        self.silence.handle_failure(to, kind, why);
        self.end_silence_if_over();
    }

    /// Returns true if a request may have failed because an agent rejects this node. One that was
    /// not asked for the reason closes the stream without an answer.
    pub(in crate::join) fn may_be_rejection(&self, kind: FailureKind, why: &NoAnswer) -> bool {
        let is_closed = kind == FailureKind::Unanswered && why.kind.is_none();
        let may_be_own_request = self.returned_requests > 0;
        kind == FailureKind::Rejected || (is_closed && !may_be_own_request)
    }

    /// Handles a request that waits for a stream. This node starts no cluster before each seed has
    /// had its turn.
    pub(in crate::join) fn handle_delay(&mut self, to: SocketAddr, now: Instant) {
        if !self.addresses.has_failure(&to) {
            self.handle_failure(to, &NOT_ASKED.into(), FailureKind::Shortage, now);
        }
    }

    /// Remembers why a request failed, if it went to a seed.
    pub(in crate::join) fn note_failure(&mut self, to: SocketAddr, why: &NoAnswer) {
        if self.addresses.is_target(&to) {
            self.addresses.note_failure(to, why);
        }
    }
}
