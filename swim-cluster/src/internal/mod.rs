//! Utilities that the crates above this one share with it. They are not part of the public API.

pub mod duration;
pub mod file;
pub mod home;
#[cfg(feature = "_shell")]
pub mod shell;

pub use crate::builder::DEFAULT_PORT;
pub use crate::discovery::host::host_name;
