//! Tests the answers that clients get while a cluster shrinks, reboots and moves.
//!
//! `draw` makes a `Plan` from a seed, and `run` records what clients see of it. `judge` compares
//! that with the table of answers in `swim-cluster/src/driver/knowledge/table.rs`.

mod draw;
mod history;
mod judge;
mod plan;
mod report;
mod run;

/// Seeds that have found faults.
const FIXED_SEEDS: &[u64] = &[
    223,   // The survivor of two restarts.
    14,    // A seed finds none of its live members.
    298,   // A host returns to a peer that knows the cluster.
    47,    // An agent restarts with a wrong key.
    55,    // The last host restarts after its seed has left.
    67,    // Three of four hosts are destroyed.
    26,    // A member stays missing across a restart.
    10111, // A silent member delays the fetch from a peer that has restarted too.
    258,   // A host retires, and the peer that saw it restarts.
    644,   // A host moves to the second cluster, and restarts again during its wait.
    21960, // A host returns to its own cluster, whose oldest process is new to it.
    31224, // A restarted seed learns of a member during its fetch from another one.
    30348, // The last agent gets a packet of a member that has left, and whose host then moves.
    40484, // The same after a restart of both.
    40542, // Two seeds restart together after a host has moved, and find each other first.
    31352, // A restarted agent learns of a suspected seed only from its second peer.
    50454, // A restarted agent is isolated during its wait.
    70195, // A survivor restarts while it withholds a suspect from its peers.
    70029, // The same, after the peer has run with a wrong key.
    56181, // A peer has given all members up while it ran with a wrong key.
    81541, // An agent restarts in a minority, whose other member withholds its suspects.
    89272, // A cut ends, and the host of the only other member refuses connections.
    // The plans from here on have a host that is away.
    100_008, // A host returns after a member has left.
    100_067, // A host learns of a leave from a peer that saw it.
    100_000, // A host has lost its place, and runs `force-leave`.
    100_004, // A host restarts after a newcomer has taken its place.
    100_005, // A host returns, and another one has its name.
    100_002, // A new seed finds only silent seeds.
    100_073, // A restarted host is rejected for minutes, and then admitted.
    100_350, // A rejected host reaps the member that it has removed.
    100_440, // A member joins through a restarted seed whose name is taken.
    100_549, // A rejected host gets the record of a seed that it has not asked yet.
    100_680, // A host runs `force-leave` before it notices its rejection, and is admitted later.
    101_137, // A restarted host joins a returning one that still suspects the lost members.
    101_491, // Two hosts resume together, and packets of a crashed member have waited at one.
    101_974, // The same with a stream of that member.
    102_000, // The seeds of another cluster reject all agents.
    102_005, // A host returns to its replacement.
    102_008, // A host boots beside a survivor that still suspects the others.
    102_031, // Several hosts restart while a member is late.
    270_088, // A sole survivor puts a join off for ten seconds.
    281_112, // A member returns just after a restarted agent has given it up.
    281_962, // An agent learns of a lost host only after a long split.
    281_979, // The first peer of a restarted agent restarts too, and takes a suspect over.
    283_927, // A seed without a data directory learns late of the members that reject it.
    283_991, // Newcomers have taken over a sleeping suspect, and one of them reports it dead.
    287_151, // A member returns to a minority, and then restarts.
    297_151, // The instances of a restarted member's former run end during an isolation.
];
/// So many of them run without `SWIM_SWEEP`. The others take several seconds.
const QUICK_SEEDS: usize = 4;

#[test]
fn clients_keep_their_answers() {
    let fixed = crate::seeds::sweep(FIXED_SEEDS, QUICK_SEEDS);
    let mut failed = Vec::new();
    for seed in crate::seeds::selected_or(fixed) {
        let history = run::run(draw::plan(seed));
        let violations = judge::judge(&history);
        report::print(&history, &violations);
        failed.extend((!violations.is_empty()).then_some(seed));
    }
    assert!(failed.is_empty(), "the table of answers is broken with the seeds {failed:?}");
}

#[test]
fn equal_seeds_give_equal_runs() {
    for seed in crate::seeds::selected_or(&FIXED_SEEDS[..1]) {
        let [first, second] = [seed; 2].map(|seed| run::run(draw::plan(seed)));
        assert_eq!(first.traffic, second.traffic, "seed {seed}");
        assert!(first.logs == second.logs, "seed {seed}");
    }
}
