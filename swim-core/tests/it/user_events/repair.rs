//! Repair of user events: members receive events that they missed, but none from before they
//! joined.

use crate::support::{Cluster, addr, sized};
use swim_core::{GossipMessage, Options};

fn names(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number}")).collect()
}

#[test]
fn missed_event_is_repaired_without_new_events() {
    let mut cluster = Cluster::converged(4, 8, Options::default());
    let missed = names("missed", 1);
    // Gossip of the event does not reach node 5.
    let unreached = addr(5);
    cluster.censor(move |from, to, message| {
        let has_events = matches!(message, GossipMessage::Notices { .. });
        has_events
            && to == unreached
            && from != unreached
            && !matches!(message, GossipMessage::Held { .. })
    });
    cluster.send(0, &missed[0], b"");
    cluster.run(1.0);
    assert!(cluster.received_by(5).is_empty());
    cluster.heal();
    let took = cluster.run_until(60, |cluster| cluster.all_received(&missed));
    assert!(took < 8.0, "{took} s");
}

#[test]
fn event_soon_reaches_all_while_others_fail() {
    for seed in 0..sized(20, 60) {
        let mut cluster = Cluster::converged(seed, 8, Options::default());
        cluster.split(&[&[0, 1, 2, 3, 4], &[5, 6, 7]]);
        cluster.run(0.5 + (seed % 20) as f64 / 7.0);
        cluster.send(0, "event", b"");
        cluster.run(1.0);
        assert!((0..5).all(|member| cluster.received_by(member) == ["event"]), "seed {seed}");
    }
}

#[test]
fn joined_node_receives_only_later_events() {
    for seed in 0..5 {
        let mut cluster = Cluster::converged(seed, 8, Options::default());
        let (past, future) = (names("past", 40), names("future", 40));
        for (number, name) in past.iter().enumerate() {
            cluster.send(number % 8, name, b"");
            cluster.run(0.01);
        }
        cluster.run(10.0);
        cluster.start(8);
        cluster.join(8, 3);
        cluster.run(1.0);
        for (number, name) in future.iter().enumerate() {
            cluster.send(number % 9, name, b"");
            cluster.run(0.01);
        }
        cluster.run(90.0);
        assert!(cluster.all_received(&future), "seed {seed}");
        let received = cluster.received_by(8);
        assert!(
            received.iter().all(|name| name.starts_with("future")),
            "seed {seed}: {received:?}"
        );
    }
}

#[test]
fn failed_join_does_not_affect_next() {
    let mut cluster = Cluster::converged(1, 8, Options::default());
    let past = names("past", 40);
    for name in &past {
        cluster.send(2, name, b"");
    }
    cluster.run(30.0);
    cluster.start(8);
    for seeds in [vec![addr(30)], Vec::new()] {
        cluster.act(8, |protocol| protocol.bootstrap(seeds));
        cluster.run(3.0);
    }
    cluster.send(8, "single", b"");
    cluster.run(2.0);
    cluster.join(8, 3);
    cluster.run(90.0);
    assert_eq!(cluster.received_by(8), ["single"]);
    assert_eq!(cluster.received_by(2).len(), past.len());
}

#[test]
fn repeated_join_does_not_skip_events() {
    let mut cluster = Cluster::converged(2, 2, Options::default());
    cluster.run(15.0);
    cluster.split(&[&[0], &[1]]);
    cluster.send(0, "first", b"");
    cluster.run(1.5);
    cluster.heal();
    cluster.join(1, 0);
    cluster.run(60.0);
    assert_eq!(cluster.received_by(1), ["first"]);
}

#[test]
fn restarted_node_with_clock_receives_no_duplicates() {
    let mut cluster = Cluster::converged(6, 6, Options::default());
    let before = names("before", 30);
    for name in &before {
        cluster.send(1, name, b"");
        cluster.run(0.02);
    }
    // The node restarts at once, while the last events that it received are still gossiped.
    let clock = cluster.node(5).event_clock();
    assert!(clock >= 25, "{clock}");
    cluster.crash(5);
    let received = cluster.received_by(5).len();
    cluster.start_with(5, Options { event_clock: clock, ..Options::default() });
    cluster.join(5, 0);
    cluster.run(60.0);
    assert!(
        cluster.received_by(5).len() <= before.len(),
        "{received} events before the restart, some received twice"
    );
    cluster.send(2, "after", b"");
    cluster.run(2.0);
    assert_eq!(cluster.received_by(5).last(), Some(&"after"));
}

