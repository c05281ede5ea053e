//! The kernel's part of a datagram, which every implementation adds to its own time.

use std::net::UdpSocket;

/// Two connected sockets on this machine.
#[derive(Debug)]
pub struct Loopback {
    from: UdpSocket,
    to: UdpSocket,
    buffer: [u8; 1_500],
}

impl Default for Loopback {
    fn default() -> Self {
        let bind = || UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let (from, to) = (bind(), bind());
        from.connect(to.local_addr().expect("bound")).expect("on this machine");
        Self { from, to, buffer: [0; 1_500] }
    }
}

impl Loopback {
    /// Sends a datagram and receives it.
    pub fn send_and_receive(&mut self, datagram: &[u8]) {
        self.from.send(datagram).expect("room in the buffer");
        let (len, _) = self.to.recv_from(&mut self.buffer).expect("what was sent");
        assert_eq!(len, datagram.len());
    }
}
