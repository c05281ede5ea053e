//! The commands that ask an agent, their client and output, `swim top` and `swim demo`.
//!
//! This crate is a part of the program `swim`. It offers nothing to other programs, so its items
//! are hidden, and any release may change them.
#![doc(hidden)]
#![forbid(unsafe_code)]

pub mod client;
pub mod command_line;
pub mod commands;
mod demo;
pub mod output;
pub mod signals;
