//! A process that is short of descriptors or threads draws no conclusions about others.

use std::time::Duration;

use swim_cluster::diagnostics::Shortage;
use swim_cluster::{MemberState, Node};
use swim_transport::{Direction, Faults, Faulty, Network};
use tokio::time::sleep;

use crate::support::rerouted::firewalled;
use crate::support::{addr, alive, over, spawn, state};

const MINUTE: Duration = Duration::from_secs(60);

/// Starts an agent that has the first agent and itself as seeds.
async fn limited(network: &Network, number: u8, is_short: bool) -> (Node, Faults) {
    let transport = Faulty::new(network.bind(addr(number)).unwrap(), 0);
    let faults = transport.faults();
    faults.set_shortage(is_short.then_some(Shortage::Descriptors));
    let agent = over(transport, number);
    (agent.join([1, number].map(|it| addr(it).to_string())).spawn().await.unwrap(), faults)
}

#[tokio::test(start_paused = true)]
async fn seed_that_cannot_ask_starts_no_cluster() {
    let network = Network::new();
    let _first = spawn(&network, 1).await;
    let (agent, faults) = limited(&network, 2, true).await;
    sleep(5 * MINUTE).await;
    let info = agent.info().await.unwrap();
    assert!(!info.joined && !info.ready);
    assert_eq!(info.last_shortage.unwrap().shortage, Shortage::Descriptors);
    assert!(info.unanswered_seeds[0].to_string().contains("short of file descriptors"));
    faults.set_shortage(None);
    alive(&agent, 2).await;
}

#[tokio::test(start_paused = true)]
async fn seed_starts_the_cluster_after_a_shortage() {
    let (agent, faults) = limited(&Network::new(), 2, true).await;
    sleep(MINUTE).await;
    faults.set_shortage(None);
    sleep(MINUTE).await;
    assert!(agent.info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn join_outlasts_a_brief_shortage() {
    let network = Network::new();
    let _other = over(network.bind(addr(3)).unwrap(), 1).spawn().await.unwrap();
    let (agent, faults) = limited(&network, 2, true).await;
    let recover = async {
        sleep(Duration::from_secs(1)).await;
        faults.set_shortage(None);
    };
    tokio::join!(agent.join(vec![addr(3).to_string()]), recover).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn member_without_streams_stays_and_detects_failures() {
    let network = Network::new();
    let (first, second) = (spawn(&network, 1).await, spawn(&network, 2).await);
    let (agent, faults) = limited(&network, 3, false).await;
    alive(&agent, 3).await;
    sleep(MINUTE).await;
    let before = agent.info().await.unwrap().counters;
    faults.set_shortage(Some(Shortage::Descriptors));
    sleep(4 * MINUTE).await;
    assert_eq!(first.info().await.unwrap().stats.deaths, 0);
    drop(second);
    state(&agent, "n2", MemberState::Dead).await;
    let after = agent.info().await.unwrap().counters;
    assert!(after.shortages > 0);
    assert_eq!(after.streams_failed, before.streams_failed);
    let contacts = agent.contacts(vec!["n1".to_owned(), "n2".to_owned()]).await.unwrap();
    assert!(contacts.iter().flat_map(|it| &it.stream).all(|it| it.failure.is_none()));
}

#[tokio::test(start_paused = true)]
async fn member_that_needs_streams_is_not_blamed() {
    for count in [2, 5] {
        let network = Network::new();
        let blocked = over(firewalled(&network, 1, Direction::Both), 1);
        let mut others = vec![blocked.spawn().await.unwrap()];
        let (agent, faults) = limited(&network, 2, false).await;
        for number in 3..=count {
            others.push(spawn(&network, number).await);
        }
        alive(&agent, count.into()).await;
        sleep(MINUTE / 4).await;
        faults.set_shortage(Some(Shortage::Descriptors));
        sleep(MINUTE).await;
        assert_eq!(agent.info().await.unwrap().stats.deaths, 0, "among {count}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn node_works_without_further_threads() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // No system has room for such a stack.
    let runtime = runtime.enable_all().thread_stack_size(usize::MAX / 2).build().unwrap();
    let directory = tempfile::tempdir().unwrap();
    runtime.block_on(async {
        let agent = over(Network::new().bind(addr(1)).unwrap(), 1).data_dir(directory.path());
        let agent = agent.spawn().await.unwrap();
        let error = agent.join(vec!["localhost:7946".to_owned()]).await.unwrap_err().to_string();
        assert!(error.contains("short of threads"), "{error}");
        agent.leave().await.unwrap();
    });
}

#[test]
#[cfg(target_os = "linux")]
fn seed_that_cannot_look_up_starts_no_cluster() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).thread_stack_size(usize::MAX / 2);
    runtime.build().unwrap().block_on(async {
        // Nobody listens at the first seed, and this node is the second.
        let agent = over(Network::new().bind(addr(2)).unwrap(), 2);
        let agent = agent.join([&addr(2).to_string(), "localhost:7946"]).spawn().await.unwrap();
        // Paused time does not advance by itself while the pool has a task.
        for _ in 0..150 {
            tokio::time::advance(Duration::from_millis(100)).await;
        }
        let info = agent.info().await.unwrap();
        assert!(!info.joined);
        assert_eq!(info.last_shortage.unwrap().shortage, Shortage::Threads);
    });
}
