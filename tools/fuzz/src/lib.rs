//! The targets of the fuzzers: functions of arbitrary bytes that panic when a property does not
//! hold.
//!
//! `fuzzers/` has the programs that call them from libFuzzer. `tests/` replays the inputs that
//! they kept.
//!
//! The targets `node`, `requests`, `inquiry` and `kv` share the packet loop of
//! `swim-node/tests/it/network.rs`. They have at most four members, so `kv` cuts pages to a few
//! members each, and the table of links never fills.
#![forbid(unsafe_code)]

mod agent;
mod catalog;
mod choices;
mod clock;
mod cluster;
#[cfg(feature = "command")]
mod config_file;
pub mod corpus;
mod discovery;
mod engine;
mod faults;
mod frame;
mod inquiry;
mod invariants;
mod keyring_file;
mod kv;
// It is part of the tests of `swim-node`, which must run from their package too.
#[path = "../../../swim-node/tests/it/network.rs"]
mod network;
mod node;
mod offline;
mod packet;
mod requests;
mod sealed;
mod security;
mod source;
mod state_file;

pub use agent::agent;
pub use catalog::catalog;
pub use cluster::cluster;
#[cfg(feature = "command")]
pub use config_file::config_file;
pub use discovery::discovery;
pub use engine::engine;
pub use frame::frame;
pub use inquiry::inquiry;
pub use keyring_file::keyring_file;
pub use kv::kv;
pub use node::node;
pub use packet::packet;
pub use requests::requests;
pub use sealed::sealed;
pub use state_file::state_file;

/// A function that a fuzzer calls with arbitrary bytes.
pub type Target = fn(&[u8]);

/// All targets by name. Their corpora have the same names.
pub const TARGETS: &[(&str, Target)] = &[
    ("packet", packet),
    ("frame", frame),
    ("state_file", state_file),
    #[cfg(feature = "command")]
    ("config_file", config_file),
    ("keyring_file", keyring_file),
    ("sealed", sealed),
    ("engine", engine),
    ("cluster", cluster),
    ("node", node),
    ("requests", requests),
    ("inquiry", inquiry),
    ("kv", kv),
    ("agent", agent),
    ("discovery", discovery),
    ("catalog", catalog),
];
