//! Tests of the transport, over UDP on loopback and over a network in memory.

mod addresses;
mod authorities;
mod conformance;
mod connections;
// Other systems may have only one loopback address.
#[cfg(target_os = "linux")]
mod examples;
mod identity;
mod kv;
mod modes;
mod nodes;
mod panics;
mod shared_identities;
mod support;
mod watches;
