//! Tests of the transport, over UDP on loopback and over a network in memory.

mod conformance;
mod connections;
mod identity;
mod modes;
mod nodes;
mod support;
