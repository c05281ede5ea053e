//! Holds back messages to the address of a former member until that member answers there.
//!
//! The protocol tries to reconnect to failed members for ever, and a restarted node asks the
//! members that it remembers. Another agent may have their address by now. If it received this
//! node's members, two unrelated clusters would merge.

use std::collections::VecDeque;
use std::mem::discriminant;
use std::net::SocketAddr;
use std::time::Duration;

use swim_core::GossipMessage;
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::ingress::peer_log::PeerLog;
use crate::driver::send::Origin;

/// Maximum addresses for which messages are held.
const MAX_ADDRESSES: usize = 64;
/// Time after which held messages are outdated.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The latest message of each kind to the address of a former member.
#[derive(Debug)]
struct HeldMessages {
    to: SocketAddr,
    /// Each message, and whether it goes by stream.
    messages: Vec<(GossipMessage, bool)>,
    since: Instant,
}

/// Messages that wait until a former member answers at its last address.
#[derive(Debug, Default)]
pub(crate) struct FormerMembers {
    /// Oldest first.
    held: VecDeque<HeldMessages>,
    log: PeerLog,
}

impl FormerMembers {
    /// Holds a message instead of an older one of the same kind.
    fn hold(&mut self, to: SocketAddr, message: GossipMessage, by_stream: bool, now: Instant) {
        self.held.retain(|held| now - held.since < TIMEOUT);
        if let Some(held) = self.held.iter_mut().find(|held| held.to == to) {
            let kind = discriminant(&message);
            held.messages.retain(|(older, _)| discriminant(older) != kind);
            held.messages.push((message, by_stream));
            held.since = now;
            return;
        }
        if self.held.len() == MAX_ADDRESSES {
            self.held.pop_front();
        }
        self.held.push_back(HeldMessages { to, messages: vec![(message, by_stream)], since: now });
    }

    /// Removes what is held for an address.
    fn take(&mut self, to: &SocketAddr) -> Option<HeldMessages> {
        let position = self.held.iter().position(|held| held.to == *to)?;
        self.held.remove(position)
    }
}

impl Driver {
    /// Returns true if only a former member is known at this address. An address that was given as
    /// a seed does not count: whoever answers there is joined.
    pub(crate) fn belongs_to_former_member(&self, address: &SocketAddr) -> bool {
        !self.is_validated(address)
            && !self.joins.is_given(address)
            && (self.protocol.remembers(address) || self.joins.is_remembered(address))
    }

    /// Holds a message to the address of a former member, and asks who answers there.
    pub(crate) fn hold_until_identified(
        &mut self,
        to: SocketAddr,
        message: GossipMessage,
        by_stream: bool,
    ) {
        self.joins.former_members.hold(to, message, by_stream, Instant::now());
        self.ask_who_is_at(to);
    }

    /// Sends the messages that were held for an address, if a former member has answered there.
    /// Returns false if none were held.
    pub(crate) fn release_messages(&mut self, at: SocketAddr, name: &str, was_there: bool) -> bool {
        let former_members = &mut self.joins.former_members;
        let Some(held) = former_members.take(&at) else { return false };
        if was_there {
            for (message, by_stream) in held.messages {
                self.send(at, (&message).into(), by_stream, &mut Origin::Validated);
            }
        } else if former_members.log.take_line((at, name)) {
            tracing::info!(
                address = %at,
                member = %name.escape_debug(),
                "another agent has the address of a former member; this cluster does not join it"
            );
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_messages_are_bounded_and_expire() {
        let mut former = FormerMembers::default();
        let now = Instant::now();
        let message = || GossipMessage::SyncRequest { from: "a".into() };
        let addr = |port| SocketAddr::from(([10, 0, 0, 1], port));
        for port in 0..=MAX_ADDRESSES as u16 {
            for _ in 0..10 {
                former.hold(addr(port), message(), true, now);
            }
        }
        assert!(former.take(&addr(0)).is_none());
        assert_eq!(former.take(&addr(1)).unwrap().messages.len(), 1, "the latest of its kind");
        assert!(former.take(&addr(1)).is_none());
        former.hold(addr(1), message(), true, now + TIMEOUT);
        assert_eq!(former.held.len(), 1, "the others are outdated");
    }
}
