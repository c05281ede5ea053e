//! `cargo bench --bench datagram`: all benchmarks of this subject, at all sizes.

mod common;
mod subjects {
    pub(crate) mod datagram;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::datagram::benches(&mut suite);
    suite.finish();
}
