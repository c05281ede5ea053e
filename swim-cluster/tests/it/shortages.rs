//! A process that is short of descriptors or threads draws no conclusions about others.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::diagnostics::Shortage;
use swim_cluster::{MemberState, Node};
use swim_transport::{MemoryStream, MemoryTransport, Network, Transport};
use tokio::time::sleep;

use crate::support::rerouted::Rerouted;
use crate::support::{addr, alive, over, spawn, state};

const MINUTE: Duration = Duration::from_secs(60);

/// A transport that opens and accepts no streams while its process is short.
struct Limited {
    inner: MemoryTransport,
    is_short: Arc<AtomicBool>,
}

impl Transport for Limited {
    type Stream = MemoryStream;

    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }

    fn max_datagram(&self) -> usize {
        self.inner.max_datagram()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.inner.send_to(to, datagram)
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        self.inner.recv_from(buf).await
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Self::Stream> {
        if self.is_short.load(Relaxed) {
            return Err(Shortage::Descriptors.into());
        }
        self.inner.connect(to).await
    }

    async fn accept(&self) -> io::Result<(Self::Stream, SocketAddr)> {
        loop {
            let accepted = self.inner.accept().await;
            if !self.is_short.load(Relaxed) {
                return accepted;
            }
        }
    }
}

/// Starts an agent that has the first agent and itself as seeds.
async fn limited(network: &Network, number: u8, is_short: bool) -> (Node, Arc<AtomicBool>) {
    let is_short = Arc::new(AtomicBool::new(is_short));
    let inner = network.bind(addr(number)).unwrap();
    let agent = over(Limited { inner, is_short: Arc::clone(&is_short) }, number);
    (agent.join([1, number].map(|it| addr(it).to_string())).spawn().await.unwrap(), is_short)
}

#[tokio::test(start_paused = true)]
async fn seed_that_cannot_ask_starts_no_cluster() {
    let network = Network::new();
    let _first = spawn(&network, 1).await;
    let (agent, is_short) = limited(&network, 2, true).await;
    sleep(5 * MINUTE).await;
    let info = agent.info().await.unwrap();
    assert!(!info.joined && !info.ready);
    assert_eq!(info.last_shortage.unwrap().shortage, Shortage::Descriptors);
    assert!(info.unanswered_seeds[0].to_string().contains("short of file descriptors"));
    is_short.store(false, Relaxed);
    alive(&agent, 2).await;
}

#[tokio::test(start_paused = true)]
async fn seed_starts_the_cluster_after_a_shortage() {
    let (agent, is_short) = limited(&Network::new(), 2, true).await;
    sleep(MINUTE).await;
    is_short.store(false, Relaxed);
    sleep(MINUTE).await;
    assert!(agent.info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn join_outlasts_a_brief_shortage() {
    let network = Network::new();
    let _other = over(network.bind(addr(3)).unwrap(), 1).spawn().await.unwrap();
    let (agent, is_short) = limited(&network, 2, true).await;
    let recover = async {
        sleep(Duration::from_secs(1)).await;
        is_short.store(false, Relaxed);
    };
    tokio::join!(agent.join(vec![addr(3).to_string()]), recover).0.unwrap();
}

#[tokio::test(start_paused = true)]
async fn member_without_streams_stays_and_detects_failures() {
    let network = Network::new();
    let (first, second) = (spawn(&network, 1).await, spawn(&network, 2).await);
    let (agent, is_short) = limited(&network, 3, false).await;
    alive(&agent, 3).await;
    sleep(MINUTE).await;
    let before = agent.info().await.unwrap().counters;
    is_short.store(true, Relaxed);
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
        let blocked = over(Rerouted::firewalled(&network, 1, (true, true)), 1);
        let mut others = vec![blocked.spawn().await.unwrap()];
        let (agent, is_short) = limited(&network, 2, false).await;
        for number in 3..=count {
            others.push(spawn(&network, number).await);
        }
        alive(&agent, count.into()).await;
        sleep(MINUTE / 4).await;
        is_short.store(true, Relaxed);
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
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("without-threads");
    let _ = std::fs::remove_dir_all(&directory);
    runtime.block_on(async {
        let agent = over(Network::new().bind(addr(1)).unwrap(), 1).data_dir(&directory);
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
