//! `cargo bench --bench protocol`: all benchmarks of this subject, at all sizes.

mod subjects {
    pub(crate) mod protocol;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::protocol::benches(&mut suite);
    suite.finish();
}
