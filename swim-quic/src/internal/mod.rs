//! For the other crates of swim only. This module is not part of the public API.

pub mod renewal;
pub mod udp_or_quic;

pub use crate::tcp_port::MAX_PORT_CONNECTIONS;
