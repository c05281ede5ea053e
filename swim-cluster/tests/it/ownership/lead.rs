//! The job of the leader.

use std::cell::RefCell;
use std::future::pending;

use swim_cluster::{Group, Node, Stopped};
use swim_transport::Network;
use tokio::time::{Instant, sleep, timeout};

use super::world::{SECOND, World};
use crate::support::{cluster, spawn};

/// Leads for a while, and returns the milliseconds after which the job has started.
async fn starts(node: &Node, group: Group, seconds: u32, job: impl AsyncFn()) -> Vec<u128> {
    let (began, starts) = (Instant::now(), RefCell::new(Vec::new()));
    let job = || {
        starts.borrow_mut().push(began.elapsed().as_millis());
        job()
    };
    assert!(timeout(seconds * SECOND, node.lead(group, job)).await.is_err());
    starts.into_inner()
}

#[tokio::test(start_paused = true)]
async fn job_that_returns_or_panics_starts_again() {
    let node = spawn(&Network::new(), 1).await;
    sleep(10 * SECOND).await;
    assert_eq!(starts(&node, Group::of(1), 3, async || {}).await, [500, 1_500, 2_500]);
    assert_eq!(starts(&node, Group::of(1), 2, async || panic!("a bug")).await, [500, 1_500]);
}

#[tokio::test(start_paused = true)]
async fn job_waits_for_stability_and_quorum() {
    let node = spawn(&Network::new(), 1).await;
    let group = |size| Group::of(size).stable_for(3 * SECOND);
    assert_eq!(starts(&node, group(1), 9, pending).await, [3_500]);
    assert!(starts(&node, group(2), 9, pending).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn node_that_has_not_joined_owns_nothing() {
    let node = spawn(&Network::new(), 2).await;
    let shards = node.shards(1, Group::of(1));
    assert!(starts(&node, Group::of(1), 60, pending).await.is_empty());
    assert!(timeout(SECOND, shards.gained()).await.is_err() && shards.owner(0).is_none());
}

#[tokio::test(start_paused = true)]
async fn member_that_breaks_the_filter_is_left_out() {
    let nodes = cluster(&Network::new(), 2).await;
    nodes[1].update_metadata("role", "db").await.unwrap();
    sleep(11 * SECOND).await;
    let group = Group::of(1).among(|member| member.metadata["role"] == "db");
    assert_eq!(starts(&nodes[1], group, 1, pending).await, [500]);
}

#[tokio::test(start_paused = true)]
async fn standby_passes_the_job_on() {
    let world = World::settled(3, 1).await;
    world.members[&1].0.set_standby(true).await.unwrap();
    sleep(5 * SECOND).await;
    world.assert_settled();
    let [lead, _] = world.take_times();
    assert!(lead.several.is_zero() && !lead.none.is_zero(), "{lead:?}");
}

#[tokio::test(start_paused = true)]
async fn lead_ends_with_the_node() {
    let node = spawn(&Network::new(), 1).await;
    assert_eq!(node.lead(Group::of(1), || node.abort()).await, Err(Stopped));
    assert_eq!(node.lead(Group::of(1), pending).await, Err(Stopped));
}
