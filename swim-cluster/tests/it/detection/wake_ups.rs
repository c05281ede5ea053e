//! An idle node lets its runtime sleep.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::mpsc;
use std::time::Duration;

use swim_cluster::{Group, Node};
use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::cluster;

/// Returns the wake-ups of two idle nodes in 100 seconds, with these tasks.
fn count_wake_ups(start_tasks: impl Fn(&Node)) -> usize {
    let (woken, wake_ups) = mpsc::channel();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.on_thread_unpark(move || woken.send(Instant::now()).unwrap());
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let network = Network::new();
        let nodes = cluster(&network, 2).await;
        nodes.iter().for_each(start_tasks);
        sleep(Duration::from_secs(60)).await;
        let start = Instant::now();
        sleep(Duration::from_secs(100)).await;
        BTreeSet::from_iter(wake_ups.try_iter().filter(|time| *time > start)).len()
    })
}

#[test]
fn timeout_of_answered_ping_wakes_nobody() {
    // Tokio's timer wheel takes up to two steps to each of the 400 probes.
    let count = count_wake_ups(|_| {});
    assert!((400..800).contains(&count), "{count} wake-ups");
}

#[test]
fn idle_job_has_no_tick() {
    let lead = |node: &Node| {
        let node = node.clone();
        tokio::spawn(async move { node.lead(Group::of(2), pending).await });
    };
    let (with, without) = (count_wake_ups(lead), count_wake_ups(|_| {}));
    println!("{with} wake-ups with the job, {without} without");
    assert!(with <= without + without / 20, "{with} wake-ups, and {without} without the job");
}
