//! Keys, requests and watches behind proxies, and where a protocol is blocked. Virtual time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::{Node, Options};
use swim_transport::{Direction, Faults, Faulty, Hooked, Hooks, Network, Protocol, Transport};
use tokio::time::sleep;

use crate::support::{addr, alive, options, over, sized};

const SECOND: Duration = Duration::from_secs(1);

/// Gives all inbound streams the address of a proxy.
struct Sidecar;

impl<T: Transport> Hooks<T> for Sidecar {
    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        Ok((inner.accept().await?.0, addr(200)))
    }
}

/// Starts nodes behind sidecars, and waits until their links have closed.
async fn mesh(network: &Network, count: u8, options: Options) -> (Vec<Node>, Vec<Faults>) {
    let (mut nodes, mut faults) = (Vec::new(), Vec::new());
    for number in 1..=count {
        let transport = Faulty::new(network.bind(addr(number)).unwrap(), 1);
        faults.push(transport.faults());
        let node = over(Hooked::new(transport, Sidecar), number).options(options.clone());
        nodes.push(node.initial_keys([("k", "first")]).spawn().await.unwrap());
    }
    for node in &nodes {
        alive(node, count.into()).await;
    }
    sleep(40 * SECOND).await;
    (nodes, faults)
}

fn value_len(reader: &Node, owner: &str) -> Option<usize> {
    Some(reader.kv().of(owner)?.get("k")?.len())
}

#[tokio::test(start_paused = true)]
async fn large_keys_pass_sidecars_without_udp() {
    let (nodes, faults) = mesh(&Network::new(), 6, options(1)).await;
    faults.iter().for_each(|it| it.block_protocol(Protocol::Udp, Direction::Both));
    sleep(10 * SECOND).await;
    nodes[0].kv().set("k", [7; 3_000]).await.unwrap();
    sleep(3 * SECOND).await;
    assert!(nodes.iter().all(|node| value_len(node, "n1") == Some(3_000)));
}

#[tokio::test(start_paused = true)]
async fn keys_use_the_way_that_requests_found() {
    // No probe shows the firewall meanwhile.
    let mut slow = options(1);
    slow.gossip.base.probe_interval = 60_000;
    let (nodes, faults) = mesh(&Network::new(), 2, slow).await;
    nodes[1].handle_requests("echo", async |request| Ok(request.payload().to_vec()));
    faults[0].block_protocol(Protocol::Udp, Direction::Both);
    nodes[0].request("n2", "echo", "x").await.unwrap();
    nodes[0].kv().set("k", "x").await.unwrap();
    sleep(SECOND / 10).await;
    assert_eq!(value_len(&nodes[1], "n1"), Some(1));
}

#[tokio::test(start_paused = true)]
async fn pause_sends_no_keys_into_blocked_tcp() {
    let network = Network::new();
    let (nodes, faults) = mesh(&network, 2, options(1)).await;
    faults[1].block_protocol(Protocol::Tcp, Direction::Both);
    network.freeze(addr(2));
    nodes[0].request_with_timeout("n2", "echo", "x", SECOND).await.unwrap_err();
    network.thaw(addr(2));
    nodes[0].kv().set("k", "x").await.unwrap();
    sleep(SECOND / 10).await;
    assert_eq!(value_len(&nodes[1], "n1"), Some(1));
}

#[tokio::test(start_paused = true)]
async fn all_mark_keys_that_cannot_arrive() {
    let (nodes, faults) = mesh(&Network::new(), sized(8, 24), options(1)).await;
    faults[0].block_protocol(Protocol::Tcp, Direction::Both);
    nodes[0].kv().set("k", [7; 2_000]).await.unwrap();
    sleep(20 * SECOND).await;
    for round in 0..30 {
        for reader in nodes[1..].iter().map(Node::kv) {
            assert_eq!(reader.stale_members(), ["n1"]);
            assert!(reader.of("n1").unwrap().is_stale() && !reader.of("n2").unwrap().is_stale());
        }
        nodes[0].update_metadata("round", round.to_string()).await.unwrap();
        sleep(SECOND).await;
    }
    faults[0].clear();
    sleep(30 * SECOND).await;
    for node in &nodes {
        assert_eq!((value_len(node, "n1"), node.kv().all().stale().count()), (Some(2_000), 0));
    }
}

#[tokio::test(start_paused = true)]
async fn transfer_is_stale_only_without_progress() {
    let network = Network::new();
    let (nodes, _) = mesh(&network, 2, Options { seed: Some(1), ..Options::lan() }).await;
    network.set_rate(addr(1), Some(64_000));
    let (writer, reader) = (nodes[0].kv(), nodes[1].kv());
    let keys = (0..16).map(|key| key.to_string());
    writer.update(|batch| keys.for_each(|key| batch.set(key, vec![7; 60_000]))).await.unwrap();
    for _ in 0..60 {
        sleep(SECOND).await;
        let stats = reader.stats().await.unwrap();
        assert_eq!((stats.members_behind, stats.members_stale), (1, 0));
    }
    network.freeze(addr(1));
    sleep(20 * SECOND).await;
    assert!(reader.all().is_stale("n1"));
}
