//! Runs one hot operation, so that callgrind can count its instructions. Without an argument, lists
//! the operations, each with the divisor of its count.
//!
//! `.ci/budgets/instructions` runs this and compares the counts with `instructions.toml`. Only the
//! work inside a [`Stopwatch`] counts. Load on the machine does not change the counts.

use std::process::ExitCode;

use swim_benches::hot::{self, HotOperation};
use swim_benches::member::Member;
use swim_benches::{Harness, Node as _, Operation, Stopwatch};

/// Repetitions of an operation, so that one unlucky hash bucket does not matter.
const ROUNDS: u64 = 100;
/// Cluster sizes of whole members. The two show whether the work grows with the cluster.
const SIZES: [usize; 2] = [100, 10_000];

const OPERATIONS: [(&str, Operation); 8] = [
    ("ping", Operation::Ping),
    ("ping_known", Operation::PingKnown),
    ("ping_fresh", Operation::PingFresh),
    ("ping_fresh_busy", Operation::PingFreshBusy),
    ("probe", Operation::Probe),
    ("failed_probe", Operation::FailedProbe),
    ("gossip", Operation::Gossip),
    ("idle_second", Operation::IdleSecond),
];

struct Case {
    /// Group and name.
    name: String,
    divisor: u64,
    run: Box<dyn FnOnce()>,
}

/// Returns the rows of the table of figures for a whole member.
fn whole_member<const IS_AGENT: bool, const IS_TAGGED: bool>(n: usize) -> Vec<Case> {
    let case = |name, divisor, run| Case {
        name: format!("{}/{name}_{n}", Member::<IS_AGENT, IS_TAGGED>::NAME),
        divisor,
        run,
    };
    let harness = move || Harness::<Member<IS_AGENT, IS_TAGGED>>::new(n);
    let mut cases = Vec::new();
    for (name, operation) in OPERATIONS {
        cases.push(case(name, ROUNDS, Box::new(move || _ = harness().run(operation, ROUNDS))));
    }
    cases.push(case("change", ROUNDS, Box::new(move || _ = harness().change_members(ROUNDS))));
    let learn = move || _ = Harness::<Member<IS_AGENT, IS_TAGGED>>::learned(n, true);
    cases.push(case("learn", n as u64, Box::new(learn)));
    cases
}

/// Returns an operation of one layer alone.
fn layer(name: &str, prepare: fn() -> HotOperation) -> Case {
    let run = move || {
        let mut operation = prepare();
        Stopwatch::default().time(|| (0..ROUNDS).for_each(|_| operation()));
    };
    Case { name: name.to_owned(), divisor: ROUNDS, run: Box::new(run) }
}

fn cases() -> Vec<Case> {
    let mut cases: Vec<Case> = SIZES.into_iter().flat_map(whole_member::<false, false>).collect();
    cases.extend(SIZES.into_iter().flat_map(whole_member::<true, false>));
    cases.extend(whole_member::<true, true>(SIZES[0]));
    cases.extend([
        layer("engine/ping", || hot::ping(10_000)),
        layer("engine/ping_known", || hot::ping_known(10_000)),
        layer("engine/ping_fresh", || hot::ping_fresh(10_000)),
        layer("engine/probe_acked", || hot::probe_acked(10_000)),
        layer("engine/probe_located", || hot::probe_located(10_000)),
        layer("engine/probe_failed", || hot::probe_failed(10_000)),
        layer("engine/gossip_round", || hot::gossip_round(10_000)),
        layer("engine/equal_digest", || hot::equal_digest(10_000)),
        layer("codec/encode_ping", || hot::encode(0)),
        layer("codec/encode_ping_8", || hot::encode(8)),
        layer("codec/decode_ping", || hot::decode(0)),
        layer("codec/decode_ping_8", || hot::decode(8)),
    ]);
    cases
}

fn main() -> ExitCode {
    let Some(wanted) = std::env::args().nth(1) else {
        for Case { name, divisor, .. } in cases() {
            println!("{name} {divisor}");
        }
        return ExitCode::SUCCESS;
    };
    let Some(case) = cases().into_iter().find(|case| case.name == wanted) else {
        eprintln!("there is no operation {wanted:?}; without an argument, all are listed");
        return ExitCode::FAILURE;
    };
    (case.run)();
    ExitCode::SUCCESS
}
