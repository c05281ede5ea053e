//! Runs one hot operation, so that callgrind can count its instructions. Without an argument, lists
//! the operations.
//!
//! `.ci/instructions` runs this and compares the counts with `instructions.toml`. Load on the
//! machine does not change them.

use std::process::ExitCode;

use swim_benches::datagram::Swim;
use swim_benches::hot::{
    HotOperation, datagram_fresh, datagram_known, decode, encode, equal_digest, gossip_round,
    learn_in_the_engine, learn_in_the_protocol, ping, ping_fresh, ping_known, probe_acked,
    probe_failed, probe_located,
};
use swim_benches::{Harness, Operation};

struct Case {
    /// Group and name.
    name: &'static str,
    repetitions: u32,
    /// Divisor of the count.
    divisor: u32,
    prepare: fn() -> HotOperation,
}

/// An operation that runs a hundred times, so that one unlucky hash bucket does not matter.
const fn repeated(name: &'static str, prepare: fn() -> HotOperation) -> Case {
    Case { name, repetitions: 100, divisor: 100, prepare }
}

/// An operation that runs once, with a thousand members. The count is per member.
const fn per_member(name: &'static str, prepare: fn() -> HotOperation) -> Case {
    Case { name, repetitions: 1, divisor: 1_000, prepare }
}

/// A row of `examples/table` with 100 members. Only what the table measures is counted.
const fn row(name: &'static str, run: fn() -> HotOperation) -> Case {
    Case { name, repetitions: 1, divisor: ROUNDS as u32, prepare: run }
}

const ROUNDS: u64 = 50;

fn run(operation: Operation) -> HotOperation {
    let mut harness = Harness::<Swim>::new(100);
    Box::new(move || _ = harness.run(operation, ROUNDS))
}

const CASES: [Case; 36] = [
    repeated("engine/ping_1000", || ping(1_000)),
    repeated("engine/ping_10000", || ping(10_000)),
    repeated("engine/ping_known_1000", || ping_known(1_000)),
    repeated("engine/ping_known_10000", || ping_known(10_000)),
    repeated("engine/ping_fresh_1000", || ping_fresh(1_000)),
    repeated("engine/ping_fresh_10000", || ping_fresh(10_000)),
    repeated("engine/probe_acked_1000", || probe_acked(1_000)),
    repeated("engine/probe_acked_10000", || probe_acked(10_000)),
    repeated("engine/probe_located_1000", || probe_located(1_000)),
    repeated("engine/probe_located_10000", || probe_located(10_000)),
    repeated("engine/probe_failed_1000", || probe_failed(1_000)),
    repeated("engine/probe_failed_10000", || probe_failed(10_000)),
    repeated("engine/gossip_round_1000", || gossip_round(1_000)),
    repeated("engine/gossip_round_10000", || gossip_round(10_000)),
    repeated("engine/equal_digest_1000", || equal_digest(1_000)),
    repeated("engine/equal_digest_10000", || equal_digest(10_000)),
    repeated("codec/encode_ping", || encode(0)),
    repeated("codec/encode_ping_8", || encode(8)),
    repeated("codec/decode_ping", || decode(0)),
    repeated("codec/decode_ping_8", || decode(8)),
    repeated("datagram/ping_1000", || datagram_known(0, 1_000)),
    repeated("datagram/ping_10000", || datagram_known(0, 10_000)),
    repeated("datagram/ping_known_1000", || datagram_known(8, 1_000)),
    repeated("datagram/ping_known_10000", || datagram_known(8, 10_000)),
    repeated("datagram/ping_fresh_1000", || datagram_fresh(1_000)),
    repeated("datagram/ping_fresh_10000", || datagram_fresh(10_000)),
    per_member("learn/engine", || learn_in_the_engine(1_000)),
    per_member("learn/protocol", || learn_in_the_protocol(1_000)),
    row("row/ping", || run(Operation::Ping)),
    row("row/ping_known", || run(Operation::PingKnown)),
    row("row/ping_fresh", || run(Operation::PingFresh)),
    row("row/ping_fresh_busy", || run(Operation::PingFreshBusy)),
    row("row/probe", || run(Operation::Probe)),
    row("row/failed_probe", || run(Operation::FailedProbe)),
    row("row/gossip", || run(Operation::Gossip)),
    row("row/idle_second", || run(Operation::IdleSecond)),
];

/// The only function in which callgrind counts.
#[inline(never)]
fn counted(operation: &mut HotOperation, repetitions: u32) {
    for _ in 0..repetitions {
        operation();
    }
}

fn main() -> ExitCode {
    let Some(wanted) = std::env::args().nth(1) else {
        for Case { name, divisor, .. } in CASES {
            println!("{name} {divisor}");
        }
        return ExitCode::SUCCESS;
    };
    let Some(case) = CASES.into_iter().find(|case| case.name == wanted) else {
        eprintln!("there is no operation {wanted:?}; without an argument, all are listed");
        return ExitCode::FAILURE;
    };
    counted(&mut (case.prepare)(), case.repetitions);
    ExitCode::SUCCESS
}
