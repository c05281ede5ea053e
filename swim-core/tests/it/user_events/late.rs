//! Events and queries that arrive late: after an outage, or after a pause.

use std::time::Duration;

use swim_core::{GossipMessage, MemberState, Options, UserQuery};

use crate::support::Cluster;

const CUT_OFF: usize = 2;

fn three(seed: u64) -> Cluster {
    let mut cluster = Cluster::converged(seed, 3, Options::default());
    cluster.run(15.0);
    cluster
}

/// Starts a query at node 0, and returns its ID.
fn ask(cluster: &mut Cluster, name: &str, seconds: u64) -> u64 {
    let (query, mut id) = (UserQuery::new(name), 0);
    cluster.act(0, |protocol| {
        let timeout = Duration::from_secs(seconds);
        let (started, actions) = protocol.start_query(UserQuery { timeout, ..query }).unwrap();
        id = started;
        actions
    });
    id
}

fn close(cluster: &mut Cluster, id: u64) {
    cluster.act(0, |protocol| {
        protocol.close_query(id);
        Vec::new()
    });
}

/// Returns the name and the whole seconds that are left of each query at the node that was away.
fn queries(cluster: &Cluster) -> Vec<(&str, u64)> {
    let own = cluster.asked.iter().filter(|(_, node, ..)| *node == CUT_OFF);
    own.map(|(.., query)| (query.name.as_str(), query.timeout.as_secs())).collect()
}

/// Cuts a node off for a minute, in which it misses four queries and an event.
fn outage(cluster: &mut Cluster) {
    cluster.split(&[&[0, 1], &[CUT_OFF]]);
    ask(cluster, "expired", 2);
    let closed = ask(cluster, "closed", 300);
    ask(cluster, "open", 300);
    let keys = ask(cluster, UserQuery::KEYS, 2);
    cluster.send(0, "event", b"");
    cluster.run(20.0);
    close(cluster, closed);
    close(cluster, keys);
    cluster.run(40.0);
    cluster.heal();
    cluster.run(60.0);
    assert_eq!(cluster.received_by(CUT_OFF), ["event"]);
}

#[test]
fn late_query_runs_only_while_it_is_open() {
    for seed in 0..10 {
        let mut cluster = three(seed);
        outage(&mut cluster);
        let found = queries(&cluster);
        assert!(matches!(found[..], [(UserQuery::KEYS, 2), ("open", 180..=240)]), "{found:?}");
    }
}

#[test]
fn late_query_without_an_age_is_dropped() {
    for seed in 0..10 {
        let mut cluster = three(seed);
        cluster.tamper(|_, message| {
            if let GossipMessage::Notices { notices } = message {
                notices.iter_mut().for_each(|notice| notice.hop.age_ms = None);
            }
        });
        outage(&mut cluster);
        ask(&mut cluster, "new", 5);
        cluster.run(2.0);
        assert_eq!(queries(&cluster), [(UserQuery::KEYS, 2), ("new", 5)], "seed {seed}");
    }
}

#[test]
fn query_in_a_socket_needs_a_confirmation() {
    let mut cluster = three(1);
    cluster.hold(CUT_OFF, 6.0);
    let closed = ask(&mut cluster, "closed", 300);
    ask(&mut cluster, "open", 300);
    cluster.run(5.99);
    close(&mut cluster, closed);
    cluster.act(CUT_OFF, |protocol| {
        protocol.record_standstill(Duration::from_secs(6));
        Vec::new()
    });
    cluster.run(30.0);
    assert!(matches!(queries(&cluster)[..], [("open", _)]), "{:?}", queries(&cluster));
}

#[test]
fn second_join_does_not_skip_the_first_event() {
    for rejoining in [0, CUT_OFF] {
        let mut cluster = Cluster::converged(1, 3, Options::default());
        cluster.run(2.0);
        cluster.split(&[&[1, CUT_OFF - rejoining], &[rejoining]]);
        cluster.send(1, "first", b"");
        cluster.run(3.0);
        cluster.heal();
        cluster.join(rejoining, 1);
        cluster.run(40.0);
        assert!(cluster.all_hold(rejoining, MemberState::Alive));
        assert_eq!(cluster.received_by(rejoining), ["first"], "node {rejoining}");
    }
}
