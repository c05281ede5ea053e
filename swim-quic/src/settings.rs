//! Settings of QUIC that suit a gossip agent: many connections with little traffic.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, ServerConfig};
use quinn::{TransportConfig, VarInt};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::identity::Identity;
use crate::verifier::{SUITE, tls_settings};

/// UDP payload of each packet. Each IPv6 path carries it (RFC 8200, section 5), so no packet is
/// spent on the discovery of a larger one.
pub(crate) const PACKET: u16 = 1_232;
/// Time after which an unused connection ends. Two members of a cluster of 1,000 send something to
/// each other every eight minutes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1_800);
/// Round-trip time that is assumed before the first measurement. A lost first packet is repeated
/// after three times as much.
const INITIAL_RTT: Duration = Duration::from_millis(100);
/// Streams that a peer may have open on one connection. More of them wait.
const MAX_STREAMS: u32 = 16;
/// Bytes of datagrams that wait on a connection in each direction.
const DATAGRAM_BUFFER: usize = 1 << 16;
/// Bytes that a peer may send ahead on a stream, and on all streams of a connection.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 1 << 20;
/// Handshakes of others that wait to be accepted. Further ones are ignored.
const MAX_INCOMING: usize = 1_024;
const ID_LEN: usize = 8;

fn transport_settings() -> Arc<TransportConfig> {
    let mut settings = TransportConfig::default();
    settings
        .max_idle_timeout(IDLE_TIMEOUT.try_into().ok())
        .initial_rtt(INITIAL_RTT)
        .initial_mtu(PACKET)
        .min_mtu(PACKET)
        .mtu_discovery_config(None)
        .enable_segmentation_offload(false)
        .max_concurrent_bidi_streams(MAX_STREAMS.into())
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .stream_receive_window(STREAM_WINDOW.into())
        .receive_window(CONNECTION_WINDOW.into())
        .send_window(CONNECTION_WINDOW.into())
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER))
        .datagram_send_buffer_size(DATAGRAM_BUFFER);
    Arc::new(settings)
}

/// Returns the settings for connections that this node opens, and for those that it accepts.
pub(crate) fn connection_settings(identity: &Identity) -> (ClientConfig, ServerConfig) {
    let (client, server) = tls_settings(identity);
    let mut client = ClientConfig::new(Arc::new(QuicClientConfig::try_from(client).expect(SUITE)));
    client.transport_config(transport_settings());
    let server = QuicServerConfig::try_from(server).expect(SUITE);
    let mut server = ServerConfig::with_crypto(Arc::new(server));
    // A peer has the address of its connection. After a change of its address, it opens another
    // one.
    server.transport_config(transport_settings()).migration(false).max_incoming(MAX_INCOMING);
    (client, server)
}

/// Returns the settings of the endpoint.
pub(crate) fn endpoint_settings(identity: &Identity, local: SocketAddr) -> EndpointConfig {
    // The same key after a restart: peers then learn at once that their old connections have ended
    // (RFC 9000, section 10.3).
    let key = hmac::Key::new(hmac::HMAC_SHA256, &identity.secret);
    // Members may share a private key, and must not reset each other's connections.
    let reset_key = hmac::sign(&key, format!("swim quic reset key {local}").as_bytes());
    let reset_key = hmac::Key::new(hmac::HMAC_SHA256, reset_key.as_ref());
    let mut settings = EndpointConfig::new(Arc::new(reset_key));
    settings.cid_generator(|| Box::new(RandomIds(SystemRandom::new())));
    // The bit distinguishes QUIC from other packets on the same port.
    settings.grease_quic_bit(false);
    settings
}

/// Makes random connection IDs. The default of `quinn` recognizes its own ones by a key that
/// changes with a restart, and would not reset old connections.
struct RandomIds(SystemRandom);

impl ConnectionIdGenerator for RandomIds {
    fn generate_cid(&mut self) -> ConnectionId {
        let mut id = [0; ID_LEN];
        // The system's generator does not fail once it has worked, and it has: TLS needs it.
        let _ = self.0.fill(&mut id);
        ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        ID_LEN
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
