//! Joins through more addresses than a node asks at a time. Virtual time.

use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::{JoinError, Node};
use swim_transport::{MemoryTransport, Network};
use tokio::time::timeout;

use crate::support::{SEED, addr, buffered, node_builder, options, spawn};

/// Hosts that accept connections and never answer, beside the running node at [`SEED`].
struct Hosts {
    network: Network,
    silent: Vec<SocketAddr>,
    _open: (Node, Vec<MemoryTransport>),
}

impl Hosts {
    async fn new(silent: u16) -> Self {
        let network = Network::new();
        let address = |number: u16| ([10, 1, (number >> 8) as u8, number as u8], 7946).into();
        let silent: Vec<SocketAddr> = (1..=silent).map(address).collect();
        let bound = silent.iter().map(|at| network.bind(*at).unwrap()).collect();
        silent.iter().for_each(|at| network.freeze(*at));
        Self { _open: (spawn(&network, 1).await, bound), network, silent }
    }

    /// Returns the silent addresses, and then `last`.
    fn before(&self, last: &[&str]) -> Vec<String> {
        let silent = self.silent.iter().map(SocketAddr::to_string);
        silent.chain(last.iter().map(|it| (*it).to_owned())).collect()
    }

    /// Starts a second node, for which each name has the silent addresses.
    async fn start(&self, seeds: Vec<String>) -> Node {
        let ips: Vec<_> = self.silent.iter().map(SocketAddr::ip).collect();
        let transport = buffered(self.network.bind(addr(2)).unwrap());
        let builder = node_builder().name("n2").transport(transport).options(options(2));
        let builder = builder.resolve_hosts(move |_| std::future::ready(Ok(ips.clone())));
        builder.join(seeds).spawn().await.unwrap()
    }

    fn count_unasked(&self) -> usize {
        self.silent.iter().filter(|to| self.network.traffic(addr(2), **to).streams == 0).count()
    }
}

#[tokio::test(start_paused = true)]
async fn join_reaches_host_behind_silent_ones() {
    for silent in [48, 70, 300] {
        let hosts = Hosts::new(silent).await;
        let node = hosts.start(Vec::new()).await;
        assert_eq!(node.join(hosts.before(&[SEED])).await.unwrap(), 1, "{silent}");
    }
}

#[tokio::test(start_paused = true)]
async fn join_all_reports_only_asked_addresses() {
    let hosts = Hosts::new(120).await;
    let node = hosts.start(Vec::new()).await;
    let mut addresses = hosts.before(&[]);
    addresses.insert(60, SEED.to_owned());
    let joined = node.join_all(addresses).await.unwrap();
    assert_eq!((joined.answered, joined.unanswered.len(), hosts.count_unasked()), (1, 120, 0));
    assert_eq!(joined.unanswered.iter().find(|it| it.why.contains("not asked")), None);
}

#[tokio::test(start_paused = true)]
async fn join_asks_all_addresses_of_a_name() {
    let hosts = Hosts::new(70).await;
    let node = hosts.start(Vec::new()).await;
    let result = node.join(vec!["many.test:7946".to_owned()]).await;
    assert!(matches!(result, Err(JoinError::Unanswered(_))), "{result:?}");
    assert_eq!(hosts.count_unasked(), 0);
}

#[tokio::test(start_paused = true)]
async fn seed_asks_all_others_before_starting_a_cluster() {
    let hosts = Hosts::new(300).await;
    // Seeds are asked in the order of their names.
    let last = SocketAddr::from(([10, 9, 0, 1], 7946));
    let transport = hosts.network.bind(last).unwrap();
    let _last = crate::support::over(transport, 3).spawn().await.unwrap();
    let node = hosts.start(hosts.before(&[&last.to_string(), &addr(2).to_string()])).await;
    timeout(Duration::from_secs(200), node.joined()).await.unwrap().unwrap();
    assert!(node.members().get("n3").is_some());
}

#[tokio::test(start_paused = true)]
async fn caller_does_not_wait_behind_all_seeds() {
    let hosts = Hosts::new(300).await;
    let node = hosts.start(hosts.before(&[])).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let joined = timeout(Duration::from_secs(21), node.join(vec![SEED.to_owned()])).await;
    assert_eq!(joined.unwrap().unwrap(), 1);
}
