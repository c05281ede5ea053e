//! The settings of an agent, its data directory, and the commands that write and check its files.
//!
//! This crate is a part of the program `swim`. It offers nothing to other programs, so its items
//! are hidden, and any release may change them.
#![doc(hidden)]
#![forbid(unsafe_code)]

pub mod check_config;
pub mod default_directory;
pub mod renamed_host;
pub mod settings;
pub mod setup;
#[cfg(feature = "quic")]
pub mod tls_check;
