//! Tests of two unrelated clusters in one network. An agent gets the address of a former member of
//! the other cluster, and the clusters stay apart. Virtual time.

use std::time::Duration;

use swim_cluster::state::StateError;
use swim_cluster::{Node, NodeBuilder, SpawnError};
use swim_core::MemberState;
use swim_transport::Network;

use crate::support::{Buffered, addr, alive, buffered, cluster_of, node_builder, options, state};

/// Time in which every failed member is contacted several times.
const WHILE: Duration = Duration::from_secs(300);

/// Starts an agent at `addr(number)` that joins only through these seeds.
fn agent(network: &Network, number: u8, name: &str, seeds: &[u8]) -> NodeBuilder<Buffered> {
    node_builder()
        .name(name)
        .transport(buffered(network.bind(addr(number)).unwrap()))
        .options(options(number.into()))
        .join(seeds.iter().map(|&seed| addr(seed).to_string()))
}

/// Starts agents that join through the first one of them.
async fn cluster(network: &Network, numbers: &[u8]) -> Vec<Node> {
    cluster_of(numbers, |&number| {
        let name = format!("n{number}");
        agent(network, number, &name, &numbers[..1])
    })
    .await
}

fn names(agent: &Node) -> Vec<String> {
    agent.members().iter().map(|member| member.name.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn successor_at_an_address_joins_no_clusters() {
    // The successor starts after the death was noticed, or at once. Its name may exist in the other
    // cluster too.
    for (waits, name) in [(true, "n13"), (false, "n13"), (false, "n2")] {
        let network = Network::new();
        let mut first = cluster(&network, &[1, 2, 3]).await;
        let second = cluster(&network, &[11, 12]).await;
        first.pop().unwrap().abort().await;
        if waits {
            for agent in &first {
                state(agent, "n3", MemberState::Dead).await;
            }
        }
        let successor = agent(&network, 3, name, &[11]).spawn().await.unwrap();
        for agent in second.iter().chain([&successor]) {
            alive(agent, 3).await;
        }
        tokio::time::sleep(WHILE).await;
        for agent in &first {
            assert_eq!(agent.members().count(MemberState::Alive), 2, "{:?}", names(agent));
        }
        for agent in second.iter().chain([&successor]) {
            assert_eq!(names(agent), ["n11", "n12", name], "waits: {waits}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[cfg_attr(windows, ignore = "Windows may not delete a directory that is in use")]
async fn restarted_agent_joins_no_successor_of_members() {
    for leaves in [false, true] {
        restart_beside_successor(leaves).await;
    }
}

/// The successor at the address of `n1` may have the name of the restarted agent.
async fn restart_beside_successor(leaves: bool) {
    let directory = tempfile::tempdir().unwrap();
    let other_name = if leaves { "other" } else { "n2" };
    let network = Network::new();
    let seed = agent(&network, 1, "n1", &[]).spawn().await.unwrap();
    let saved = agent(&network, 2, "n2", &[1]).data_dir(directory.path()).spawn().await.unwrap();
    alive(&saved, 2).await;
    if leaves {
        seed.leave().await.unwrap();
        state(&saved, "n1", MemberState::Left).await;
    } else {
        seed.abort().await;
    }
    saved.abort().await;
    let other = agent(&network, 1, other_name, &[]).spawn().await.unwrap();
    let again = loop {
        // The directory is unlocked shortly after the shutdown.
        match agent(&network, 2, "n2", &[]).data_dir(directory.path()).spawn().await {
            Err(SpawnError::State(StateError::InUse { .. })) => std::thread::yield_now(),
            started => break started.unwrap(),
        }
    };
    tokio::time::sleep(WHILE).await;
    assert_eq!(
        (names(&again), names(&other)),
        (vec!["n2".to_owned()], vec![other_name.to_owned()])
    );
    other.abort().await;
    if !leaves {
        let seed = agent(&network, 1, "n1", &[]).spawn().await.unwrap();
        alive(&again, 2).await;
        alive(&seed, 2).await;
    }
    again.abort().await;
}

#[tokio::test(start_paused = true)]
async fn agent_without_seeds_returns_after_its_tombstone() {
    let network = Network::new();
    let mut agents = cluster(&network, &[1, 2, 3]).await;
    agents.pop().unwrap().abort().await;
    tokio::time::sleep(2 * WHILE).await;
    assert_eq!(agents[0].members().get("n3"), None);
    agents.push(agent(&network, 3, "n3", &[]).spawn().await.unwrap());
    for agent in &agents {
        alive(agent, 3).await;
    }
}
