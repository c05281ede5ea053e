//! Equal seeds give equal runs, on the network in memory with paused time.

use std::time::Duration;

use swim_cluster::{EventItem, Members, Node};
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::{addr, cluster, sized, spawn, until};

/// Returns the member events of all nodes with their times, while members are cut off and stop.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn history() -> Vec<String> {
    let (network, start) = (Network::new(), Instant::now());
    let nodes = cluster(&network, 5).await;
    for cut_off in 2..=4 {
        (1..=5).for_each(|other| network.cut(addr(cut_off), addr(other)));
        sleep(Duration::from_secs(6)).await;
        network.heal_all();
        sleep(Duration::from_secs(6)).await;
    }
    nodes[4].abort().await;
    nodes[3].leave().await.unwrap();
    sleep(Duration::from_secs(6)).await;
    let mut history = Vec::new();
    for node in &nodes {
        let mut events = node.events_from(0);
        while let Some(EventItem::Event(event)) = events.try_next() {
            let at = start.elapsed() - event.age();
            history.push(format!("{} {at:?}: {} {:?}", node.name(), event.name, event.kind));
        }
    }
    history
}

#[test]
fn equal_seeds_give_equal_events() {
    let first = history();
    assert!(first.iter().any(|event| event.ends_with("Died")), "{first:?}");
    (0..sized(1, 3)).for_each(|_| assert_eq!(history(), first));
}

/// Restarts the third node with the same seed and epoch. Returns the incarnations of its new runs.
async fn restart_twice(network: &Network, nodes: &mut [Node], down: Duration) -> Vec<u64> {
    let mut incarnations = Vec::new();
    for _ in 0..2 {
        let before = nodes[2].members().local().incarnation;
        nodes[2].abort().await;
        sleep(down).await;
        nodes[2] = spawn(network, 3).await;
        let has_restarted =
            |members: &Members| members.get("n3").is_some_and(|it| it.has_restarted_since(before));
        until(&nodes[0], "the restart", has_restarted).await;
        incarnations.push(nodes[2].members().local().incarnation);
    }
    incarnations
}

#[tokio::test(start_paused = true)]
async fn restart_with_equal_options_is_recognised() {
    for down in [0, 30] {
        let network = Network::new();
        let mut nodes = cluster(&network, 3).await;
        restart_twice(&network, &mut nodes, Duration::from_secs(down)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_cluster_changes_no_epochs() {
    let mut running = Vec::new();
    for keeps_running in [false, true, false] {
        let network = Network::new();
        let mut nodes = cluster(&network, 3).await;
        assert_eq!(restart_twice(&network, &mut nodes, Duration::ZERO).await, [2 << 32, 3 << 32]);
        if keeps_running {
            running.extend(nodes);
        }
    }
}

#[cfg(feature = "kv")]
#[tokio::test(start_paused = true)]
async fn restart_with_equal_options_replaces_the_keys() {
    let network = Network::new();
    let reader = spawn(&network, 1).await;
    for run in ["old", "new"] {
        let writer = crate::support::builder(&network, 2).initial_keys([("run", run)]);
        let writer = writer.spawn().await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert_eq!(reader.kv().of("n2").unwrap().get("run"), Some(run.as_bytes()));
        writer.abort().await;
    }
}
