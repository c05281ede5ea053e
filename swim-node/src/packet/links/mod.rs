//! Links: streams that stay open, and carry the frames of extensions from one member to another.
//!
//! Each link has its own queue, so a slow or frozen member delays nobody else. The receiver
//! acknowledges the packets, on a busy link several at once. The sender so limits the bytes in
//! flight, notices a link without progress, and sends frames again after a broken connection.
//! The acknowledgements of TCP would not do, because the kernel of a frozen host accepts megabytes.
//!
//! The end of a link is no evidence about its member. `node/links.rs` encodes, encrypts and checks
//! the packets.

pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod packet;
mod queue;
mod sender;
pub(crate) mod transfer;
mod window;

use std::time::{Duration, Instant};

use swim_core::MemberId;

use crate::util::clock::earliest;
use inbound::InboundLinks;
use outbound::OutboundLinks;

/// Time without frames after which a link gives up its descriptor in a shortage.
const UNUSED: Duration = Duration::from_secs(1);

/// The links of a node, in both directions.
#[derive(Default)]
pub(crate) struct Links {
    /// Whether this node has announced that it has links.
    pub(crate) is_enabled: bool,
    pub(crate) outbound: OutboundLinks,
    pub(crate) inbound: InboundLinks,
}

impl Links {
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        earliest([self.outbound.next_timeout(), self.inbound.next_timeout()])
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.outbound.handle_timeout(now);
        self.inbound.handle_timeout(now);
    }

    pub(crate) fn remove(&mut self, member: &MemberId) {
        self.outbound.remove(member);
        self.inbound.remove(member);
    }

    /// Frees descriptors for probes and joins.
    pub(crate) fn close_idle(&mut self, now: Instant) {
        self.outbound.close_idle(UNUSED, now);
        self.inbound.close_idle(UNUSED, now);
    }
}

#[cfg(test)]
mod tests;
