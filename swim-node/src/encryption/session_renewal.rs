//! Starts a new session when nobody seems to receive this node's packets. A holder of the key can
//! send a packet with the last sequence number of another member's session. All later packets of
//! that member are then dropped as replays (`swim-wire/src/seal/replay_window.rs`). The ID of a new
//! session cannot be predicted, so the attacker has to start over.

use std::time::Duration;

use swim_core::{EventKind, MemberEvent as ProtocolEvent, MessageRef, ProbeReport};
use swim_wire::Messages;

use crate::driver::Driver;
use crate::driver::join::reachability::PING_SEQ;
use crate::driver::send::Origin;

/// Shortest lifetime of a session. Other members remember the IDs of all sessions to detect
/// replays.
const MIN_LIFETIME: Duration = Duration::from_secs(1);
/// Shortest lifetime of a session after a sign that usually has another cause: a network without
/// datagrams, or a failed host.
const MIN_LIFETIME_UNSURE: Duration = Duration::from_secs(600);

impl Driver {
    /// Starts a new session if neither the probed member nor a relay answered. If the packets of
    /// all members are dropped as replays, no suspicion reaches this node, and failed probes are
    /// the only sign.
    pub(crate) fn renew_after_failed_probe(&self, report: &ProbeReport) {
        if !report.relays.iter().any(|(_, nacked)| *nacked) {
            self.wire.renew_session(MIN_LIFETIME);
        }
    }

    /// Starts a new session before this node refutes that it is suspect or dead.
    pub(crate) fn renew_after_refutation(&self, event: &ProtocolEvent) {
        if event.kind == EventKind::Refuted && event.member.as_str() == self.context.name {
            self.wire.renew_session(MIN_LIFETIME);
        }
    }

    /// Starts a new session if a dead member sends to this single-node cluster. The member can
    /// refute its death only after it has received the report, and there is no relay to ask.
    pub(crate) fn renew_after_dead_sender(&self, origin: &Origin) {
        if self.view.is_single_node()
            && matches!(origin, Origin::Unvalidated { remembered: true, .. })
        {
            self.wire.renew_session(MIN_LIFETIME);
        }
    }

    /// Starts a new session if a ping was answered by stream, because its datagrams were lost or
    /// dropped. The ping of a joining node always goes by stream.
    pub(crate) fn renew_after_stream_answer(&self, messages: &Messages<'_>) {
        use MessageRef::{Ack, LocatedAck};
        let shows_loss = |message: MessageRef<'_>| matches!(message, Ack { seq, .. } | LocatedAck { seq, .. } if seq != PING_SEQ);
        if messages.iter().any(shows_loss) {
            self.wire.renew_session(MIN_LIFETIME_UNSURE);
        }
    }

    /// Starts a new session after a stream of this node brought no answer.
    pub(crate) fn renew_after_failed_stream(&self) {
        self.wire.renew_session(MIN_LIFETIME_UNSURE);
    }
}
