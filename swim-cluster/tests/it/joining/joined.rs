//! Tests of seeds and of `joined`. Virtual time.

use std::time::Duration;

use crate::membership::state::{start_first, until as until_saved, unused_dir};
use crate::support::{addr, alive, builder, spawn};
use swim_cluster::{Node, NotJoined, SpawnError, Stopped};
use swim_transport::Network;
use tokio::time::{Instant, timeout};

#[tokio::test(start_paused = true)]
async fn joined_node_knows_its_cluster() {
    let network = Network::new();
    let started = Instant::now();
    let first = spawn(&network, 1).await;
    first.joined().await.unwrap();
    assert_eq!(started.elapsed(), Duration::ZERO, "it has no seeds");
    let second = spawn(&network, 2).await;
    second.joined().await.unwrap();
    let third = spawn(&network, 3).await;
    third.joined().await.unwrap();
    assert_eq!(third.members().live_count(), 3);
    assert!(third.info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn joined_waits_for_the_seed() {
    let network = Network::new();
    let second = spawn(&network, 2).await;
    assert!(timeout(Duration::from_secs(60), second.joined()).await.is_err());
    let _first = spawn(&network, 1).await;
    second.joined().await.unwrap();
    assert_eq!(second.members().live_count(), 2);
}

#[tokio::test(start_paused = true)]
async fn restarted_node_waits_for_known_members() {
    let (network, directory) = (Network::new(), unused_dir("joined"));
    let started = Instant::now();
    let first = start_first(&network, &directory, 1).await;
    first.joined().await.unwrap();
    assert_eq!(started.elapsed(), Duration::ZERO, "its directory is empty");
    let second = spawn(&network, 2).await;
    alive(&first, 2).await;
    until_saved(&directory, |held| held.len() == 1);
    first.abort().await;
    let first = start_first(&network, &directory, 2).await;
    first.joined().await.unwrap();
    assert_eq!(first.members().live_count(), 2);
    second.abort().await;
    first.abort().await;
    let started = Instant::now();
    let first = start_first(&network, &directory, 3).await;
    assert!(!first.info().await.unwrap().ready);
    first.joined().await.unwrap();
    assert_eq!(started.elapsed().as_secs(), 10, "no member has answered");
}

#[tokio::test(start_paused = true)]
async fn blank_seeds_are_skipped() {
    for seeds in ["", " ", ","] {
        let node = builder(&Network::new(), 1).join(seeds.split(',')).spawn().await.unwrap();
        node.joined().await.unwrap();
        assert!(node.info().await.unwrap().unanswered_seeds.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_node_is_not_joined() {
    let network = Network::new();
    let (first, second) = (spawn(&network, 1).await, spawn(&network, 2).await);
    first.leave().await.unwrap();
    assert_eq!(first.joined().await, Err(Stopped));
    let waiting = tokio::spawn({
        let second = second.clone();
        async move { second.joined().await }
    });
    second.abort().await;
    assert_eq!(waiting.await.unwrap(), Err(Stopped));
}

#[test]
fn node_of_an_ended_runtime_is_not_joined() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let first = runtime();
    let node = first.block_on(async { spawn(&Network::new(), 1).await });
    first.block_on(node.joined()).unwrap();
    drop(first);
    assert_eq!(runtime().block_on(node.joined()), Err(Stopped));
}

#[test]
fn runtime_without_timers_is_an_error() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let builder = builder(&Network::new(), 1);
    let error = runtime.block_on(builder.spawn()).unwrap_err();
    assert!(matches!(error, SpawnError::NoRuntime), "{error}");
    let any = ([127, 0, 0, 1], 0).into();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let error = runtime.block_on(Node::builder().name("a").bind(any).spawn()).unwrap_err();
    assert!(matches!(error, SpawnError::NoRuntime), "{error}");
}

#[tokio::test(start_paused = true)]
async fn invalid_seed_is_rejected_before_binding() {
    let network = Network::new();
    let join =
        |seed: &str| builder(&network, 1).join([addr(2).to_string(), seed.to_owned()]).spawn();
    for wrong in ["nonsense", "10.0.0.2", "10.0.0.2:0", "mdns:a b", "srv:"] {
        let error = join(wrong).await.unwrap_err();
        assert!(matches!(&error, SpawnError::Seed { given, .. } if given == wrong), "{error}");
        let text = error.to_string();
        assert!(text.contains("expected ") && text.contains("`join`"), "{text}");
    }
    for valid in ["localhost:7946", "srv:swim.example.com", "mdns:lab"] {
        join(valid).await.unwrap().abort().await;
    }
}

const LIMIT: Duration = Duration::from_secs(15);

#[tokio::test(start_paused = true)]
async fn join_with_a_limit_names_the_silent_seed() {
    let (network, started) = (Network::new(), Instant::now());
    let second = spawn(&network, 2).await;
    let error = second.joined_within(LIMIT).await.unwrap_err().to_string();
    assert!(error.starts_with("the node has not joined within 15s: 10.0.0.1:7946: "), "{error}");
    assert_eq!(started.elapsed(), LIMIT);
    let _first = spawn(&network, 1).await;
    assert_eq!(second.joined_within(Duration::MAX).await, Ok(()));
    assert_eq!(second.joined_within(Duration::ZERO).await, Ok(()));
    second.abort().await;
    assert_eq!(second.joined_within(LIMIT).await, Err(NotJoined::Stopped(Stopped)));
}

#[tokio::test(start_paused = true)]
async fn join_with_a_limit_names_the_name_conflict() {
    let network = Network::new();
    let (first, _second) = (spawn(&network, 1).await, spawn(&network, 2).await);
    alive(&first, 2).await;
    let third = builder(&network, 3).name("n2").spawn().await.unwrap();
    let error = third.joined_within(LIMIT).await.unwrap_err().to_string();
    assert!(error.contains("change one of the names"), "{error}");
}

#[cfg(feature = "seal")]
#[tokio::test(start_paused = true)]
async fn join_with_a_limit_names_the_wrong_key() {
    use swim_cluster::keys::{Keyring, Mode};

    let network = Network::new();
    let key = || Keyring::new(crate::support::encryption::new_key());
    let _first = builder(&network, 1).seal(key(), Mode::Require).spawn().await.unwrap();
    // The second node is a seed itself, and the third is none.
    for number in [2, 3] {
        let node = builder(&network, number).join([1, 2].map(|it| addr(it).to_string()));
        let node = node.seal(key(), Mode::Require).spawn().await.unwrap();
        let error = node.joined_within(LIMIT).await.unwrap_err().to_string();
        assert!(error.contains("key"), "{error}");
    }
}
