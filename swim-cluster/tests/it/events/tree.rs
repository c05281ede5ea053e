//! Tests of events along the tree, and of senders that overload the cluster. Virtual time.

use std::time::Duration;

use swim_cluster::{EventItem, Node, Options};
use swim_transport::Network;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::support::{addr, builder, cluster_of};

const SECOND: Duration = Duration::from_secs(1);

async fn settled(network: &Network, count: u8, zones: u8) -> Vec<Node> {
    let build = |number: u8| {
        let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::default() };
        builder(network, number).options(options).metadata([("zone", (number % zones).to_string())])
    };
    let nodes = cluster_of(1..=count, build).await;
    sleep(15 * SECOND).await;
    nodes
}

/// Returns the sum of a counter over all nodes.
async fn total(nodes: &[Node], of: fn(&swim_core::Stats) -> u64) -> u64 {
    let mut sum = 0;
    for node in nodes {
        sum += of(&node.info().await.unwrap().stats);
    }
    sum
}

/// Counts the events of a node until none has come for a while. Also returns the time of the last.
fn count(node: &Node) -> JoinHandle<(u64, Instant)> {
    let (mut events, mut found) = (node.events(), (0, Instant::now()));
    tokio::spawn(async move {
        while let Ok(Some(item)) = timeout(20 * SECOND, events.next()).await {
            match item {
                EventItem::User(_) => found = (found.0 + 1, Instant::now()),
                EventItem::Missed(count) => found.0 += count,
                _ => {}
            }
        }
        found
    })
}

#[tokio::test(start_paused = true)]
async fn each_member_gets_about_one_copy() {
    for zones in [1, 3, 12] {
        let nodes = settled(&Network::new(), 24, zones).await;
        for node in &nodes {
            node.send_event("e", "").await.unwrap();
            sleep(SECOND / 10).await;
        }
        assert_eq!(total(&nodes, |it| it.events_received).await, 24 * 23);
        assert_eq!(total(&nodes, |it| it.events_fallen_back).await, 0);
        assert!(total(&nodes, |it| it.events_known).await <= 24, "only an origin gets a second");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_member_delays_no_other_for_long() {
    for silent in 0..9 {
        let network = Network::new();
        let mut nodes = settled(&network, 9, 1).await;
        let _silent = nodes.remove(silent);
        network.freeze(addr(silent as u8 + 1));
        let (counts, sent) = (Vec::from_iter(nodes.iter().map(count)), Instant::now());
        nodes[0].send_event("e", "").await.unwrap();
        for count in counts {
            let (count, last) = count.await.unwrap();
            assert!(count == 1 && last - sent < SECOND / 4, "{silent}: {count}, {:?}", last - sent);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn broken_link_of_the_tree_loses_nothing() {
    for cut in 2..=8 {
        let network = Network::new();
        let nodes = settled(&network, 8, 1).await;
        // The first node reaches only two others, so its parent is mostly not among them.
        (2..=8).filter(|it| *it != cut).take(5).for_each(|it| network.cut(addr(1), addr(it)));
        let received = count(&nodes[0]);
        for _ in 0..20 {
            nodes[usize::from(cut) - 1].send_event("e", "").await.unwrap();
            sleep(SECOND / 20).await;
        }
        assert_eq!(received.await.unwrap().0, 20, "with the sender {cut}");
    }
}

#[tokio::test(start_paused = true)]
async fn sender_waits_for_room() {
    let nodes = settled(&Network::new(), 3, 1).await;
    let received = count(&nodes[1]);
    let mut accepted = 0;
    while nodes[0].send_event("e", vec![0; 60_000]).await.is_ok() {
        accepted += 1;
    }
    for _ in 0..20 {
        nodes[0].send_event_or_wait("e", vec![0; 60_000]).await.unwrap();
    }
    assert_eq!(received.await.unwrap().0, accepted + 20);
    nodes[0].leave().await.unwrap();
    assert!(nodes[0].send_event_or_wait("e", "").await.is_err(), "only a full queue is waited out");
}
