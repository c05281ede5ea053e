//! Joins, leaves and restarts.

use swim_node::stored::{Change, Stored};
use swim_node::{Event, JoinError, Lookup};

use crate::support::{Cluster, SECOND, addr, config};

#[test]
fn join_call_ends_with_the_reason() {
    let mut cluster = Cluster::new([config(0)]);
    let id = cluster.nodes[0].join(cluster.now, vec![Lookup::new("a:1", Ok(vec![addr(7)]))], false);
    cluster.run(SECOND);
    let Some((_, Event::JoinEnded(ended, Err(JoinError::Unanswered(seeds))))) =
        cluster.events.pop()
    else {
        panic!("{:?}", cluster.events)
    };
    assert_eq!((ended, seeds[0].to_string()), (id, "a:1: refused".to_owned()));
}

#[test]
fn stored_changes_replace_the_seeds() {
    let mut second = config(1);
    second.stored = Some(Stored::default());
    let mut stored = Stored::default();
    for (_, event) in Cluster::new([config(0), second]).events {
        if let Event::Store(Change::Member { name, place }) = event {
            stored.members.insert(name, place);
        }
    }
    let mut second = config(1);
    (second.stored, second.seeds) = (Some(stored), Vec::new());
    Cluster::new([config(0), second]).assert_healthy();
}

#[test]
fn equal_secrets_give_equal_packets() {
    let run = || {
        let mut cluster = Cluster::new((0..5).map(config));
        cluster.nodes.pop();
        cluster.nodes[3].leave(cluster.now);
        cluster.run(60 * SECOND);
        assert_eq!(cluster.events.iter().filter(|it| matches!(it, (3, Event::Stopped))).count(), 1);
        cluster.sent
    };
    assert!(run() == run());
}
