//! `cargo bench --bench seal`: all benchmarks of this subject, at all sizes.

mod subjects {
    pub(crate) mod seal;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::seal::benches(&mut suite);
    suite.finish();
}
