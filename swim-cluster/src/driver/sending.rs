//! Hands the packets of the core to the transport, and notes the transport's failures.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use swim_node::diagnostics::Counters;
use swim_node::{NodeCore, Transmit};

use super::dyn_transport::DynTransport;
use super::streams::client::OutboundStreams;
use super::streams::links::Links;

/// The current transport of a node, and what is known about its state.
pub(super) struct Sending {
    pub(super) transport: Arc<dyn DynTransport>,
    /// The node's address while the host does not have it. Nothing is sent then: streams would
    /// come from another address, and revive a member that nobody can reach.
    pub(super) lost_addr: Option<SocketAddr>,
    /// The packet that is being sent; kept to reuse its memory.
    packet: BytesMut,
    /// Whether the last datagram could not be sent, so that a broken transport is reported once.
    has_send_failed: bool,
    unsent: Unsent,
    /// The count of the transport when it was last read.
    accept_retries: u64,
}

/// The datagrams that the core counts as sent, although they have not left.
#[derive(Default)]
struct Unsent {
    datagrams: u64,
    bytes: u64,
    /// The number of those that the transport has refused.
    errors: u64,
}

impl Sending {
    pub(super) fn new(transport: Arc<dyn DynTransport>) -> Self {
        let (packet, unsent) = Default::default();
        Self {
            transport,
            lost_addr: None,
            packet,
            has_send_failed: false,
            unsent,
            accept_retries: 0,
        }
    }

    pub(super) fn send_packets(
        &mut self,
        core: &mut NodeCore,
        streams: &mut OutboundStreams,
        links: &mut Links,
    ) {
        while let Some(Transmit { to, stream, .. }) = core.poll_transmit(&mut self.packet) {
            match stream {
                Some(stream) if self.lost_addr.is_some() => streams.refuse(stream),
                None if self.lost_addr.is_some() => self.count_unsent(),
                Some(stream) => {
                    streams.open(&self.transport, to, stream, std::mem::take(&mut self.packet));
                }
                None => self.send_datagram(to),
            }
        }
        links.pass_on(core, self.lost_addr.is_none().then_some(&self.transport));
    }

    fn count_unsent(&mut self) {
        self.unsent.datagrams += 1;
        self.unsent.bytes += self.packet.len() as u64;
    }

    fn send_datagram(&mut self, to: SocketAddr) {
        let sent = self.transport.send_to(to, &self.packet);
        if let Err(error) = &sent {
            self.unsent.errors += 1;
            self.count_unsent();
            if !self.has_send_failed {
                tracing::warn!(%to, %error, "cannot send datagrams");
            }
        }
        self.has_send_failed = sent.is_err();
    }

    /// Returns how many accepts have failed since the last call. The transport repeats them without
    /// a report.
    pub(super) fn take_failed_accepts(&mut self) -> u64 {
        let Some(stats) = self.transport.net_stats() else { return 0 };
        let before = std::mem::replace(&mut self.accept_retries, stats.accept_retries);
        stats.accept_retries.saturating_sub(before)
    }

    /// Corrects the counters of the core by the datagrams that have not left.
    pub(super) fn correct(&self, counters: &mut Counters) {
        counters.datagrams_sent -= self.unsent.datagrams;
        counters.datagram_bytes_sent -= self.unsent.bytes;
        counters.transport_errors += self.unsent.errors;
    }
}
