//! Networks that drop datagrams but pass streams: crashes are found, updates spread, no live member
//! is declared dead.

use std::collections::HashMap;

use crate::support::{Cluster, addr, id, sized};
use swim_core::{EventKind, GossipMessage, Mechanisms, MemberState, Options};

fn settled(seed: u64, n: usize) -> Cluster {
    let mut cluster = Cluster::converged(seed, n, Options::lan());
    cluster.run(20.0);
    cluster
}

fn knows(cluster: &Cluster, at: usize, of: usize, value: &str) -> bool {
    let metadata = cluster.node(at).get_metadata(&id(of));
    metadata.is_some_and(|held| held.get("role").is_some_and(|held| held == value))
}

fn all_know(cluster: &Cluster, of: usize, value: &str) -> bool {
    cluster.running().into_iter().all(|at| knows(cluster, at, of, value))
}

/// Returns the number of deaths declared of live members.
fn false_deaths(cluster: &Cluster, crashed: &[usize]) -> usize {
    let died = |event: &&(u64, usize, swim_core::MemberEvent)| event.2.kind == EventKind::Died;
    let deaths = cluster.events.iter().filter(died);
    deaths.filter(|event| !crashed.iter().any(|&node| event.2.member == id(node))).count()
}

/// Crashes a member, changes metadata and adds a member while datagrams are blocked. Returns the
/// seconds until all nodes knew of each.
fn run_changes(
    seed: u64,
    n: usize,
    blocked: impl Fn(usize, usize) -> bool + 'static,
) -> (Cluster, [f64; 3]) {
    let mut cluster = settled(seed, n);
    cluster.block_datagrams(blocked);
    cluster.run(20.0);
    cluster.crash(3);
    let crash = cluster.run_until(120, |cluster| cluster.all_hold(3, MemberState::Dead));
    cluster.act(1, |node| node.update_metadata("role".into(), "db".into()));
    let metadata = cluster.run_until(120, |cluster| all_know(cluster, 1, "db"));
    cluster.start(n);
    cluster.join(n, 0);
    let join = cluster.run_until(120, |cluster| cluster.agree(n));
    (cluster, [crash, metadata, join])
}

fn assert_changes_spread(
    n: usize,
    seeds: u64,
    limits: [f64; 3],
    blocked: fn(usize, usize) -> bool,
) {
    for seed in 0..seeds {
        let (mut cluster, took) = run_changes(seed, n, blocked);
        eprintln!("{n} nodes, seed {seed}: {took:?}");
        for (took, limit) in took.into_iter().zip(limits) {
            assert!(took < limit, "{n} nodes, seed {seed}: {took} s, at most {limit} expected");
        }
        cluster.run(60.0);
        assert_eq!(false_deaths(&cluster, &[3]), 0, "{n} nodes, seed {seed}");
        cluster.heal();
        cluster.run(60.0);
        assert_eq!(false_deaths(&cluster, &[3]), 0, "{n} nodes, seed {seed}: after the block");
        assert!(cluster.agree(n), "{n} nodes, seed {seed}: after the block");
    }
}

#[test]
#[ignore = "needs --release"]
fn changes_spread_without_any_datagrams() {
    assert_changes_spread(8, 5, [13.0, 5.0, 8.0], |_, _| true);
    assert_changes_spread(60, 2, [16.0, 8.0, 10.0], |_, _| true);
}

#[test]
fn changes_reach_host_without_datagrams() {
    assert_changes_spread(8, 5, [13.0, 8.0, 8.0], |from, to| from == 5 || to == 5);
}

#[test]
fn changes_cross_halves_without_datagrams() {
    assert_changes_spread(8, 5, [13.0, 20.0, 20.0], |from, to| (from < 4) != (to < 4));
}

#[test]
fn disabled_fallback_misses_crashes_without_datagrams() {
    let mechanisms = Mechanisms { by_stream: false, ..Mechanisms::all() };
    let mut cluster = Cluster::converged(0, 8, Options { mechanisms, ..Options::lan() });
    cluster.block_datagrams(|_, _| true);
    cluster.run(20.0);
    cluster.crash(3);
    cluster.run(60.0);
    assert!(cluster.running().iter().all(|&at| cluster.state(at, 3) == Some(MemberState::Suspect)));
}

/// Applies a fault to node 0 of eight for this long while datagrams are blocked. Returns the deaths
/// of live members that node 0 declares during and after the fault.
fn false_deaths_by_node(seed: u64, seconds: f64, fault: impl Fn(&mut Cluster)) -> usize {
    let mut cluster = settled(seed, 8);
    cluster.block_datagrams(|_, _| true);
    cluster.run(20.0);
    fault(&mut cluster);
    cluster.run(seconds);
    cluster.heal();
    cluster.lose(0, 0.0, 0.0);
    cluster.block_datagrams(|_, _| true);
    cluster.run(60.0);
    assert!(cluster.agree(8), "seed {seed}: the views must agree again by stream");
    let by_it = |event: &&(u64, usize, swim_core::MemberEvent)| {
        event.1 == 0 && event.2.kind == EventKind::Died
    };
    cluster.events.iter().filter(by_it).count()
}

