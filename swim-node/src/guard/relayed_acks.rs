//! Acks that go through a relay, if the transport authenticates peers. The target signs them, or a
//! relay could answer for a member that has crashed.
//!
//! The node that asks sends the relay an empty signature with its request. The relay forwards it to
//! the target, which fills it in. The relay returns the signature, which counts as the ack.

use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{MemberId, MessageRef, Signature, Signed};
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::ingress::rate_limit::{Rate, SourceLimits};
use crate::driver::ingress::sender_names::has_name;
use crate::driver::send::Origin;
use crate::driver::signatures::statement::Statement;

/// Maximum requests per second from one host. Each takes a signature: 50 microseconds with ECDSA,
/// and up to a millisecond with RSA.
const MAX_PER_SECOND: u32 = 200;
const BURST: Duration = Duration::from_secs(1);

/// State of the requests.
#[derive(Debug)]
pub(crate) struct RelayedAcks {
    /// Makes the random numbers in this node's requests, so that they need not be stored.
    secret: RandomState,
    limits: SourceLimits,
}

impl RelayedAcks {
    pub(crate) fn new() -> Self {
        let limits = SourceLimits::new(Rate::new(MAX_PER_SECOND, BURST));
        Self { secret: RandomState::new(), limits }
    }

    fn nonce(&self, seq: u64, target: &str) -> u64 {
        self.secret.hash_one((seq, target))
    }
}

impl Driver {
    /// Asks for the signature of the target, if `message` asks a relay to ping it.
    pub(crate) fn request_signed_ack(&mut self, relay: SocketAddr, message: MessageRef<'_>) {
        let MessageRef::PingReq { seq, from, target } = message else { return };
        // While a cluster changes its transport, a relay may know this node's names, and not the
        // other way round.
        if !self.sender.proves_names() {
            return;
        }
        let nonce = self.ingress.relayed_acks.nonce(seq, target);
        let (from, to) = (target.into(), from.into());
        self.send_signature(relay, Signed::RelayedAck { seq, nonce, from, to }, [].into());
    }

    fn send_signature(&mut self, to: SocketAddr, subject: Signed, signature: Arc<[u8]>) {
        let signatures = &[Signature { subject, signature }];
        self.sender.send(to, MessageRef::Signatures { signatures }, &mut Origin::Validated);
        // A long signature goes by stream. Later messages must not share it.
        self.sender.flush();
    }

    /// Handles the signatures under acks, and requests for them. Returns the sequence numbers and
    /// members of the acks that this node has asked for.
    pub(crate) fn take_relayed_acks(
        &mut self,
        source: SocketAddr,
        signatures: &mut Vec<Signature>,
    ) -> Vec<(u64, MemberId)> {
        let is_relayed = |it: &mut Signature| matches!(it.subject, Signed::RelayedAck { .. });
        let mut relayed: Vec<Signature> = signatures.extract_if(.., is_relayed).collect();
        relayed.retain(|it| match it.signature.is_empty() {
            true => self.ingress.relayed_acks.limits.take(source.ip(), Instant::now()),
            false => self.take_check(source),
        });
        let acks = relayed.into_iter();
        acks.filter_map(|it| self.handle_relayed_ack(source, &it.subject, it.signature)).collect()
    }

    /// Handles the signature under an ack, or the request for it. Returns the ack if this node has
    /// asked for it.
    fn handle_relayed_ack(
        &mut self,
        source: SocketAddr,
        subject: &Signed,
        signature: Arc<[u8]>,
    ) -> Option<(u64, MemberId)> {
        let Signed::RelayedAck { seq, nonce, from, to } = subject else { return None };
        let (seq, nonce) = (*seq, *nonce);
        let statement = Statement::RelayedAck { seq, nonce, from: from.as_str(), to: to.as_str() };
        let own_name = self.protocol.local_member().id.clone();
        let is_request = signature.is_empty();
        let receiver = if is_request { from } else { to };
        if *receiver != own_name {
            // Only the first relay passes it on, so it cannot circulate.
            let author = if is_request { to } else { from };
            if self.is_from(source, author.as_str())
                && let Some(receiver) = self.protocol.member(receiver)
            {
                self.send_signature(receiver.address, subject.clone(), signature);
            }
        } else if is_request {
            let signature = self.sender.signatures.sign_one(&*self.transport, &statement)?;
            self.send_signature(source, subject.clone(), signature);
        } else if nonce == self.ingress.relayed_acks.nonce(seq, from.as_str())
            && self.sender.signatures.check(&*self.transport, &statement, signature)
        {
            return Some((seq, from.clone()));
        }
        None
    }

    /// Returns true if the peer at `source` is this member.
    fn is_from(&self, source: SocketAddr, name: &str) -> bool {
        match self.transport.authenticated_names(source) {
            Some(names) => has_name(&names, name),
            None => {
                let address = self.member_at_source(&source).unwrap_or(source);
                self.protocol.member_named(name).is_some_and(|member| member.address == address)
            }
        }
    }
}
