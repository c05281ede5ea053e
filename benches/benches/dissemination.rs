//! `cargo bench --bench dissemination`: all benchmarks of this subject, at all sizes.

mod common;
mod subjects {
    pub(crate) mod dissemination;
}

fn main() {
    let mut suite = swim_compare::Suite::from_args();
    subjects::dissemination::benches(&mut suite);
    suite.finish();
}
