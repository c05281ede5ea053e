//! A replaced process leaves its name to the replacement, and contests any other use of it.

use std::net::SocketAddr;

use swim_core::{GossipMessage, MemberState, MemberUpdate, Options};

use crate::support::lone::alive;
use crate::support::{Cluster, addr, id};

const N: usize = 5;
/// The first process of the name. Its address wins a conflict.
const OLD: usize = 30;
const NEW: usize = 20;

fn cluster(seed: u64) -> Cluster {
    let mut cluster = Cluster::converged(seed, N, Options::default());
    cluster.start(OLD);
    cluster.join(OLD, 0);
    cluster.run(20.0);
    cluster
}

fn has_name(cluster: &Cluster, address: SocketAddr) -> bool {
    let mut records = (0..N).map(|at| cluster.node(at).member(&id(OLD)));
    records.all(|it| it.is_some_and(|it| it.address == address && it.state.is_live()))
}

fn replace(cluster: &mut Cluster) {
    cluster.start_named(NEW, id(OLD), addr(NEW));
    cluster.join(NEW, 0);
}

#[track_caller]
fn assert_replacement_stays(cluster: &mut Cluster, seconds: u32) {
    for _ in 0..seconds * 10 {
        cluster.run(0.1);
        assert!(has_name(cluster, addr(NEW)));
    }
}

#[test]
fn resumed_process_waits_until_its_replacement_ends() {
    for (seed, frozen) in [(1, 4.0), (2, 20.0), (3, 100.0)] {
        let mut cluster = cluster(seed);
        cluster.freeze(OLD, frozen);
        cluster.run(frozen - 2.0);
        replace(&mut cluster);
        cluster.run(2.0);
        assert_replacement_stays(&mut cluster, 90);
        assert!(cluster.node(OLD).stats().conflicts > 0);
        cluster.freeze(NEW, 3.0);
        assert_replacement_stays(&mut cluster, 30);
        cluster.crash(NEW);
        cluster.run_until(60, |it| has_name(it, addr(OLD)));
    }
}

#[test]
fn forged_replacement_is_refuted_within_seconds() {
    // Just after a pause, the record stands until its address is declared dead.
    for (since_pause, seconds) in [(None, 2.0), (Some(50.0), 2.0), (Some(3.0), 15.0)] {
        let mut cluster = cluster(4);
        if let Some(since) = since_pause {
            cluster.freeze(OLD, 10.0);
            cluster.run(10.0 + since);
        }
        let incarnation = cluster.node(OLD).local_member().incarnation + (100 << 32);
        let forged = MemberUpdate { incarnation, address: Some(addr(NEW)), ..alive(OLD) };
        for to in [0, OLD] {
            cluster.inject(addr(1), to, GossipMessage::Gossip { updates: vec![forged.clone()] });
        }
        cluster.run(seconds);
        assert!(cluster.node(OLD).local_member().incarnation > incarnation);
        assert!(has_name(&cluster, addr(OLD)) && cluster.all_hold(OLD, MemberState::Alive));
    }
}

#[test]
fn forgery_after_a_pause_is_forgotten() {
    let mut cluster = cluster(4);
    cluster.freeze(OLD, 10.0);
    cluster.run(13.0);
    let incarnation = cluster.node(OLD).local_member().incarnation + (100 << 32);
    let forged = MemberUpdate { incarnation, address: Some(addr(NEW)), ..alive(OLD) };
    // No other member gets the record, so none declares its address dead.
    for is_refuted in [false, true] {
        cluster.inject(addr(1), OLD, GossipMessage::Gossip { updates: vec![forged.clone()] });
        cluster.run(2.0);
        assert_eq!(cluster.node(OLD).local_member().incarnation > incarnation, is_refuted);
        cluster.run(300.0);
    }
}

#[test]
fn forged_replacement_stands_while_a_third_is_lost() {
    let mut cluster = cluster(4);
    (2..N).for_each(|lost| cluster.crash(lost));
    for is_forgotten in [false, true] {
        cluster.run(3_600.0);
        let incarnation = cluster.node(OLD).local_member().incarnation + (100 << 32);
        let forged = MemberUpdate { incarnation, address: Some(addr(NEW)), ..alive(OLD) };
        cluster.inject(addr(1), OLD, GossipMessage::Gossip { updates: vec![forged] });
        cluster.run(2.0);
        assert_eq!(cluster.node(OLD).local_member().incarnation > incarnation, is_forgotten);
        cluster.act(OLD, |protocol| {
            (2..N).for_each(|lost| protocol.forget_address(addr(lost)));
            Vec::new()
        });
    }
}

#[test]
fn merged_clusters_keep_the_greater_address() {
    let mut cluster = cluster(5);
    cluster.start(10);
    cluster.start_named(NEW, id(OLD), addr(NEW));
    cluster.join(NEW, 10);
    cluster.run(20.0);
    cluster.join(10, 0);
    cluster.run(120.0);
    assert!(has_name(&cluster, addr(OLD)));
}
