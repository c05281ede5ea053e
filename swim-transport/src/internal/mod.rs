//! For the other crates of swim only. This module is not part of the public API.

pub mod blocking;
mod boxed;

pub use self::boxed::{BoxFuture, boxed};
#[cfg(feature = "_wildcard")]
pub use crate::net::wildcard::Wildcard;
pub use crate::net::{canonical, explain_connect_error, refuse_self_connection, without_delay};
pub use crate::shortage::is_shortage;
