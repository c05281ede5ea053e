//! Utilities that the crates above this one share with it. They are not part of the public API.

pub mod duration;
pub mod file;
pub mod home;
#[cfg(feature = "_shell")]
pub mod shell;
