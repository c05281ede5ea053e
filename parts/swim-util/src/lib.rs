//! Utilities that `swim-catalog` and the parts of the program `swim` share. The catalog is optional
//! in those parts, so it cannot hold them.
//!
//! This crate offers nothing to other programs, so its items are hidden, and any release may change
//! them.
#![doc(hidden)]
#![forbid(unsafe_code)]

pub mod client;
pub mod duration;
pub mod handler_status;
pub mod home;
pub mod input_end;
pub mod json;
pub mod right;
#[cfg(feature = "shell")]
pub mod shell;
mod spelling;
pub mod text;
