//! The worth of small rules of the protocol. Each test fails without the rule that it names, although
//! no guarantee does.

use std::ops::RangeInclusive;
use std::time::Duration;

use swim_sim::contender::{Contender, Experiment};
use swim_sim::network::{Blocked, Network};
use swim_sim::scenarios::{Disturbance, Loss, Machines, UdpBlocked, Verdicts};
use swim_sim::search::Outcome;
use swim_sim::world::Cpu;

const SECOND: Duration = Duration::from_secs(1);

fn runs<E: Experiment>(nodes: u32, experiment: &E, seeds: RangeInclusive<u64>) -> Vec<E::Outcome> {
    let swim = Contender::named("swim", nodes).unwrap();
    seeds.map(|seed| swim.run(experiment, seed)).collect()
}

fn lossy(loss: f64) -> Network {
    let mut network = Network::default();
    network.loss = loss;
    network
}

fn without_udp(loss: f64) -> UdpBlocked {
    let (blocked, limit, length) = (Blocked::Everywhere, 120 * SECOND, 200 * SECOND);
    UdpBlocked { nodes: 8, network: lossy(loss), blocked, limit, length }
}

/// One member of 16 needs so many milliseconds for each packet, for five minutes.
fn throttled(millis: u64) -> Machines {
    let cpu = Cpu { per_packet: Duration::from_millis(millis), per_kilobyte: Duration::ZERO };
    let (network, length) = (Network::default(), 300 * SECOND);
    Machines { nodes: 16, network, length, drift: 0, slow: 1, cpu: Some(cpu) }
}

/// `send_missed_crash`
#[test]
#[ignore = "needs --release"]
fn no_member_waits_the_pause_for_a_crash() {
    let experiment =
        Verdicts { nodes: 100, network: lossy(0.2), disturbance: Disturbance::Crash(1) };
    let runs = runs(100, &experiment, 1..=20);
    assert!(runs.iter().all(|it| it.all_know.unwrap() < 5.0), "{runs:?}");
}

/// `ping_again_by_stream`
#[test]
#[ignore = "needs --release"]
fn lossy_streams_cause_few_suspicions() {
    let suspicions: u64 = runs(8, &without_udp(0.2), 1..=6).iter().map(|it| it.suspicions).sum();
    assert!(suspicions < 400, "{suspicions}");
}

/// `has_lost_pings`
#[test]
#[ignore = "needs --release"]
fn lossy_datagrams_cause_few_suspicions() {
    let experiment = Loss { nodes: 100, network: lossy(0.2), length: 300 * SECOND };
    let suspicions = runs(100, &experiment, 1..=1)[0].suspicions;
    assert!(suspicions < 50, "{suspicions}");
}

/// `hurry_gossip`
#[test]
#[ignore = "needs --release"]
fn join_without_udp_waits_for_no_round() {
    let seconds: f64 = runs(8, &without_udp(0.0), 1..=20).iter().map(|it| it.join.unwrap()).sum();
    assert!(seconds / 20.0 < 0.7, "{seconds}");
}

/// The second refutation in `handle_outdated_suspicion`
#[test]
#[ignore = "needs --release"]
fn overloaded_member_is_rarely_reported() {
    let deaths: u64 = runs(16, &throttled(200), 1..=6).iter().map(|it| it.slow_deaths).sum();
    assert!(deaths < 6 * 70, "{deaths}");
}

/// `subject_of_round`
#[test]
fn slow_member_of_three_is_suspected_less() {
    let line = |seed| format!("seed={seed} members=3 tolerate=5s; 20s+60s slow=1s 1");
    let suspicions = |seed| {
        let outcome = Outcome::of(line(seed).parse().unwrap());
        outcome.timelines().matches("is suspect").count()
    };
    let suspicions: usize = (1..=20).map(suspicions).sum();
    assert!(suspicions < 350, "{suspicions}");
}
