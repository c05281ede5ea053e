//! A plain `cargo bench`: the protocol beside foca, the codec beside prost, encryption beside ring
//! and HTTP/2, and the transports.
//!
//! This target has the benchmarks of all subjects, so that a filter or `SWIM_SWEEP=1` finds them.

mod common;
mod subjects {
    pub(crate) mod datagram;
    pub(crate) mod dissemination;
    pub(crate) mod engine;
    pub(crate) mod kv;
    pub(crate) mod protocol;
    pub(crate) mod seal;
}

use swim_compare::Suite;

/// The benchmarks that run without a filter. Each takes three seconds, and all should take less
/// than four minutes.
const DEFAULT_SET: [&str; 4] = [
    r"^scale/(ping, no updates|ping \+ 8 fresh|probe round.*|gossip.*|idle second)/.*/10{1,3}$",
    r"^codec/beside prost/(ping with 8 updates|whole view)/",
    r"^seal/(aes-256-gcm beside ring|request)/",
    r"^transport/",
];

fn main() {
    let mut suite = Suite::from_args();
    if std::env::var_os("SWIM_SWEEP").is_none_or(|value| value != "1") {
        suite = suite.with_default_filter(&DEFAULT_SET.join("|"));
    }
    subjects::datagram::benches(&mut suite);
    subjects::dissemination::benches(&mut suite);
    subjects::engine::benches(&mut suite);
    subjects::protocol::benches(&mut suite);
    subjects::kv::benches(&mut suite);
    subjects::seal::benches(&mut suite);
    suite.shipped_transports();
    suite.finish();
}