#[test]
#[ignore = "needs --release"]
fn stalled_or_isolated_node_declares_no_deaths() {
    for seed in 0..4 {
        for seconds in [3.0, 10.0, 60.0] {
            let frozen = false_deaths_by_node(seed, seconds, |it| it.freeze(0, seconds));
            let held = false_deaths_by_node(seed, seconds, |it| it.hold(0, seconds));
            assert_eq!((frozen, held), (0, 0), "seed {seed}, {seconds} s");
        }
        let isolated =
            false_deaths_by_node(seed, 60.0, |it| (1..8).for_each(|other| it.cut(other, 0)));
        let unheard =
            false_deaths_by_node(seed, 60.0, |it| (1..8).for_each(|other| it.cut(0, other)));
        assert_eq!((isolated, unheard), (0, 0), "seed {seed}");
    }
}

/// Splits eight nodes, streams included, until each side declares the other dead. Then only streams
/// pass again. Returns the seconds until all views agree.
fn reunited(
    seed: u64,
    apart: &[usize],
    blocked: impl Fn(usize, usize) -> bool + Clone + 'static,
) -> f64 {
    let mut cluster = settled(seed, 8);
    cluster.block_datagrams(blocked.clone());
    cluster.run(20.0);
    let (here, there): (Vec<usize>, Vec<usize>) = (0..8).partition(|node| apart.contains(node));
    cluster.split(&[&here, &there]);
    let hold_dead = |cluster: &Cluster, these: &[usize], those: &[usize]| {
        let dead = |&of| cluster.state(these[0], of) == Some(MemberState::Dead);
        those.iter().all(dead)
    };
    cluster.run(40.0);
    assert!(hold_dead(&cluster, &there, &here), "seed {seed}");
    assert!(hold_dead(&cluster, &here, &there), "seed {seed}");
    cluster.heal();
    cluster.block_datagrams(blocked);
    cluster.run_until(120, |cluster| cluster.agree(8))
}

#[test]
fn partitions_reconnect_by_stream() {
    for seed in 0..sized(1, 5) {
        let halves = reunited(seed, &[0, 1, 2, 3], |_, _| true);
        let rack = reunited(seed, &[5, 6], |_, _| true);
        let between = reunited(seed, &[0, 1, 2, 3], |from, to| (from < 4) != (to < 4));
        eprintln!("seed {seed}: halves {halves} s, a rack of two {rack} s, between {between} s");
        assert!(halves < 20.0 && rack < 30.0 && between < 20.0, "seed {seed}");
    }
}

#[test]
fn leave_message_by_stream_is_acknowledged() {
    for seed in 0..5 {
        let mut cluster = settled(seed, 8);
        cluster.block_datagrams(|_, _| true);
        cluster.run(20.0);
        cluster.act(4, |node| node.leave());
        let received = cluster.run_until(10, |cluster| cluster.node(4).has_left());
        assert!(received < 0.1, "seed {seed}: {received} s");
        assert_eq!(
            cluster.node(4).gossip_interval().as_millis(),
            1_000,
            "a gossip round takes one second"
        );
        let known = cluster.run_until(10, |cluster| cluster.all_hold(4, MemberState::Left));
        assert!(known < 4.0, "seed {seed}: {known} s");
    }
}

#[test]
fn suspect_gets_five_stream_pings_per_probe() {
    let mut cluster = settled(0, 8);
    cluster.block_datagrams(|_, _| true);
    cluster.run(20.0);
    cluster.record();
    cluster.crash(3);
    cluster.run(40.0);
    assert!(cluster.all_hold(3, MemberState::Dead));
    let mut pings: HashMap<_, usize> = HashMap::new();
    for sent in cluster.sent().iter().filter(|sent| sent.by_stream && sent.to == addr(3)) {
        assert_ne!(sent.about(3), Some(MemberState::Dead), "at {}", sent.at);
        if let GossipMessage::Ping { seq, .. } = sent.message {
            *pings.entry((sent.from, seq)).or_default() += 1;
        }
    }
    assert_eq!(pings.values().max(), Some(&5));
}

#[test]
fn working_datagrams_leave_streams_to_pings() {
    // Exceptions are the suspicions that go to the crashed member. Gossip also travels with pings
    // by stream, and to members that answered one: once in fifteen seconds from each node.
    for (seed, loss, most) in [(0, 0.0, 0), (1, 0.2, 64)] {
        let mut cluster = settled(seed, 8);
        cluster.loss = loss;
        cluster.record();
        cluster.run(60.0);
        cluster.crash(3);
        let crashed = cluster.clock.micros();
        cluster.run(60.0);
        let by_stream = cluster.sent().iter().filter(|sent| sent.by_stream);
        let others = by_stream.filter(|sent| !matches!(sent.message, GossipMessage::Ping { .. }));
        let others = others.filter(|sent| sent.to != addr(3) || sent.at < crashed).count();
        assert!(others <= most, "loss {loss}: {others}");
    }
}

#[test]
fn idle_cluster_opens_one_stream_per_second() {
    let mut cluster = settled(0, 16);
    cluster.block_datagrams(|_, _| true);
    // All nodes mark themselves as degraded first.
    cluster.run(60.0);
    cluster.record();
    cluster.run(60.0);
    let pings = |by_stream: bool| {
        let ping =
            |sent: &&crate::support::Sent| matches!(sent.message, GossipMessage::Ping { .. });
        cluster.sent().iter().filter(ping).filter(|sent| sent.by_stream == by_stream).count()
    };
    assert!((16 * 55..=16 * 61).contains(&pings(true)), "{}", pings(true));
    let is_gossip =
        |sent: &&crate::support::Sent| matches!(sent.message, GossipMessage::Gossip { .. });
    assert_eq!(cluster.sent().iter().filter(is_gossip).count(), 0);
}
