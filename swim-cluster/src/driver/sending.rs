//! Hands the packets of the core to the transport.

use std::net::SocketAddr;

use swim_node::Transmit;

use super::Driver;

impl Driver {
    pub(super) fn send_packets(&mut self) {
        while let Some(Transmit { to, stream, .. }) = self.core.poll_transmit(&mut self.packet) {
            match stream {
                Some(stream) if self.lost_addr.is_some() => self.streams.refuse(stream),
                None if self.lost_addr.is_some() => self.count_unsent(),
                Some(stream) => self.streams.open(to, stream, std::mem::take(&mut self.packet)),
                None => self.send_datagram(to),
            }
        }
        self.links.pass_on(&mut self.core, self.lost_addr.is_none().then_some(&self.transport));
    }

    fn count_unsent(&mut self) {
        self.unsent.0 += 1;
        self.unsent.1 += self.packet.len() as u64;
    }

    fn send_datagram(&mut self, to: SocketAddr) {
        let sent = self.transport.send_to(to, &self.packet);
        if let Err(error) = &sent {
            self.meter.transport_errors.one();
            self.count_unsent();
            if !self.has_send_failed {
                tracing::warn!(%to, %error, "cannot send datagrams");
            }
        }
        self.has_send_failed = sent.is_err();
    }
}
