//! For the other crates of swim only. This module is not part of the public API.

pub mod renewal;

pub use crate::tcp_port::MAX_PORT_CONNECTIONS;
