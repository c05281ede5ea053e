//! `cargo bench --bench engine`: all benchmarks of this subject, at all sizes.

mod subjects {
    pub(crate) mod engine;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::engine::benches(&mut suite);
    suite.finish();
}
