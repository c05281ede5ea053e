//! Tests of whole nodes on virtual time, without a runtime.
#![forbid(unsafe_code)]
#![expect(clippy::disallowed_methods, reason = "tests need a first instant")]

mod absence;
mod clones;
mod datagram_joins;
mod extensions;
mod guard;
mod joiner;
mod links;
mod log;
mod network;
mod outside;
mod referrals;
mod rejected_peers;
mod requests;
mod snapshots;
mod support;
mod unlisted;
