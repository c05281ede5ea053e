//! An idle node lets its runtime sleep.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use swim_transport::Network;
use tokio::time::{Instant, sleep};

use crate::support::cluster;

#[test]
fn timeout_of_answered_ping_wakes_nobody() {
    let (woken, wake_ups) = mpsc::channel();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.on_thread_unpark(move || woken.send(Instant::now()).unwrap());
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let network = Network::new();
        let _nodes = cluster(&network, 2).await;
        sleep(Duration::from_secs(60)).await;
        let start = Instant::now();
        sleep(Duration::from_secs(100)).await;
        let times: BTreeSet<_> = wake_ups.try_iter().filter(|time| *time > start).collect();
        // Tokio's timer wheel takes up to two steps to each of the 400 probes.
        assert!((400..800).contains(&times.len()), "{} wake-ups", times.len());
    });
}
