//! Drops messages in which a peer uses another name than those that the transport has
//! authenticated.
//!
//! Only messages that come directly from the named member are checked. Members pass on updates and
//! events.

use std::net::SocketAddr;

use swim_core::MessageRef;
use swim_wire::Messages;

use crate::driver::Driver;
use crate::driver::dyn_transport::DynTransport;
use crate::driver::ingress::address_validation::Validation;
use crate::driver::ingress::message_rules::{SenderName, sender_name};
use crate::driver::ingress::peer_log::PeerLog;

/// State of the check.
#[derive(Default)]
pub(crate) struct SenderNames {
    log: PeerLog,
}

/// Result of comparing a member's reported address with the transport's peer there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Location {
    /// The member has proved its name there, and the address is validated.
    Confirmed,
    /// A peer with other names is there, or was there until a moment ago.
    Contradicted,
    /// The transport knows no names there, or has not validated the address.
    Unknown,
}

/// Returns true for a ping that validates an address. Its sender's name stands for no member.
fn is_validating_ping(message: MessageRef<'_>, name: &str) -> bool {
    Validation::is_ping(message) && name.bytes().all(|byte| byte == b'?')
}

impl Driver {
    /// Removes the messages in which the peer at `source` uses a name that it has not proved.
    pub(crate) fn remove_false_names(&mut self, source: SocketAddr, messages: &mut Messages<'_>) {
        let Some(names) = self.transport.authenticated_names(source) else { return };
        let sender_names = &mut self.ingress.sender_names;
        let own_name = self.protocol.local_member().id.as_str();
        messages.retain(|message| {
            let SenderName::Direct(name) = sender_name(message) else { return true };
            if has_name(&names, name) || is_validating_ping(message, name) {
                return true;
            }
            if matches!(message, MessageRef::Ack { .. }) {
                // An ack under this node's own name answers the question whether it is a member.
                // Others come from relays, and need a signature.
                return name == own_name;
            }
            self.meter.names_refused.one();
            if sender_names.log.take_line((source.ip(), name)) {
                let name = name.escape_debug();
                tracing::warn!(
                    from = %source,
                    "message rejected: its sender uses the name {name}, and has authenticated as \
                     {names:?}"
                );
            }
            false
        });
    }

    /// Returns true if another live member opened the stream. Without authenticated names, any peer
    /// on the host of a live member counts as one, because a stream does not show the port.
    pub(crate) fn is_member_stream(&self, from: SocketAddr) -> bool {
        match self.transport.authenticated_names(from) {
            Some(names) => names.iter().any(|name| {
                // Another host may have this node's certificate.
                *name != self.protocol.local_member().id.0 && self.is_live(name)
            }),
            None => self.view.hosts().has_member(from.ip()),
        }
    }
}

/// Compares a member's address with the peer that the transport has there. Without authenticated
/// names, a validated address does not show which member is there.
pub(crate) fn check_location(
    transport: &dyn DynTransport,
    member: &str,
    address: SocketAddr,
) -> Location {
    match transport.authenticated_names(address) {
        Some(names) if names.is_empty() => Location::Unknown,
        Some(names) if !has_name(&names, member) => Location::Contradicted,
        Some(_) if transport.has_validated(address) => Location::Confirmed,
        _ => Location::Unknown,
    }
}

pub(crate) fn has_name(names: &[String], name: &str) -> bool {
    names.iter().any(|proved| proved == name)
}
