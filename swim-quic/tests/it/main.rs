//! Tests of the transport, over UDP on loopback and over a network in memory.

mod addresses;
mod authorities;
mod conformance;
mod connections;
mod identity;
mod kv;
mod modes;
mod nodes;
mod shared_identities;
mod support;
mod watches;
