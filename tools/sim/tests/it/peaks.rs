//! The bursts at a failed member, and the heals that must work in spite of their limits.

use std::time::Duration;

use swim_sim::contender::Contender;
use swim_sim::network::Network;
use swim_sim::scenarios::{Incident, OnePath, Peak, PeakOutcome};

fn peak(nodes: u32, incident: Incident) -> PeakOutcome {
    let experiment = Peak { nodes, network: Network::default(), incident };
    Contender::named("swim", nodes).unwrap().run(&experiment, 1)
}

#[test]
#[ignore = "needs --release"]
fn silent_host_gets_few_packets_besides_last_pings() {
    for nodes in [15, 100, 200, 600] {
        let run = peak(nodes, Incident::Silence(1));
        assert!(run.received <= 300.max(nodes as usize + 100), "{nodes} nodes: {run:?}");
        assert!(run.connections <= 150 && run.settled.unwrap() < 8.0, "{nodes} nodes: {run:?}");
    }
}

#[test]
#[ignore = "needs --release"]
fn suspect_refutes_within_a_second_of_its_return() {
    for nodes in [15, 100, 200, 600] {
        let run = peak(nodes, Incident::CutOff(Duration::from_secs(5)));
        assert!(run.settled.unwrap() < 1.2, "{nodes} nodes: {run:?}");
    }
}

#[test]
#[ignore = "needs --release"]
fn one_path_heals_a_split() {
    for (nodes, cut_off, limit) in [(300, 2, 75.0), (40, 20, 130.0)] {
        let experiment = OnePath { nodes, cut_off, network: Network::default() };
        for seed in 0..3 {
            let seconds = Contender::named("swim", nodes).unwrap().run(&experiment, seed);
            assert!(seconds.is_some_and(|it| it < limit), "{cut_off} of {nodes}: {seconds:?}");
        }
    }
}
