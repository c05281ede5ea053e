//! A transport over QUIC for gossip agents. Each node proves its name with a certificate.
//!
//! [`QuicTransport`] implements [`Transport`](swim_transport::Transport): small messages are QUIC
//! datagrams (RFC 9221), all others use streams, and both need one UDP port only. Both peers of a
//! connection have a certificate from the authority of the cluster (mutual TLS 1.3).
//!
//! | start with | to |
//! |---|---|
//! | [`Identity`] | load the authority, the certificate and the key |
//! | [`QuicTransport`] | bind the port, for `NodeBuilder::transport` of `swim-cluster` |
//! | [`Mode`] | move a running cluster from plaintext to QUIC |
//!
//! ```no_run
//! use std::fs::read;
//! use swim_quic::{Identity, Mode, QuicTransport};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let identity = Identity::from_pem(&read("ca.pem")?, &read("web-1.pem")?, &read("web-1.key")?)?;
//! let address = "10.0.0.1:7946".parse()?;
//! let transport = QuicTransport::bind(address, identity, Mode::Require).await?;
//! // let node = Node::builder().name("web-1").transport(transport).spawn().await?;
//! # drop(transport);
//! # Ok(())
//! # }
//! ```
//!
//! # Connections
//!
//! - The first datagram or stream to an address opens a connection. Both peers use it. It ends when
//!   it was not used for 30 minutes.
//! - A node is connected to at most 1,024 peers. A further one replaces the one that was unused for
//!   the longest time.
//! - The connections of a member that has left or died are closed four seconds later.
//! - A restarted node resets its old connections. It needs the same private key as before.
//!   Otherwise its peers open new connections when it has not answered for two seconds.
//! - If the address of a node changes, its connections end, and it opens new ones.
//! - Every packet has at most 1,232 bytes, which each IPv6 path carries.
//!
//! # Watches
//!
//! A crashed process closes no QUIC connection, but its host closes those of TCP. So each node
//! keeps idle TCP connections to about two other members, at the same port number. Both ends prove
//! their certificates with TLS, and the connection carries nothing else. A node grants a watch only
//! from the IP that the peer advertises, so not through a proxy. Without a watch, a crash is
//! reported like a silent host. To keep the port closed, pass `NetTransport::bind_udp` to
//! [`QuicTransport::over`].
//!
//! # Certificates
//!
//! An [`Identity`] has the trusted authorities, and the certificate and the key of the node.
//! [`QuicTransport::set_identity`] replaces it, for example after a renewal. Open connections are
//! then replaced, and those to revoked peers are closed. A connection also ends when a certificate
//! in the peer's chain expires.

#![forbid(unsafe_code)]

mod connections;
mod drivers;
mod endpoint;
mod error;
mod expiry;
mod handshakes;
mod identity;
#[doc(hidden)]
pub mod internal;
mod log_limit;
mod mode;
mod panics;
mod provider;
mod refusals;
mod settings;
mod socket;
mod stream;
mod tcp_port;
mod transport;
mod verifier;

pub use error::IdentityError;
pub use identity::{Identity, IdentityFlaw, IdentityPart, NameRule};
pub use mode::Mode;
pub use stream::QuicStream;
pub use transport::QuicTransport;
