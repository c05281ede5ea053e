//! Recognizes servers of other protocols by the first bytes of their answers. The usual cause is a
//! seed with a wrong port.

use swim_wire::FRAME_HEADER_LEN;

/// A server that does not speak the protocol of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OtherProtocol {
    #[error("this is an HTTP server, such as the HTTP API of an agent: join port 7946")]
    Http,
    #[error("this is a TLS server: does an agent run there, and with the same transport?")]
    Tls,
    #[error("this is an SSH server, not an agent: check the port")]
    Ssh,
}

impl OtherProtocol {
    /// Returns the protocol of a stream that begins with these bytes. As the length of a packet,
    /// each would exceed the limit.
    pub(crate) fn detect(header: [u8; FRAME_HEADER_LEN]) -> Option<Self> {
        match &header {
            b"HTTP" => Some(Self::Http),
            b"SSH-" => Some(Self::Ssh),
            // An alert or a handshake message of any version.
            [0x15 | 0x16, 3, ..] => Some(Self::Tls),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_servers_are_recognized_by_first_bytes() {
        let alert = [0x15, 3, 1, 0];
        for (header, protocol) in [
            (*b"HTTP", OtherProtocol::Http),
            (*b"SSH-", OtherProtocol::Ssh),
            (alert, OtherProtocol::Tls),
        ] {
            assert_eq!(OtherProtocol::detect(header), Some(protocol));
        }
        assert_eq!(OtherProtocol::detect([0, 3, 1, 0]), None);
    }
}