#[test]
fn partitions_exchange_events_after_reconnecting() {
    let mut cluster = Cluster::converged(7, 10, Options::default());
    cluster.split(&[&[0, 1, 2, 3, 4], &[5, 6, 7, 8, 9]]);
    let (one, other) = (names("one", 20), names("other", 20));
    for (a, b) in one.iter().zip(&other) {
        cluster.send(0, a, b"");
        cluster.send(9, b, b"");
        cluster.run(0.05);
    }
    cluster.run(5.0);
    cluster.heal();
    let all = [one, other].concat();
    let took = cluster.run_until(120, |cluster| cluster.all_received(&all));
    println!("{took:.1} s after the partition ended");
    assert!(cluster.all_received(&all));
}

#[test]
fn events_from_before_join_stay_local() {
    let mut cluster = Cluster::converged(15, 4, Options::default());
    cluster.send(0, "cluster", b"");
    cluster.start(4);
    for number in 0..50 {
        cluster.send(4, &format!("alone-{number}"), b"");
    }
    cluster.run(5.0);
    cluster.join(4, 0);
    cluster.run(1.0);
    cluster.send(4, "together", b"");
    cluster.run(0.5);
    cluster.send(1, "too", b"");
    cluster.run(0.5);
    assert!(cluster.all_received(&["together".to_owned(), "too".to_owned()]));
    cluster.run(60.0);
    assert_eq!(cluster.received_by(2), ["cluster", "together", "too"]);
    assert_eq!(cluster.received_by(4).len(), 52);
}

#[test]
fn members_with_different_clocks_exchange_events() {
    for seed in 0..5 {
        let mut cluster = Cluster::new(seed, Options::default());
        // Each node has a different event clock, and all are seeds of each other.
        for node in 0..5 {
            let event_clock = 1_000 - 7 * ((node as u64 + seed) % 5);
            cluster.start_with(node, Options { event_clock, ..Options::default() });
        }
        for node in 0..5 {
            let seeds = (0..5).map(addr).collect();
            cluster.act(node, |protocol| protocol.bootstrap(seeds));
        }
        cluster.run_until(30, |cluster| cluster.agree(5));
        cluster.run(2.0);
        let names = names("event", 5);
        for (node, name) in names.iter().enumerate() {
            cluster.send(node, name, b"");
        }
        cluster.run(1.0);
        assert!(cluster.all_received(&names), "seed {seed}");
    }
}

#[test]
fn joined_node_with_fast_clock_receives_events() {
    for seed in 0..5 {
        let mut cluster = Cluster::converged(seed, 30, Options::default());
        cluster.start_with(30, Options { event_clock: 100, ..Options::default() });
        cluster.join(30, 0);
        cluster.run_until(30, |cluster| cluster.agree(31));
        cluster.run(2.0);
        cluster.send(1, "deploy", b"");
        cluster.run(5.0);
        assert_eq!(cluster.received_by(30), ["deploy"], "seed {seed}");
    }
}

#[test]
fn events_pass_the_one_bridge_in_both_directions() {
    for seed in 0..sized(1, 4) {
        let mut cluster = Cluster::converged(seed, 30, Options::default());
        for other in 2..30 {
            cluster.cut(0, other);
            cluster.cut(other, 0);
        }
        cluster.run(60.0);
        let sent = names("event", 2);
        for (sender, name) in sent.iter().enumerate() {
            cluster.send(sender, name, b"");
            // Its many refutations give node 0 the longest period, of 9 s.
            let took = cluster.run_until(60, |it| it.all_received(&sent[..=sender]));
            assert!(took < 11.0, "seed {seed}, sender {sender}: {took} s");
        }
    }
}
