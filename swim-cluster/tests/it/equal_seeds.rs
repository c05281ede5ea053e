//! Equal seeds give equal runs, on the network in memory with paused time.

use std::time::Duration;

use swim_cluster::EventItem;
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::{addr, cluster};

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
    (0..3).for_each(|_| assert_eq!(history(), first));
}
