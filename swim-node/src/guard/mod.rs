//! Checks that a packet passes before the protocol sees it.

#[path = "address_validation.rs"]
pub(crate) mod address_validation;
#[path = "admission.rs"]
pub(crate) mod admission;
#[path = "admission_questions.rs"]
mod admission_questions;
#[path = "amplification.rs"]
pub(crate) mod amplification;
#[path = "identification.rs"]
pub(crate) mod identification;
#[path = "member_hosts.rs"]
pub(crate) mod member_hosts;
#[path = "member_sources.rs"]
pub(crate) mod member_sources;
#[path = "rules.rs"]
pub(crate) mod message_rules;
#[path = "peer_log.rs"]
pub(crate) mod peer_log;
#[path = "rate_limit.rs"]
pub(crate) mod rate_limit;
#[path = "reachability_checks.rs"]
pub(crate) mod reachability_checks;
#[path = "relayed_acks.rs"]
pub(crate) mod relayed_acks;
#[path = "repeated_exchanges.rs"]
pub(crate) mod repeated_exchanges;
#[path = "request_cost.rs"]
pub(crate) mod request_cost;
#[path = "../../../swim-cluster/src/driver/ingress/room.rs"]
mod room;
#[path = "sender_names.rs"]
pub(crate) mod sender_names;
#[path = "signature_checks.rs"]
pub(crate) mod signature_checks;

use std::sync::Arc;
use std::time::Instant;

use crate::access::{RateLimits, Rules};
use crate::diagnostics::counters::Meter;
use address_validation::pending_updates::StreamLimit;
use address_validation::unreached::Unreached;
use address_validation::{PingSizes, Validation};
use admission::Admission;
use identification::Questions;
use member_sources::MemberSources;
use rate_limit::Limits;
use reachability_checks::ReachabilityChecks;
use relayed_acks::RelayedAcks;
use request_cost::UnvalidatedQuota;
use sender_names::SenderNames;
use signature_checks::SignatureChecks;

/// State of the checks.
pub(crate) struct Ingress {
    pub(crate) limits: Limits,
    /// Quota of expensive requests for all unvalidated addresses together.
    pub(crate) unvalidated_quota: UnvalidatedQuota,
    /// Addresses that must answer before updates that name them are applied.
    pub(crate) validation: Validation,
    /// Limits the streams that validate addresses.
    pub(crate) validation_streams: StreamLimit,
    pub(crate) unreached: Unreached,
    /// Joining nodes that asked whether this node reaches them.
    pub(crate) reachability: ReachabilityChecks,
    pub(crate) admission: Admission,
    /// Questions to the unknown senders of datagrams.
    pub(crate) questions: Questions,
    /// Questions about former members. Unknown peers cannot displace them.
    pub(crate) own_questions: Questions,
    /// Other addresses from which members send.
    pub(crate) member_sources: MemberSources,
    /// Names that peers use although the transport has authenticated others.
    pub(crate) sender_names: SenderNames,
    pub(crate) signature_checks: SignatureChecks,
    pub(crate) relayed_acks: RelayedAcks,
}

impl Ingress {
    /// `sizes` are those of the datagrams that validate an address.
    pub(crate) fn new(
        rules: Rules,
        limits: RateLimits,
        meter: Arc<Meter>,
        sizes: PingSizes,
    ) -> Self {
        Self {
            limits: Limits::new(limits),
            unvalidated_quota: UnvalidatedQuota::new(tokio::time::Instant::now()),
            validation: Validation::new(sizes),
            validation_streams: StreamLimit::new(),
            unreached: Unreached::default(),
            reachability: ReachabilityChecks::new(),
            admission: Admission::new(rules, meter),
            questions: Questions::new(),
            own_questions: Questions::new(),
            member_sources: MemberSources::default(),
            sender_names: SenderNames::default(),
            signature_checks: SignatureChecks::new(),
            relayed_acks: RelayedAcks::new(),
        }
    }

    /// Returns when the next ping or request is due.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let timeouts = [
            self.validation.next_timeout(),
            self.unreached.next_timeout(),
            self.reachability.next_timeout(),
            self.own_questions.next_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }
}
