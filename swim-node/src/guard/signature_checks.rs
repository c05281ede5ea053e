//! Removes user events, queries, answers and leaves that their origin has not signed.
//!
//! The transport authenticates the direct sender of a packet only. Without signatures, a member
//! could send events under the name of another one and claim that it only passes them on.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{MemberState, MessageRef, Notice, Said, Signed, UpdateRef, UserNotice};
use swim_wire::Messages;
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::ingress::peer_log::PeerLog;
use crate::driver::ingress::rate_limit::{Rate, SourceLimits};
use crate::driver::ingress::sender_names::has_name;
use crate::driver::signatures::statement::Statement;

/// Maximum signatures per second that are checked for one host. A check takes about 100
/// microseconds.
const MAX_PER_SECOND: u32 = 1_000;
/// Time in which a host may use up its quota at once: 256 signatures, as many as the answer to one
/// request for events has.
const BURST: Duration = Duration::from_millis(256);

/// Time in which a live member refutes a false report of its death.
const REFUTATION_TIME: Duration = Duration::from_secs(5);

/// State of the checks.
#[derive(Debug)]
pub(crate) struct SignatureChecks {
    limits: SourceLimits,
    log: PeerLog,
}

impl SignatureChecks {
    pub(crate) fn new() -> Self {
        let limits = SourceLimits::new(Rate::new(MAX_PER_SECOND, BURST));
        Self { limits, log: PeerLog::default() }
    }
}

/// Signatures of one packet by subject. A signature is replaced by `None` when it is checked.
type Received = HashMap<Signed, Option<Arc<[u8]>>>;

impl Driver {
    /// Removes what the peer at `source` passes on without a valid signature of the origin, if the
    /// transport authenticates peers.
    pub(crate) fn remove_unsigned(&mut self, source: SocketAddr, messages: &mut Messages<'_>) {
        let names = self.transport.authenticated_names(source);
        // The source of a datagram can be forged, so hosts without a member get no checks.
        let is_checked = names.is_some() || self.is_members_host(source);
        let mut signatures = messages.take_signatures();
        if is_checked {
            for (seq, from) in self.take_relayed_acks(source, &mut signatures) {
                messages.push_ack(seq, from);
            }
        }
        let signatures = signatures.into_iter().map(|it| (it.subject, Some(it.signature)));
        let mut received: Received = signatures.collect();
        let Some(names) = names else {
            self.keep_signatures(source, messages, received);
            return;
        };
        // Answers come first, because events without quota can be fetched later.
        messages.retain(|message| {
            if let MessageRef::QueryAnswer { from, to, .. } = message {
                let own_name = self.protocol.local_member().id.as_str();
                let is_direct = has_name(&names, from) && to == own_name;
                return is_direct || self.check_answer(source, message, &mut received);
            }
            true
        });
        messages.retain_notices(|notice| self.check_event(source, notice, &mut received));
        self.keep_signed_leaves(source, received);
        messages.retain_updates(|update| {
            update.state != MemberState::Left || self.check_leave(source, &names, update)
        });
    }

    /// Keeps valid signatures without asking for any. While a cluster changes to a transport that
    /// authenticates peers, this node may pass the statements on to members that ask for them.
    ///
    /// Unsigned events and answers under its own name are removed, or it would sign them when it
    /// passes them on.
    fn keep_signatures(
        &mut self,
        source: SocketAddr,
        messages: &mut Messages<'_>,
        mut received: Received,
    ) {
        if !self.sender.proves_names() {
            return;
        }
        let is_member = self.is_members_host(source);
        let own_name = self.protocol.local_member().id.clone();
        messages.retain(|message| {
            if !matches!(message, MessageRef::QueryAnswer { .. }) {
                return true;
            }
            Statement::events_and_answers_in(message).iter().all(|answer| {
                self.keep_signature(source, answer, is_member, &mut received)
                    || answer.origin() != own_name.as_str()
            })
        });
        messages.retain_notices(|notice| {
            let Some(event) = Statement::of_event(notice) else { return true };
            self.keep_signature(source, &event, is_member, &mut received)
                || event.origin() != own_name.as_str()
                || !self.protocol.is_new_event(notice)
        });
        if is_member {
            self.keep_signed_leaves(source, received);
        }
    }

    fn is_members_host(&self, source: SocketAddr) -> bool {
        self.sender.proves_names() && self.view.hosts().has_member(source.ip())
    }

