//! Futures that are dropped before their end. Virtual time.

use std::time::Duration;

use futures_util::FutureExt as _;
use swim_cluster::{MemberState, StopCause};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::{cluster, state, until};

#[tokio::test(start_paused = true)]
async fn dropped_leave_goes_on() {
    let network = Network::new();
    let nodes = cluster(&network, 3).await;
    drop(nodes[1].leave());
    sleep(Duration::from_secs(10)).await;
    assert_eq!(nodes[1].stop_cause(), None);

    assert!(nodes[1].leave().now_or_never().is_none());
    nodes[1].stopped().await;
    assert_eq!(nodes[1].stop_cause(), Some(StopCause::Left));
    state(&nodes[0], "n2", MemberState::Left).await;

    assert!(nodes[2].leave().now_or_never().is_none());
    assert_eq!(nodes[2].leave().await, Ok(()));
    state(&nodes[0], "n3", MemberState::Left).await;
}

#[tokio::test(start_paused = true)]
async fn dropped_write_happens_completely_or_not_at_all() {
    let network = Network::new();
    let nodes = cluster(&network, 2).await;
    // The queue of the node's task takes the first of these calls, and has no room for the others.
    for number in 0..10_000 {
        let both = ["a", "b"].map(|key| (key, Some(number.to_string())));
        let write = tokio::task::unconstrained(nodes[0].patch_metadata(both));
        assert!(write.now_or_never().is_none());
    }
    let members = until(&nodes[1], "metadata", |it| !it.get("n1").unwrap().metadata.is_empty());
    let metadata = members.await.get("n1").unwrap().metadata.clone();
    assert!(metadata["a"] == metadata["b"] && metadata["a"] != "9999", "{metadata:?}");

    sleep(Duration::from_secs(1)).await;
    assert!(nodes[0].set_standby(true).now_or_never().is_none());
    until(&nodes[1], "standby", |members| members.get("n1").unwrap().is_standby).await;
}

#[cfg(feature = "kv")]
#[tokio::test(start_paused = true)]
async fn dropped_write_of_keys_arrives_whole() {
    let network = Network::new();
    let nodes = cluster(&network, 2).await;
    let kv = nodes[0].kv();
    let write = kv.update(|batch| ["a", "b"].into_iter().for_each(|key| batch.set(key, "")));
    assert!(write.now_or_never().is_none());
    let mut watch = nodes[1].kv().watch_live();
    let live = watch.wait_for(|live| !live.get("n1").unwrap().1.is_empty()).await.unwrap();
    assert_eq!(live.get("n1").unwrap().1.len(), 2);
}
