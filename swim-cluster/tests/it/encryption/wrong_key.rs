//! Tests of hosts that restart with a wrong key. The first host has no seeds. Virtual time.
#![cfg(feature = "seal")]

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use swim_cluster::keys::{Keyring, Mode};
use swim_cluster::{Node, Options};
use swim_transport::Network;
use tokio::time::{sleep, timeout};

use crate::membership::state::unused_dir;
use crate::support::encryption::{changeable, new_key};
use crate::support::{alive, builder, options};

const MINUTE: Duration = Duration::from_secs(60);

struct Hosts {
    network: Network,
    directory: PathBuf,
    starts: u32,
}

impl Hosts {
    /// Returns the nodes 2 and 3 of a cluster whose first host has stopped without a leave.
    async fn without_first(test: &str, ring: &Keyring) -> (Self, [Node; 2]) {
        let mut hosts = Self { network: Network::new(), directory: unused_dir(test), starts: 0 };
        let first = hosts.start(1, ring).await;
        let others = [hosts.start(2, ring).await, hosts.start(3, ring).await];
        alive(&first, 3).await;
        first.stop_for_restart().await.unwrap();
        (hosts, others)
    }

    /// Returns a cluster of `count` nodes.
    async fn running(test: &str, ring: &Keyring, count: u8) -> (Self, Vec<Node>) {
        let mut hosts = Self { network: Network::new(), directory: unused_dir(test), starts: 0 };
        let mut nodes = Vec::new();
        for number in 1..=count {
            nodes.push(hosts.start(number, ring).await);
        }
        for node in &nodes {
            alive(node, count.into()).await;
        }
        (hosts, nodes)
    }

    /// Stops the nodes with these numbers, and then starts them with `ring`.
    async fn restart(&mut self, nodes: &mut [Node], numbers: RangeInclusive<u8>, ring: &Keyring) {
        for number in numbers.clone() {
            nodes[usize::from(number - 1)].leave().await.unwrap();
        }
        for number in numbers {
            nodes[usize::from(number - 1)] = self.start(number, ring).await;
        }
    }

    async fn start(&mut self, number: u8, ring: &Keyring) -> Node {
        self.starts += 1;
        let options = Options { boot_epoch: self.starts, ..options(number.into()) };
        let builder = builder(&self.network, number).options(options);
        let builder = builder.data_dir(self.directory.join(number.to_string()));
        builder.seal(changeable(ring), Mode::Require).spawn().await.unwrap()
    }
}

async fn is_ready_within(node: &Node, time: Duration) -> bool {
    timeout(time, node.joined()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn wrong_key_is_unready_until_members_stop() {
    let (mut hosts, others) = Hosts::without_first("key-stop", &Keyring::new(new_key())).await;
    let first = hosts.start(1, &Keyring::new(new_key())).await;
    assert!(!is_ready_within(&first, 10 * MINUTE).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.names, ["n2", "n3"]);
    let error = first.joined_within(MINUTE).await.unwrap_err().to_string();
    assert!(error.ends_with("(n2, n3): check its key"), "{error}");
    for node in others {
        node.abort().await;
    }
    assert!(is_ready_within(&first, 2 * MINUTE).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.count, 0);
}

#[tokio::test(start_paused = true)]
async fn foreign_agent_blocks_until_a_forced_leave() {
    let ring = Keyring::new(new_key());
    let (mut hosts, others) = Hosts::without_first("key-foreign", &ring).await;
    for node in others {
        node.abort().await;
    }
    let _foreign = hosts.start(2, &Keyring::new(new_key())).await;
    let first = hosts.start(1, &ring).await;
    assert!(!is_ready_within(&first, MINUTE).await);
    first.force_leave("n2", false).await.unwrap();
    assert!(first.info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn one_accepting_member_outweighs_a_rejection() {
    let ring = Keyring::new(new_key());
    let (mut hosts, others) = Hosts::without_first("key-outweighs", &ring).await;
    for node in others {
        node.abort().await;
    }
    let _foreign = hosts.start(2, &Keyring::new(new_key())).await;
    let first = hosts.start(1, &ring).await;
    assert!(!is_ready_within(&first, MINUTE).await);
    let _third = hosts.start(3, &ring).await;
    assert!(is_ready_within(&first, MINUTE / 6).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.count, 0);
}

#[tokio::test(start_paused = true)]
async fn batch_with_one_wrong_key_is_unready() {
    // The last batch needs more rejections than an error names.
    for (count, batch, starts) in [(4, 2, 1), (5, 2, 2), (34, 17, 1)] {
        let [right, wrong] = [(); 2].map(|()| Keyring::new(new_key()));
        let (mut hosts, mut nodes) =
            Hosts::running(&format!("key-batch-{count}"), &right, count).await;
        // The wrong key does not count as the cluster's at the second start either.
        for _ in 0..starts {
            hosts.restart(&mut nodes, 1..=batch, &wrong).await;
            assert!(!is_ready_within(&nodes[0], MINUTE / 4).await, "{count}");
            for node in &nodes[..batch.into()] {
                let info = node.info().await.unwrap();
                assert!(
                    !info.ready && info.unreadable_by.count >= batch.into(),
                    "{count}: {info:?}"
                );
                assert_eq!(info.counts.alive, usize::from(batch));
            }
        }
        hosts.restart(&mut nodes, 1..=batch, &right).await;
        for node in &nodes {
            assert!(is_ready_within(node, MINUTE).await, "{count}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn new_key_is_ready_once_most_have_it() {
    let [old, new] = [(); 2].map(|()| Keyring::new(new_key()));
    let (mut hosts, mut nodes) = Hosts::running("key-most", &old, 5).await;
    hosts.restart(&mut nodes, 1..=2, &new).await;
    assert!(!is_ready_within(&nodes[1], MINUTE).await);
    hosts.restart(&mut nodes, 3..=3, &new).await;
    for node in &nodes[..3] {
        assert!(is_ready_within(node, MINUTE / 6).await);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_or_removed_members_reject_no_key() {
    for is_removed in [false, true] {
        let [old, new] = [(); 2].map(|()| Keyring::new(new_key()));
        let (mut hosts, mut nodes) =
            Hosts::running(&format!("key-silent-{is_removed}"), &old, 5).await;
        hosts.restart(&mut nodes, 1..=2, &new).await;
        assert!(!is_ready_within(&nodes[1], MINUTE).await);
        for node in &nodes[2..] {
            if is_removed {
                nodes[1].force_leave(node.name(), false).await.unwrap();
            } else {
                node.abort().await;
            }
        }
        for node in &nodes[..2] {
            assert!(is_ready_within(node, 2 * MINUTE).await, "{is_removed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rotated_key_counts_as_unchanged() {
    let (old, new) = (new_key(), new_key());
    let (mut hosts, mut nodes) = Hosts::running("key-rotated", &Keyring::new(old), 5).await;
    nodes[0].install_key(&new).await.unwrap();
    nodes[0].use_key(new.id(), false).await.unwrap();
    // Agents of another cluster take most addresses.
    for node in &nodes[2..] {
        node.abort().await;
    }
    for node in &nodes[..2] {
        node.stop_for_restart().await.unwrap();
    }
    let foreign = Keyring::new(new_key());
    for number in 3..=5 {
        nodes.push(hosts.start(number, &foreign).await);
    }
    sleep(MINUTE).await;
    let ring = Keyring::new(new);
    for node in [hosts.start(1, &ring).await, hosts.start(2, &ring).await] {
        assert!(is_ready_within(&node, MINUTE / 20).await);
    }
}
