//! Seeds that start a cluster while the hosts of other seeds are silent. Virtual time.

use std::time::Duration;

use swim_cluster::{Node, NodeBuilder, Options};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::{Buffered, addr, alive, builder, spawn};

const SECOND: Duration = Duration::from_secs(1);

fn seeds(numbers: &[u8]) -> Vec<String> {
    numbers.iter().map(|number| addr(*number).to_string()).collect()
}

/// Builds agent 1, whose other seeds are agents 2 and 3. The host of agent 2 is silent.
fn first_seed(network: &Network) -> NodeBuilder<Buffered> {
    network.cut(addr(1), addr(2));
    let options = Options { seed: Some(1), boot_epoch: 9, ..Options::lan() };
    builder(network, 1).options(options).join(seeds(&[1, 2, 3]))
}

async fn silent_seeds(node: &Node) -> Vec<String> {
    let info = node.info().await.unwrap();
    assert!(info.ready && !node.members().is_isolated());
    info.silent_seeds.map(|it| it.seeds).unwrap_or_default()
}

/// Starts that agent, and waits until it has started the cluster.
async fn start_in_doubt(network: &Network) -> Node {
    let node = first_seed(network).spawn().await.unwrap();
    node.joined().await.unwrap();
    for _ in 0..3 {
        assert_eq!(silent_seeds(&node).await, seeds(&[2]), "the host of agent 3 refuses");
        sleep(40 * SECOND).await;
    }
    assert!(node.info().await.unwrap().silent_seeds.unwrap().is_new);
    node
}

#[tokio::test(start_paused = true)]
async fn first_member_ends_the_silence_for_good() {
    let network = Network::new();
    let node = start_in_doubt(&network).await;
    let member = spawn(&network, 4).await;
    alive(&node, 2).await;
    assert_eq!(silent_seeds(&node).await, seeds(&[]));
    member.leave().await.unwrap();
    sleep(60 * SECOND).await;
    assert_eq!(silent_seeds(&node).await, seeds(&[]));
}

#[tokio::test(start_paused = true)]
async fn refusal_ends_the_silence_for_good() {
    let network = Network::new();
    let node = start_in_doubt(&network).await;
    network.heal_all();
    sleep(30 * SECOND).await;
    assert_eq!(silent_seeds(&node).await, seeds(&[]));
    network.cut(addr(1), addr(2));
    sleep(60 * SECOND).await;
    assert_eq!(silent_seeds(&node).await, seeds(&[]));
}

#[tokio::test(start_paused = true)]
async fn silence_ends_when_the_seed_leaves_the_list() {
    let network = Network::new();
    let node = start_in_doubt(&network).await;
    for (list, silent) in [(&[1, 2][..], &[2][..]), (&[1], &[]), (&[1, 2], &[])] {
        node.set_seeds(seeds(list)).await.unwrap();
        sleep(30 * SECOND).await;
        assert_eq!(silent_seeds(&node).await, seeds(silent), "{list:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn frozen_seed_is_silent() {
    let network = Network::new();
    let _frozen = network.bind(addr(3)).unwrap();
    network.freeze(addr(3));
    let node = first_seed(&network).spawn().await.unwrap();
    sleep(60 * SECOND).await;
    assert_eq!(silent_seeds(&node).await, seeds(&[2, 3]));
}

#[tokio::test(start_paused = true)]
async fn seed_that_remembers_members_is_not_new() {
    let (network, folder) = (Network::new(), tempfile::tempdir().unwrap());
    let node = builder(&network, 1).data_dir(folder.path()).spawn().await.unwrap();
    let _member = spawn(&network, 2).await;
    alive(&node, 2).await;
    node.stop_for_restart().await.unwrap();

    let node = first_seed(&network).data_dir(folder.path()).spawn().await.unwrap();
    sleep(400 * SECOND).await;
    let silent = node.info().await.unwrap().silent_seeds.unwrap();
    assert_eq!((silent.seeds, silent.is_new), (seeds(&[2]), false));
}

#[tokio::test(start_paused = true)]
async fn seed_that_finds_a_full_cluster_is_outside() {
    let network = Network::new();
    let start = |number| builder(&network, number).max_members(2).join(seeds(&[2, 3])).spawn();
    network.cut(addr(1), addr(2));
    network.cut(addr(1), addr(3));
    let members = [start(2).await.unwrap(), start(3).await.unwrap()];
    alive(&members[0], 2).await;
    let node = first_seed(&network).spawn().await.unwrap();
    node.joined().await.unwrap();
    network.heal_all();
    sleep(30 * SECOND).await;
    let info = node.info().await.unwrap();
    assert_eq!((info.outside, info.ready, info.silent_seeds), (true, false, None));
}
