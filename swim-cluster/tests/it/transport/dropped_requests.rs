//! Requests for which their members wait no longer. Virtual time.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::{Node, RequestError};
use swim_transport::Network;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::cluster;

const SECOND: Duration = Duration::from_secs(1);

/// Adds a handler that answers only an empty payload. Returns a count of its open calls.
fn handle(node: &Node, name: &str) -> impl Fn() -> usize + use<> {
    let open = Arc::new(());
    let weak = Arc::downgrade(&open);
    node.handle_requests(name, async move |request| {
        let _open = weak.upgrade();
        if !request.payload().is_empty() {
            pending::<()>().await;
        }
        Ok(Vec::new())
    });
    move || Arc::strong_count(&open) - 1
}

/// Opens long polls at `n1`, which end with the result.
async fn poll(node: &Node, name: &str, count: usize) -> JoinSet<()> {
    let mut polls = JoinSet::new();
    for _ in 0..count {
        let (node, name) = (node.clone(), name.to_owned());
        polls.spawn(async move {
            _ = node.request_with_timeout("n1", name, "wait", 3_600 * SECOND).await;
        });
    }
    sleep(10 * SECOND).await;
    polls
}

async fn abandon(polls: JoinSet<()>) {
    drop(polls);
    sleep(3 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn call_is_cancelled_only_for_its_place() {
    // The second caller is the node of the handler.
    for caller in [1, 0] {
        let nodes = cluster(&Network::new(), 3).await;
        let open = handle(&nodes[0], "poll");
        let _awaited = poll(&nodes[2], "poll", 55).await;
        abandon(poll(&nodes[caller], "poll", 200).await).await;
        assert_eq!((nodes[2].request("n1", "poll", "").await, open()), (Ok(Vec::new()), 255));
        abandon(poll(&nodes[caller], "poll", 1).await).await;
        assert_eq!((nodes[2].request("n1", "poll", "").await, open()), (Ok(Vec::new()), 255));
        let _more = poll(&nodes[2], "poll", 201).await;
        assert_eq!(nodes[2].request("n1", "poll", "").await, Err(RequestError::TimedOut));
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_requests_leave_the_queue() {
    let nodes = cluster(&Network::new(), 3).await;
    let _open = handle(&nodes[0], "poll");
    abandon(poll(&nodes[1], "poll", 768).await).await;
    assert!(nodes[2].request("n1", "poll", "").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn requests_of_a_dead_member_are_dropped() {
    let nodes = cluster(&Network::new(), 3).await;
    let open = handle(&nodes[0], "poll");
    let _polls = poll(&nodes[1], "poll", 256).await;
    nodes[1].abort().await;
    sleep(20 * SECOND).await;
    assert_eq!((nodes[2].request("n1", "poll", "").await, open()), (Ok(Vec::new()), 255));
}

#[tokio::test(start_paused = true)]
async fn dropped_requests_block_no_other_handler() {
    let nodes = cluster(&Network::new(), 3).await;
    let names = Vec::from_iter((0..7).map(|number| format!("poll-{number}")));
    let counts = Vec::from_iter(names.iter().map(|name| handle(&nodes[0], name)));
    for name in &names[1..] {
        abandon(poll(&nodes[1], name, 256).await).await;
    }
    assert!(nodes[2].request("n1", "poll-0", "").await.is_ok());
    // A node runs 1,280 requests at most.
    assert_eq!(counts.iter().map(|open| open()).sum::<usize>(), 1_279);
}
