//! Long and broken paths. An isolated node declares no deaths. Crashes are found over long round
//! trips, and when few members survive.

use std::time::Duration;

use crate::support::lone::alive;
use crate::support::{Cluster, addr, id};
use swim_core::{
    EventKind, GossipConfig, GossipMessage, GossipProtocol, Mechanisms, MemberState, Options,
};

/// Returns the number of deaths that a node has declared.
fn deaths_declared_by(cluster: &Cluster, node: usize) -> usize {
    let died = |(_, at, event): &&(u64, usize, swim_core::MemberEvent)| {
        *at == node && event.kind == EventKind::Died
    };
    cluster.events.iter().filter(died).count()
}

/// Drops everything that node 0 sends for a minute, and everything sent to it if `isolated`.
fn cut_off(seed: u64, n: usize, isolated: bool) {
    let mut cluster = Cluster::converged(seed, n, Options::lan());
    cluster.run(20.0);
    for other in 1..n {
        cluster.cut(0, other);
        if isolated {
            cluster.cut(other, 0);
        }
    }
    cluster.run(60.0);
    assert_eq!(
        deaths_declared_by(&cluster, 0),
        0,
        "{n} nodes, seed {seed}: deaths declared during the fault"
    );
    cluster.heal();
    let took = cluster.run_until(60, |cluster| cluster.agree(n));
    assert!(cluster.agree(n), "{n} nodes, seed {seed}: {took} s");
    cluster.run(60.0);
    assert_eq!(
        deaths_declared_by(&cluster, 0),
        0,
        "{n} nodes, seed {seed}: deaths declared after the fault"
    );
    assert!(cluster.agree(n), "{n} nodes, seed {seed}");
}

#[test]
fn isolated_node_declares_no_deaths() {
    for (n, seed) in [4, 5, 10].into_iter().flat_map(|n| (0..4).map(move |seed| (n, seed))) {
        cut_off(seed, n, true);
    }
}

#[test]
fn node_that_only_receives_declares_no_deaths() {
    for (n, seed) in [4, 5, 10].into_iter().flat_map(|n| (0..4).map(move |seed| (n, seed))) {
        cut_off(seed, n, false);
    }
}

#[test]
fn last_survivor_stays_isolated() {
    for n in [2, 3, 4, 10] {
        let mut cluster = Cluster::converged(1, n, Options::lan());
        cluster.run_until(20, |cluster| cluster.node(0).is_isolated());
        assert!(!cluster.node(0).is_isolated(), "{n} nodes");
        (1..n).for_each(|node| cluster.crash(node));
        cluster.run(10.0);
        assert!(cluster.node(0).is_isolated(), "{n} nodes");
        cluster.run_until(600, |cluster| !cluster.node(0).is_isolated());
        assert!(cluster.node(0).is_isolated(), "{n} nodes");
        cluster.start(1);
        cluster.join(1, 0);
        cluster.run(0.1);
        assert!(!cluster.node(0).is_isolated(), "{n} nodes");
    }
}

#[test]
fn forced_leaves_end_the_isolation() {
    for n in [2, 4] {
        let mut cluster = Cluster::converged(1, n, Options::lan());
        (1..n).for_each(|node| cluster.crash(node));
        cluster.run(20.0);
        for node in 1..n {
            assert!(cluster.node(0).is_isolated());
            cluster.act(0, |protocol| protocol.force_leave(&id(node), false).unwrap());
        }
        assert!(!cluster.node(0).is_isolated());
    }
}

#[test]
fn leave_of_last_peer_is_no_isolation() {
    let mut cluster = Cluster::converged(1, 3, Options::lan());
    cluster.crash(2);
    cluster.run(20.0);
    cluster.act(1, GossipProtocol::leave);
    cluster.run(2.0);
    cluster.crash(1);
    cluster.run(20.0);
    assert!(!cluster.node(0).is_isolated());
}

#[test]
fn own_leave_is_no_isolation() {
    let mut cluster = Cluster::converged(1, 4, Options::lan());
    cluster.act(0, GossipProtocol::leave);
    cluster.run(20.0);
    assert!(!cluster.node(0).is_isolated());
}

#[test]
fn standstill_is_no_isolation() {
    let mut cluster = Cluster::converged(1, 4, Options::lan());
    let later = cluster.node(0).next_timeout().unwrap() + Duration::from_secs(60);
    cluster.act(0, |protocol| protocol.handle_timeout(later));
    assert!(!cluster.node(0).is_isolated());
}

#[test]
fn ticks_without_messages_show_isolation() {
    let mut protocol = GossipProtocol::new(id(0), addr(0), GossipConfig::default());
    (0..10).for_each(|_| _ = protocol.tick());
    assert!(!protocol.is_isolated(), "a single-node cluster");
    let updates = (1..4).map(alive).collect();
    protocol.handle_message(addr(1), GossipMessage::Gossip { updates });
    (0..10).for_each(|_| _ = protocol.tick());
    assert!(protocol.is_isolated());
}

/// Returns the seconds until all of 16 nodes know of a crash, with this round trip between nodes.
fn crash_far_away(seed: u64, round_trip: Duration, mechanisms: Mechanisms) -> f64 {
    let options = Options { mechanisms, ..Options::lan() };
    let mut cluster = Cluster::converged(seed, 16, options);
    let one_way = round_trip.as_micros() as u64 / 2;
    cluster.latency = (one_way, one_way);
    cluster.run(20.0);
    cluster.crash(3);
    cluster.run_until(60, |cluster| cluster.all_hold(3, MemberState::Dead))
}

#[test]
fn crash_is_found_soon_over_long_paths() {
    let unadapted = Mechanisms { local_health: false, ..Mechanisms::all() };
    for round_trip in [100, 200].map(Duration::from_millis) {
        for seed in 0..3 {
            for mechanisms in [Mechanisms::all(), unadapted] {
                let took = crash_far_away(seed, round_trip, mechanisms);
                assert!(took < 12.0, "{round_trip:?}, seed {seed}, {mechanisms:?}: {took} s");
            }
        }
    }
}

#[test]
fn survivors_of_mass_crash_are_not_degraded() {
    for seed in 0..3 {
        let mut cluster = Cluster::converged(seed, 20, Options::lan());
        cluster.run(20.0);
        (8..20).for_each(|node| cluster.crash(node));
        for _ in 0..120 {
            cluster.run(1.0);
            let marked = |node: &usize| cluster.node(*node).local_member().is_degraded();
            let marked: Vec<_> = cluster.running().into_iter().filter(marked).collect();
            assert!(marked.is_empty(), "seed {seed}: {marked:?}");
        }
        assert!(cluster.agree(8), "seed {seed}");
    }
}