    /// Returns true if this node has a valid signature under a statement.
    fn keep_signature(
        &mut self,
        source: SocketAddr,
        statement: &Statement<'_>,
        is_member: bool,
        received: &mut Received,
    ) -> bool {
        let subject = statement.subject();
        if self.sender.signatures.has(&subject) {
            return true;
        }
        let signature = received.remove(&subject).flatten();
        match signature.filter(|_| is_member && self.take_check(source)) {
            Some(signature) => self.sender.signatures.check(&*self.transport, statement, signature),
            None => false,
        }
    }

    /// Checks and keeps the signatures under new leaves. The updates may come in a later packet.
    fn keep_signed_leaves(&mut self, source: SocketAddr, received: Received) {
        for (subject, signature) in received {
            let Signed::Leave { member, incarnation } = &subject else { continue };
            // The update may have arrived before the signature.
            let may_pass_on = self.protocol.member(member).is_some();
            let is_new = may_pass_on && !self.sender.signatures.has(&subject);
            if is_new && self.take_check(source) {
                let leave = Statement::Leave { member: member.as_str(), incarnation: *incarnation };
                self.check_statement(source, &leave, signature);
            }
        }
    }

    /// Returns false if another member than the one that leaves reports the leave without a
    /// signature, and this node holds the member as live. Failure detection then decides.
    ///
    /// A forced leave has no signature of its subject, so members accept it once the subject has
    /// been dead for [`REFUTATION_TIME`]. The subject itself receives it, and refutes it.
    fn check_leave(
        &mut self,
        source: SocketAddr,
        names: &[String],
        update: &UpdateRef<'_>,
    ) -> bool {
        let UpdateRef { id, incarnation, .. } = *update;
        let now = Instant::now().into_std();
        let is_gone = self.protocol.member_named(id).is_none_or(|member| match member.state {
            MemberState::Alive | MemberState::Suspect => false,
            MemberState::Dead => now.duration_since(member.last_update) >= REFUTATION_TIME,
            MemberState::Left => true,
        });
        let is_accepted = is_gone
            || id == self.protocol.local_member().id.as_str()
            || has_name(names, id)
            || self.sender.signatures.has(&Signed::Leave { member: id.into(), incarnation });
        if !is_accepted {
            self.meter.signatures_refused.one();
            tracing::debug!(from = %source, member = %id, "leave ignored: it has no signature");
        }
        is_accepted
    }

    /// Returns false if the signature of an event is missing or invalid.
    ///
    /// Only new events are checked. The content of the others is removed, because the protocol
    /// needs only their IDs. If a new event occurs twice in a packet or exceeds the quota of the
    /// host, the protocol fetches it if it still needs it.
    fn check_event(
        &mut self,
        source: SocketAddr,
        notice: &mut Notice<UserNotice>,
        received: &mut Received,
    ) -> bool {
        let Some(statement) = Statement::of_event(notice) else { return true };
        let is_new = self.protocol.is_new_event(notice);
        match received.get_mut(&statement.subject()).map(Option::take) {
            None if is_new => return self.check_statement(source, &statement, None),
            Some(Some(signature)) if is_new && self.take_check(source) => {
                return self.check_statement(source, &statement, Some(signature));
            }
            _ => {}
        }
        notice.said = Said::Announced(notice.body_len());
        true
    }

    /// Returns false if the signature of an answer is missing or invalid.
    fn check_answer(
        &mut self,
        source: SocketAddr,
        answer: MessageRef<'_>,
        received: &mut Received,
    ) -> bool {
        Statement::events_and_answers_in(answer).iter().all(|statement| {
            let signature = received.remove(&statement.subject()).flatten();
            let has_quota = signature.is_none() || self.take_check(source);
            has_quota && self.check_statement(source, statement, signature)
        })
    }

    /// Counts a check against the quota of a host. Returns false if the quota is used up.
    pub(crate) fn take_check(&mut self, source: SocketAddr) -> bool {
        self.ingress.signature_checks.limits.take(source.ip(), Instant::now())
    }

    /// Returns true if the signature under a statement is valid. Counts and logs other statements.
    fn check_statement(
        &mut self,
        source: SocketAddr,
        statement: &Statement<'_>,
        signature: Option<Arc<[u8]>>,
    ) -> bool {
        let signatures = &mut self.sender.signatures;
        let is_valid =
            signature.is_some_and(|it| signatures.check(&*self.transport, statement, it));
        if !is_valid {
            self.meter.signatures_refused.one();
            let origin = statement.origin();
            if self.ingress.signature_checks.log.take_line((source.ip(), origin)) {
                tracing::warn!(
                    from = %source,
                    "event, answer or leave rejected: it has no valid signature of its origin {}",
                    origin.escape_debug()
                );
            }
        }
        is_valid
    }
}
