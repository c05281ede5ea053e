//! `cargo bench --bench kv`: all benchmarks of this subject, at all sizes.

mod subjects {
    pub(crate) mod kv;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::kv::benches(&mut suite);
    suite.finish();
}
