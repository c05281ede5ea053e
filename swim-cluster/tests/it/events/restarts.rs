//! Tests of the events that a node with a data directory gets after a restart. Virtual time.

use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use swim_cluster::{EventItem, Node, Options, Query};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::{addr, alive, builder, cluster, options, runtime_clock, spawn};

const SECOND: Duration = Duration::from_secs(1);

/// Starts the third node.
async fn start(network: &Network, directory: &Path) -> Node {
    // As with a real clock, each start has a higher epoch, whatever its directory has stored.
    let boot_epoch = runtime_clock().duration_since(UNIX_EPOCH).unwrap().as_secs() as u32;
    let options = Options { boot_epoch, ..options(3) };
    builder(network, 3).options(options).data_dir(directory).spawn().await.unwrap()
}

/// Stops a node after a while. Returns the names of all events and queries that it has received.
async fn finish(node: Node) -> Vec<String> {
    let mut events = node.events_from(0);
    let reader = tokio::spawn(async move {
        let mut names = Vec::new();
        while let Some(item) = events.next().await {
            match item {
                EventItem::User(event) | EventItem::Query(event) => names.push(event.name),
                EventItem::Missed(count) => panic!("{count} events are missed"),
                _ => {}
            }
        }
        names
    });
    sleep(15 * SECOND).await;
    node.leave().await.unwrap();
    reader.await.unwrap()
}

async fn send(node: &Node, name: &str) {
    node.send_event(name, "").await.unwrap();
    sleep(SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn restarted_node_gets_missed_events_once() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let others = cluster(&network, 2).await;
    send(&others[0], "before the first join").await;
    assert!(finish(start(&network, directory.path()).await).await.is_empty());
    send(&others[0], "too old").await;
    sleep(300 * SECOND).await;
    send(&others[0], "deploy").await;
    let _open = others[1].query(Query::new("query").with_timeout(600 * SECOND)).await.unwrap();
    send(&others[1], "rollback").await;
    let node = start(&network, directory.path()).await;
    alive(&node, 3).await;
    node.send_event("own", "").await.unwrap();
    assert_eq!(finish(node).await, ["deploy", "rollback", "own"]);
    assert!(finish(start(&network, directory.path()).await).await.is_empty());
    assert!(finish(spawn(&network, 3).await).await.is_empty(), "without its directory");
}

#[tokio::test(start_paused = true)]
async fn long_gap_arrives_whole_and_in_order() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let others = cluster(&network, 2).await;
    finish(start(&network, directory.path()).await).await;
    let names = Vec::from_iter((0..3_000).map(|number| number.to_string()));
    for (name, sender) in names.iter().zip(others.iter().flat_map(|it| [it; 1_500])) {
        sender.send_event(name, [0; 800]).await.unwrap();
        sleep(SECOND / 20).await;
    }
    assert!(finish(start(&network, directory.path()).await).await == names);
}

#[tokio::test(start_paused = true)]
async fn seed_that_is_behind_repeats_no_event() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let others = cluster(&network, 2).await;
    let node = start(&network, directory.path()).await;
    alive(&others[1], 3).await;
    [2, 3].into_iter().for_each(|other| network.cut(addr(1), addr(other)));
    send(&others[1], "charge").await;
    assert_eq!(finish(node).await, ["charge"]);
    network.heal(addr(1), addr(3));
    network.cut(addr(2), addr(3));
    let node = start(&network, directory.path()).await;
    alive(&node, 2).await;
    network.heal_all();
    alive(&node, 3).await;
    send(&others[1], "new").await;
    assert_eq!(finish(node).await, ["new"]);
}

/// A read-only disk or the snapshot of a volume leaves the files without a trace of that run.
#[tokio::test(start_paused = true)]
async fn run_without_a_record_ends_the_history() {
    let (network, place) = (Network::new(), tempfile::tempdir().unwrap());
    let (directory, other) = (place.path().join("data"), place.path().join("other"));
    let others = cluster(&network, 2).await;
    finish(start(&network, &directory).await).await;
    fs::create_dir(&other).unwrap();
    fs::copy(directory.join("state"), other.join("state")).unwrap();
    let node = start(&network, &other).await;
    alive(&others[0], 3).await;
    send(&others[0], "reboot").await;
    assert_eq!(finish(node).await, ["reboot"]);
    for _ in 0..2 {
        assert!(finish(start(&network, &directory).await).await.is_empty());
    }
    send(&others[0], "missed").await;
    assert_eq!(finish(start(&network, &directory).await).await, ["missed"]);
}
