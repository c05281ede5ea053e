//! `synced` succeeds only when the keys of the others have arrived. Virtual time.

use std::time::Duration;

use swim_cluster::Node;
use swim_transport::Network;
use tokio::time::{sleep, timeout};

use crate::support::{addr, builder, sized, spawn};

const SECOND: Duration = Duration::from_secs(1);
const OLD: u8 = 3;

async fn is_synced_within(node: &Node, time: Duration) -> bool {
    timeout(time, node.kv().synced()).await.is_ok_and(|result| result.is_ok())
}

/// Starts members with keys, and then new ones. Returns when the new ones have joined.
async fn join(network: &Network, new: u8) -> (Vec<Node>, Vec<Node>) {
    let mut nodes = Vec::new();
    for number in 1..=OLD + new {
        network.set_delay(addr(number), SECOND / 100);
        let keys = (number <= OLD).then_some(("k", [number; 20_000]));
        nodes.push(builder(network, number).initial_keys(keys).spawn().await.unwrap());
        if number == OLD {
            sleep(10 * SECOND).await;
        }
    }
    let new = nodes.split_off(OLD.into());
    for node in &new {
        node.joined().await.unwrap();
    }
    (nodes, new)
}

/// Cuts new members off after their join. Returns how many count as synced within five minutes.
pub(crate) async fn cut_after_join(count: u8) -> usize {
    let network = Network::new();
    let (_old, new) = join(&network, count).await;
    for number in OLD + 1..=OLD + count {
        (1..=OLD).for_each(|old| network.cut(addr(old), addr(number)));
    }
    sleep(300 * SECOND).await;
    let mut synced = 0;
    for node in &new {
        assert_eq!(node.kv().all().iter().count(), 0);
        synced += usize::from(is_synced_within(node, SECOND).await);
    }
    network.heal_all();
    for node in &new {
        assert!(is_synced_within(node, 120 * SECOND).await);
        assert_eq!(node.kv().all().iter().count(), usize::from(OLD));
    }
    synced
}

#[tokio::test(start_paused = true)]
async fn member_that_is_cut_off_waits() {
    assert_eq!(cut_after_join(1).await, 0);
}

#[tokio::test(start_paused = true)]
async fn new_members_do_not_confirm_each_other() {
    assert_eq!(cut_after_join(2).await, 0);
}

#[tokio::test(start_paused = true)]
async fn cut_at_any_moment_gives_no_false_success() {
    for millis in (0..240).step_by(sized(60, 20)) {
        let network = Network::new();
        let (_old, new) = join(&network, 1).await;
        sleep(Duration::from_millis(millis)).await;
        (1..=OLD).for_each(|old| network.cut(addr(old), addr(OLD + 1)));
        let is_synced = is_synced_within(&new[0], 40 * SECOND).await;
        assert!(!is_synced || new[0].kv().all().iter().count() == usize::from(OLD), "{millis}");
    }
}

#[tokio::test(start_paused = true)]
async fn death_of_the_source_delays_only() {
    for millis in (0..120).step_by(20) {
        let (old, new) = join(&Network::new(), 1).await;
        sleep(Duration::from_millis(millis)).await;
        old[0].abort().await;
        assert!(is_synced_within(&new[0], 60 * SECOND).await, "{millis}");
        assert!(["n2", "n3"].iter().all(|member| new[0].kv().of(member).is_some()));
    }
}

#[tokio::test(start_paused = true)]
async fn removal_of_the_dead_ends_the_wait() {
    let (old, new) = join(&Network::new(), 1).await;
    drop(old);
    assert!(!is_synced_within(&new[0], 30 * SECOND).await);
    for number in 1..=OLD {
        new[0].force_leave(format!("n{number}"), number == 1).await.unwrap();
    }
    assert!(is_synced_within(&new[0], SECOND).await);
}

#[tokio::test(start_paused = true)]
async fn cluster_that_starts_together_is_synced() {
    for (size, crashed) in [(2, 0), (3, 1), (20, 0), (20, 3)] {
        let (network, mut nodes) = (Network::new(), Vec::new());
        for number in 1..=size {
            nodes.push(spawn(&network, number).await);
        }
        sleep(SECOND / 20).await;
        nodes.truncate(nodes.len() - crashed);
        let time = if crashed == 0 { 2 * SECOND } else { 20 * SECOND };
        for node in &nodes {
            assert!(is_synced_within(node, time).await, "{} of {size}", node.name());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn deaths_of_members_without_keys_do_not_count() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for number in 1..=2 {
        nodes.push(builder(&network, number).spawn().await.unwrap());
    }
    let mut others = Vec::new();
    for number in 3..=5 {
        others.push(builder(&network, number).kv(None).spawn().await.unwrap());
    }
    sleep(SECOND / 20).await;
    network.cut(addr(1), addr(2));
    sleep(SECOND).await;
    for other in others {
        other.abort().await;
    }
    sleep(3 * SECOND).await;
    network.heal_all();
    for node in &nodes {
        assert!(is_synced_within(node, 60 * SECOND).await, "{}", node.name());
    }
}
