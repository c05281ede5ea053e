//! Many members that send events at the same moment.

use std::time::Duration;

use swim_cluster::{EventItem, Node};
use swim_transport::Network;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::support::{cluster, skip_unless_sweep};

/// Counts the user events of an agent until none has come for a while.
fn count_events(agent: &Node) -> JoinHandle<u64> {
    let mut events = agent.events();
    tokio::spawn(async move {
        let mut count = 0;
        while let Ok(Some(item)) = timeout(Duration::from_secs(30), events.next()).await {
            match item {
                EventItem::User(_) => count += 1,
                EventItem::Missed(missed) => count += missed,
                _ => {}
            }
        }
        count
    })
}

#[tokio::test(start_paused = true)]
async fn accepted_events_of_forty_senders_arrive() {
    if skip_unless_sweep() {
        return;
    }
    let agents = cluster(&Network::new(), 40).await;
    let counts: Vec<_> = agents.iter().map(count_events).collect();
    let mut accepted = 0;
    for agent in &agents {
        while agent.send_event("big", vec![7; 60_000]).await.is_ok() {
            accepted += 1;
        }
    }
    assert!(accepted > 150, "several archives full: {accepted}");
    for count in counts {
        assert_eq!(count.await.unwrap(), accepted);
    }
}
