//! Tests of the state that an agent saves between runs, on an in-memory network.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::{
    addr, alive, buffered, builder, hosts, node_builder, options, skip_unless_sweep,
};
use swim_cluster::state::{self, Standing};
use swim_cluster::{Node, SaveError, SpawnError};
use swim_core::Options;
use swim_transport::Network;

/// Returns the path of an unused directory for one test.
pub(crate) fn unused_dir(test: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("lib-state-{test}"));
    // The directory exists only if the test ran before.
    let _ = std::fs::remove_dir_all(&path);
    path
}

/// Starts node 1 without seeds on its data directory, while the clock shows `epoch`.
pub(crate) async fn start_first(network: &Network, directory: &Path, epoch: u32) -> Node {
    let options = Options { boot_epoch: epoch, ..options(1) };
    builder(network, 1).options(options).data_dir(directory).spawn().await.expect("an agent")
}

/// Returns whether no agent has the directory locked.
fn is_unlocked(directory: &Path) -> bool {
    let lock = File::open(directory.join("lock")).expect("a data directory");
    lock.try_lock().is_ok()
}

/// Waits until the saved members satisfy `wanted`.
pub(crate) fn until(directory: &Path, wanted: impl Fn(&BTreeMap<String, state::Place>) -> bool) {
    for _ in 0..2_000 {
        let held = state::read(directory).expect("a state").members;
        if wanted(&held) {
            return;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    panic!("not within ten seconds: {:?}", state::read(directory));
}

fn standings(held: &BTreeMap<String, state::Place>) -> Vec<(&str, Standing)> {
    held.iter().map(|(name, place)| (name.as_str(), place.standing)).collect()
}

/// The clock was in the year 2070 at the first start, and is right at the second one.
#[tokio::test(start_paused = true)]
async fn agent_with_corrected_clock_joins() {
    let (network, directory) = (Network::new(), unused_dir("clock"));
    let (present, future) = (1_800_000_000, 3_155_760_000);
    let options = Options { boot_epoch: present, ..options(2) };
    let seed = builder(&network, 2).join([addr(1).to_string()]).options(options).spawn().await;
    let seed = seed.expect("an agent");
    let first = start_first(&network, &directory, future).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!((first.members().len(), seed.members().len()), (1, 1));
    first.abort().await;
    let first = start_first(&network, &directory, present).await;
    alive(&first, 2).await;
    alive(&seed, 2).await;
}

#[tokio::test(start_paused = true)]
async fn member_not_found_again_is_saved_as_missing() {
    let (network, directory) = (Network::new(), unused_dir("piling"));
    let n1 = start_first(&network, &directory, 1).await;
    let others = [builder(&network, 2).spawn().await, builder(&network, 3).spawn().await];
    alive(&n1, 3).await;
    until(&directory, |held| standings(held) == [("n2", Standing::Live), ("n3", Standing::Live)]);
    n1.abort().await;
    for other in others {
        other.expect("an agent").abort().await;
    }
    // Another agent now has the address of the second member. The third member is gone for good.
    let other = builder(&network, 2).name("other").spawn().await.expect("an agent");
    let n1 = start_first(&network, &directory, 1).await;
    alive(&n1, 2).await;
    tokio::time::sleep(Duration::from_secs(300)).await;
    until(&directory, |held| {
        let missing = held.iter().map(|(name, place)| (name.as_str(), place.is_missing()));
        missing.eq([("n2", true), ("n3", true), ("other", false)])
    });
    assert_eq!(
        n1.info().await.expect("a running agent").join_attempts,
        None,
        "it no longer tries to join"
    );
    drop(other);
}

#[tokio::test(start_paused = true)]
async fn member_that_left_during_downtime_is_not_missing() {
    let (network, directory) = (Network::new(), unused_dir("left"));
    let n1 = start_first(&network, &directory, 1).await;
    let n2 = builder(&network, 2).spawn().await.expect("an agent");
    let n3 = builder(&network, 3).spawn().await.expect("an agent");
    for agent in [&n1, &n2, &n3] {
        alive(agent, 3).await;
    }
    until(&directory, |held| standings(held) == [("n2", Standing::Live), ("n3", Standing::Live)]);
    n1.abort().await;
    n2.leave().await.expect("a running agent");
    let n1 = start_first(&network, &directory, 2).await;
    alive(&n1, 2).await;
    let missing = n1.info().await.expect("a running agent").members_missing;
    assert!(missing.names.is_empty(), "{missing:?}");
    // The same holds after another restart.
    until(&directory, |held| standings(held) == [("n2", Standing::Left), ("n3", Standing::Live)]);
    n1.abort().await;
    let n1 = start_first(&network, &directory, 3).await;
    alive(&n1, 2).await;
    assert_eq!(n1.info().await.expect("a running agent").members_missing.count, 0);
}

/// Starts an agent with these seeds and a data directory of its own below `place`.
async fn start_saved(network: &Network, place: &Path, number: u8, seeds: Option<&str>) -> Node {
    let transport = network.bind(addr(number)).expect("a free address");
    let name = format!("n{number}");
    let agent = node_builder().name(&name).transport(buffered(transport)).join(seeds);
    let agent = agent.options(options(number.into())).data_dir(place.join(&name));
    agent.spawn().await.expect("an agent")
}

#[tokio::test(start_paused = true)]
async fn large_cluster_reforms_after_a_full_outage() {
    if skip_unless_sweep() {
        return;
    }
    const COUNT: u8 = 30;
    let (network, place) = (Network::new(), unused_dir("outage"));
    let mut agents = Vec::new();
    for number in 1..=COUNT {
        let seed = (number > 1).then_some(crate::support::SEED);
        agents.push(start_saved(&network, &place, number, seed).await);
    }
    for (number, agent) in (1..).zip(&agents) {
        alive(agent, COUNT.into()).await;
        until(&place.join(format!("n{number}")), |held| held.len() + 1 == usize::from(COUNT));
    }
    for agent in agents.drain(..) {
        agent.abort().await;
    }
    let started = tokio::time::Instant::now();
    for number in 1..=COUNT {
        agents.push(start_saved(&network, &place, number, None).await);
    }
    for agent in &agents {
        alive(agent, COUNT.into()).await;
    }
    println!("{COUNT} agents see each other {:?} after an outage", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn paused_time_waits_for_the_disk() {
    let (network, directory) = (Network::new(), unused_dir("paused"));
    let started = tokio::time::Instant::now();
    for round in 1..20 {
        let n1 = start_first(&network, &directory, round).await;
        assert!(!is_unlocked(&directory));
        n1.update_metadata("round", round.to_string()).await.expect("a running agent");
        let saved = state::read(&directory).expect("a state").overlay;
        assert_eq!(saved.over(&BTreeMap::new())["round"], round.to_string());
        n1.save().await.expect("a disk");
        n1.abort().await;
        assert!(is_unlocked(&directory));
    }
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn dropped_agent_can_start_again_at_once() {
    let (network, directory) = (Network::new(), unused_dir("dropped"));
    for round in 1..5 {
        let n1 = start_first(&network, &directory, round).await;
        n1.update_metadata("round", round.to_string()).await.expect("a running agent");
        drop(n1);
        // The address is in use until the agent has stopped.
        tokio::task::yield_now().await;
        let network = Network::new();
        start_first(&network, &directory, round).await.abort().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn ended_runtime_unlocks_the_data_directory() {
    let (network, directory) = (Network::new(), unused_dir("runtime"));
    for round in 1..20 {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let n1 = runtime.block_on(start_first(&network, &directory, round));
        runtime.block_on(n1.update_metadata("round", round.to_string())).expect("a running agent");
        drop(runtime);
        assert!(is_unlocked(&directory), "round {round}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_start_releases_the_data_directory() {
    let (network, directory) = (Network::new(), unused_dir("free"));
    let large = [("key", "v".repeat(400))];
    let n1 = start_first(&network, &directory, 1).await;
    n1.update_metadata("other", "v".repeat(400)).await.expect("room");
    n1.abort().await;
    for _ in 0..3 {
        let refused = builder(&network, 1).data_dir(&directory).metadata(large.clone());
        let error = refused.spawn().await.expect_err("both together are too large");
        assert!(matches!(error, SpawnError::Config(_)), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_start_does_not_claim_the_directory() {
    let (network, directory) = (Network::new(), unused_dir("unclaimed"));
    let other = builder(&network, 1).name("other").data_dir(&directory).allow(hosts(&[9]));
    let error = other.spawn().await.expect_err("its address is not allowed");
    assert!(matches!(error, SpawnError::Outside { .. }), "{error}");
    start_first(&network, &directory, 1).await.abort().await;
    assert_eq!(state::read(&directory).expect("a state").owner.expect("an owner").0, "n1");
}

#[tokio::test(start_paused = true)]
#[cfg_attr(windows, ignore = "Windows may not delete a directory that is in use")]
async fn save_restores_a_deleted_directory() {
    let (network, directory) = (Network::new(), unused_dir("deleted"));
    let n1 = start_first(&network, &directory, 1).await;
    n1.update_metadata("role", "db").await.expect("a running agent");
    std::fs::remove_dir_all(&directory).expect("a directory");
    n1.save().await.expect("a disk");
    let saved = state::read(&directory).expect("a state").overlay;
    assert_eq!(saved.over(&BTreeMap::new())["role"], "db");
    assert!(!is_unlocked(&directory));
}

#[tokio::test(start_paused = true)]
#[cfg_attr(windows, ignore = "Windows may not delete a directory that is in use")]
async fn node_without_lock_does_not_overwrite_the_state() {
    let directory = unused_dir("taken-over");
    let first = start_first(&Network::new(), &directory, 1).await;
    // On a busy machine, the first node can restore its directory before the second one starts.
    let second = loop {
        std::fs::remove_file(directory.join("lock")).expect("a lock");
        match builder(&Network::new(), 1).data_dir(&directory).spawn().await {
            Ok(second) => break second,
            Err(error) => assert!(error.to_string().contains("another agent"), "{error}"),
        }
    };
    second.update_metadata("role", "db").await.expect("a running agent");
    second.save().await.expect("a disk");
    let error = first.save().await.expect_err("the second node has the lock");
    assert!(matches!(error, SaveError::Failed { .. }), "{error}");
    // The node tries to write once more when it stops.
    first.abort().await;
    let saved = state::read(&directory).expect("a state").overlay;
    assert_eq!(saved.over(&BTreeMap::new())["role"], "db");
}

#[test]
fn busy_blocking_threads_cause_a_timeout() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).max_blocking_threads(1);
    let runtime = runtime.build().expect("a runtime");
    runtime.block_on(async {
        let saving = start_first(&Network::new(), &unused_dir("busy-save"), 1).await;
        let leaving = start_first(&Network::new(), &unused_dir("busy-leave"), 1).await;
        let (release, released) = std::sync::mpsc::channel::<()>();
        let _busy = tokio::task::spawn_blocking(move || released.recv());
        // Paused time does not advance by itself while a blocking thread is busy.
        tokio::spawn(async {
            loop {
                tokio::time::advance(Duration::from_millis(10)).await;
            }
        });
        let (saved, left) = tokio::join!(saving.save(), leaving.leave());
        assert_eq!((saved, left), (Err(SaveError::Timeout), Ok(())));
        drop(release);
    });
}

#[tokio::test(start_paused = true)]
async fn epoch_rises_on_every_start_despite_the_clock() {
    let (network, directory) = (Network::new(), unused_dir("epoch"));
    for (clock, epoch) in [(100, 100), (100, 101), (7, 102), (500, 500)] {
        let n1 = start_first(&network, &directory, clock).await;
        let incarnation = n1.info().await.expect("a running agent").incarnation;
        assert_eq!(incarnation >> 32, epoch);
        n1.abort().await;
    }
}
