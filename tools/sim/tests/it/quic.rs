//! Whole nodes over the model of QUIC, which talk mostly to their neighbours.

use std::time::Duration;

use swim_sim::contender::Contender;
use swim_sim::network::Network;
use swim_sim::scenarios::{Boot, Dissemination, Disturbance, Verdicts};

const LIMIT: Duration = Duration::from_secs(30);

fn quic(nodes: u32) -> Contender {
    Contender::named("swim-quic", nodes).unwrap()
}

#[test]
#[ignore = "needs --release"]
fn handshakes_per_node_grow_logarithmically() {
    let handshakes = |nodes| {
        let (network, within) = (Network::default(), Duration::from_secs(1));
        let boot =
            quic(nodes).run(&Boot { nodes, network, within, seed_cpu: None, limit: LIMIT }, 1);
        assert!(boot.all.is_some_and(|seconds| seconds < 10.0), "{:?}", boot.all);
        boot.handshakes
    };
    let [small, large] = [75, 300].map(handshakes);
    assert!(large < 20.0 && large < 1.5 * small, "{small} and {large}");
}

#[test]
#[ignore = "needs --release"]
fn updates_spread_nearly_as_with_udp() {
    let experiment = Dissemination { nodes: 200, network: Network::default(), limit: LIMIT };
    let [udp, quic] = ["swim", "swim-quic"].map(|name| {
        let runs = (0..4).map(|seed| Contender::named(name, 200).unwrap().run(&experiment, seed));
        runs.map(|run| run.join.all.unwrap() + run.leave.all.unwrap()).sum::<f64>()
    });
    assert!(quic < 2.0 * udp, "{quic} and {udp}");
}

#[test]
#[ignore = "needs --release"]
fn pauses_cause_no_death_among_neighbours() {
    let pause = Duration::from_secs(5);
    for disturbance in [Disturbance::Pause(pause), Disturbance::ThirdCutOff(pause)] {
        let experiment = Verdicts { nodes: 60, network: Network::default(), disturbance };
        assert!((0..3).all(|seed| quic(60).run(&experiment, seed).false_deaths == 0));
    }
}
