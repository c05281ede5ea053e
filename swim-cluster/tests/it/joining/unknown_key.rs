//! A node that was set up anew reports the former members, which still have another key.
#![cfg(feature = "seal")]

use std::net::IpAddr;
use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::keys::{Keyring, Mode};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::encryption::new_key;
use crate::support::{addr, builder};

async fn sender(node: &Node) -> Option<IpAddr> {
    node.info().await.unwrap().unknown_key_sender
}

#[tokio::test(start_paused = true)]
async fn only_node_without_members_reports_unknown_keys() {
    let network = Network::new();
    let [old, new] = [(); 2].map(|()| Keyring::new(new_key()));
    let start = async |number, keys: &Keyring, seeds: &[u8]| {
        let seeds = seeds.iter().map(|seed| addr(*seed).to_string());
        let builder = builder(&network, number).seal(keys.clone(), Mode::Require);
        let node = builder.spawn().await.unwrap();
        node.set_seeds(seeds.collect()).await.unwrap();
        sleep(Duration::from_secs(60)).await;
        node
    };
    let first = start(1, &old, &[]).await;
    let member = start(2, &old, &[1]).await;
    first.abort().await;
    let reinstalled = start(1, &new, &[]).await;
    for _ in 0..30 {
        assert_eq!(sender(&reinstalled).await, Some(addr(2).ip()));
        assert!(reinstalled.info().await.unwrap().ready);
        sleep(Duration::from_secs(60)).await;
    }
    member.abort().await;
    sleep(Duration::from_secs(301)).await;
    assert_eq!(sender(&reinstalled).await, None);

    let _with_old_key = start(3, &old, &[1]).await;
    assert_eq!(sender(&reinstalled).await, Some(addr(3).ip()));
    start(4, &new, &[1]).await.leave().await.unwrap();
    sleep(Duration::from_secs(60)).await;
    assert_eq!(sender(&reinstalled).await, None);
}
