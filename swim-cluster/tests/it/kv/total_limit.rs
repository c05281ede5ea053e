//! Reserved keys while all members together exceed the total limit. Virtual time.

use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::kv::Limits;
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::{addr, alive, builder};

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: usize = 100_000;
const SERVICE: &str = "swim.service/db";

/// Starts a member with a service, and an ordinary value of `len` bytes.
async fn start(network: &Network, number: u8, len: usize) -> Node {
    let keys = [(SERVICE, b"passing".to_vec()), ("k", vec![number; len])];
    let builder = builder(network, number).kv(Limits::default().in_all(LIMIT));
    builder.initial_keys(keys).spawn().await.unwrap()
}

fn has_value(node: &Node, member: &str, key: &str, value: &[u8]) -> bool {
    node.kv().of(member).is_some_and(|keys| keys.get(key) == Some(value))
}

/// Returns the time until all nodes have this value of a member's key.
async fn until_value(nodes: &[Node], member: &str, key: &str, value: &[u8]) -> Duration {
    let start = Instant::now();
    while !nodes.iter().all(|node| has_value(node, member, key, value)) {
        assert!(start.elapsed() < 60 * SECOND, "{member} {key}");
        sleep(SECOND / 100).await;
    }
    start.elapsed()
}

async fn bytes_in_a_minute(network: &Network) -> u64 {
    let bytes = || network.total_traffic().bytes + network.total_traffic().stream_bytes;
    let before = bytes();
    sleep(60 * SECOND).await;
    bytes() - before
}

/// Starts `count` members. Three of them then write at once, so that the keys of `n1` lack room.
async fn overfull_cluster(network: &Network, count: u8) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in 1..=count {
        nodes.push(start(network, number, if number == 1 { 40_000 } else { 1 }).await);
    }
    alive(&nodes[0], count.into()).await;
    let large = vec![1; 40_000];
    until_value(&nodes, "n1", "k", &large).await;
    let [a, b, c] = [1, 2, 3].map(|at| nodes[at].kv());
    let value = vec![7; 25_000];
    let written = tokio::join!(a.set("k", &value), b.set("k", &value), c.set("k", &value));
    assert!(matches!(written, (Ok(_), Ok(_), Ok(_))), "{written:?}");
    for _ in 0..2_000 {
        sleep(SECOND / 100).await;
        assert!(nodes.iter().all(|node| has_value(node, "n1", SERVICE, b"passing")));
    }
    nodes
}

#[tokio::test(start_paused = true)]
async fn writers_at_once_displace_only_ordinary_keys() {
    let network = Network::new();
    let nodes = overfull_cluster(&network, 4).await;
    for node in &nodes {
        let stats = node.kv().stats().await.unwrap();
        assert!(stats.bytes <= LIMIT && stats.members_over_limit == 1, "{stats:?}");
        assert_eq!(node.kv().find(SERVICE).len(), 4);
    }
    let copy = nodes[1].kv().of("n1").unwrap();
    assert!(copy.is_stale() && copy.get("k").is_none(), "{copy:?}");
    assert!(bytes_in_a_minute(&network).await < 100_000, "no map is sent again and again");
}

#[tokio::test(start_paused = true)]
async fn partial_copies_follow_their_owner() {
    let network = Network::new();
    let nodes = overfull_cluster(&network, 24).await;
    nodes[0].kv().set(SERVICE, "critical, and longer than it was before").await.unwrap();
    let time = until_value(&nodes, "n1", SERVICE, b"critical, and longer than it was before").await;
    assert!(time < 2 * SECOND, "{time:?}");

    // The tree loses this version for one member, so only a comparison can bring it.
    (1..24).for_each(|other| network.cut(addr(other), addr(24)));
    nodes[0].kv().set(SERVICE, "warning").await.unwrap();
    sleep(SECOND / 2).await;
    network.heal_all();
    until_value(&nodes, "n1", SERVICE, b"warning").await;

    nodes[0].kv().remove(SERVICE).await.unwrap();
    sleep(2 * SECOND).await;
    assert!(nodes.iter().all(|node| node.kv().find(SERVICE).len() == 23));
}

#[tokio::test(start_paused = true)]
async fn newcomer_gets_no_partial_copy() {
    let network = Network::new();
    let mut nodes = overfull_cluster(&network, 4).await;
    nodes.push(start(&network, 5, 1).await);
    let with_room = builder(&network, 6).spawn().await.unwrap();
    for node in [&nodes[4], &with_room] {
        node.kv().synced().await.unwrap();
        assert!((1..=4).all(|it| has_value(node, &format!("n{it}"), SERVICE, b"passing")));
    }
    assert!((1..=4).all(|it| with_room.kv().of(&format!("n{it}")).unwrap().get("k").is_some()));
}

#[tokio::test(start_paused = true)]
async fn ordinary_keys_return_when_they_fit() {
    // The owner of the displaced keys makes room, or another member does.
    for (writer, value_of_owner) in [(0, vec![9; 100]), (1, vec![1; 40_000])] {
        let network = Network::new();
        let nodes = overfull_cluster(&network, 4).await;
        nodes[writer].kv().set("k", [9; 100]).await.unwrap();
        let time = until_value(&nodes, "n1", "k", &value_of_owner).await;
        assert!(time < 5 * SECOND, "{time:?}");
        sleep(15 * SECOND).await;
        assert!(nodes.iter().all(|node| node.kv().stale_members().is_empty()));
    }
}

#[tokio::test(start_paused = true)]
async fn refused_version_keeps_the_old_ordinary_keys() {
    let network = Network::new();
    let reader = [start(&network, 1, 60_000).await];
    let writer = builder(&network, 2).initial_keys([("k", "old")]).spawn().await.unwrap();
    until_value(&reader, "n2", "k", b"old").await;
    let written = writer.kv();
    written.set("k", vec![2; 60_000]).await.unwrap();
    written.set(SERVICE, "passing").await.unwrap();
    until_value(&reader, "n2", SERVICE, b"passing").await;
    let copy = reader[0].kv().of("n2").unwrap();
    assert!(copy.is_stale() && copy.get("k") == Some(b"old"), "{copy:?}");
}

#[tokio::test(start_paused = true)]
async fn services_above_the_limit_stay_bounded() {
    let network = Network::new();
    let (reader, mut owners) = (start(&network, 1, 1).await, Vec::new());
    for (number, len) in [(2, 60_000), (3, 30_000), (4, 20_000)] {
        let builder = builder(&network, number).initial_keys([(SERVICE, vec![7; len])]);
        owners.push(builder.spawn().await.unwrap());
        sleep(5 * SECOND).await;
    }
    assert!(reader.kv().stats().await.unwrap().bytes <= LIMIT);
    assert_eq!(reader.kv().stale_members(), ["n2"]);
    assert!(bytes_in_a_minute(&network).await < 100_000, "no map is sent again and again");
    owners[0].kv().set(SERVICE, "small").await.unwrap();
    until_value(&[reader], "n2", SERVICE, b"small").await;
}
