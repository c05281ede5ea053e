//! Tests of the library, most of them on virtual time over a network in memory.
#![forbid(unsafe_code)]

mod detection;
mod embedding;
mod encryption;
mod events;
mod guard;
mod joining;
#[cfg(feature = "kv")]
mod kv;
mod membership;
mod ownership;
mod support;
mod transport;
