//! Keys and values among zones. Virtual time.

use std::net::SocketAddr;
use std::time::Duration;

use crate::support::{buffered, node_builder, sized, sweep};
use swim_cluster::{Node, Options};
use swim_transport::Network;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const VALUE: usize = 800;

fn address(number: usize) -> SocketAddr {
    ([10, 0, (number / 250) as u8, (number % 250) as u8 + 1], 7946).into()
}

/// Members that take turns among the zones. Those of the first zone name none.
pub(crate) struct Zones {
    network: Network,
    nodes: Vec<Node>,
    count: usize,
}

impl Zones {
    pub(crate) async fn start(members: usize, count: usize) -> Self {
        let (network, mut nodes) = (Network::new(), Vec::new());
        for number in 0..members {
            let options = Options { seed: Some(number as u64), boot_epoch: 1, ..Options::lan() };
            let zone = (number % count > 0).then(|| ("zone", (number % count).to_string()));
            let builder = node_builder().name(format!("n{number}")).options(options);
            let builder =
                builder.metadata(zone).transport(buffered(network.bind(address(number)).unwrap()));
            network.set_delay(address(number), SECOND / 500);
            let seeds = (number > 0).then(|| address(number / 2).to_string());
            nodes.push(builder.join(seeds).spawn().await.unwrap());
            nodes[number].joined().await.unwrap();
        }
        while nodes.iter().any(|node| node.members().live_count() < members) {
            sleep(SECOND).await;
        }
        sleep(10 * SECOND).await;
        Self { network, nodes, count }
    }

    /// Returns the pairs of members in different zones, in both directions.
    fn far_pairs(&self) -> impl Iterator<Item = (SocketAddr, SocketAddr)> {
        let all = 0..self.nodes.len();
        let pairs = all.clone().flat_map(move |from| all.clone().map(move |to| (from, to)));
        let far = pairs.filter(|(from, to)| from % self.count != to % self.count);
        far.map(|(from, to)| (address(from), address(to)))
    }

    fn far_bytes(&self) -> f64 {
        let traffic = self.far_pairs().map(|(from, to)| self.network.traffic(from, to));
        traffic.map(|it| (it.bytes + it.stream_bytes) as f64).sum()
    }

    /// Writes on n1. Returns the time until all members have the value, except for the one given.
    async fn spread(&self, value: &[u8], except: Option<usize>) -> Duration {
        self.nodes[1].kv().set("k", value).await.unwrap();
        self.until_value(value, except).await
    }

    async fn until_value(&self, value: &[u8], except: Option<usize>) -> Duration {
        let start = Instant::now();
        for (_, node) in self.nodes.iter().enumerate().filter(|(it, _)| Some(*it) != except) {
            while node.kv().of("n1").unwrap_or_default().get("k") != Some(value) {
                assert!(start.elapsed() < 120 * SECOND, "{}", node.name());
                sleep(SECOND / 100).await;
            }
        }
        start.elapsed()
    }

    /// Returns the bytes between zones for one change, as copies of its value. The traffic of
    /// membership does not count, but that of repair does.
    pub(crate) async fn copies_per_change(&self, size: usize) -> f64 {
        const CHANGES: u8 = 20;
        let start = self.far_bytes();
        sleep(SECOND / 2 * CHANGES.into()).await;
        let before = self.far_bytes();
        for round in 0..CHANGES {
            let took = self.spread(&vec![round; size], None).await;
            assert!(took < SECOND / 4, "the tree has missed a member");
            sleep(SECOND / 2 - took).await;
        }
        (self.far_bytes() - before - (before - start)) / f64::from(CHANGES) / size as f64
    }

    /// Returns the bytes per second between zones while nothing changes.
    pub(crate) async fn idle_rate(&self) -> f64 {
        let start = self.far_bytes();
        sleep(60 * SECOND).await;
        (self.far_bytes() - start) / 60.0
    }

    /// Returns the bytes between zones for one user event, as copies of its payload.
    pub(crate) async fn copies_per_event(&self, size: usize) -> f64 {
        const EVENTS: u8 = 20;
        let idle = self.idle_rate().await;
        let start = self.far_bytes();
        for round in 0..EVENTS {
            self.nodes[1].send_event("e", vec![round; size]).await.unwrap();
            // Each event has ended its gossip before the next one.
            sleep(5 * SECOND).await;
        }
        ((self.far_bytes() - start) / f64::from(EVENTS) - 5.0 * idle) / size as f64
    }

    /// Removes the metadata `zone`. The traffic still counts by the former zones.
    pub(crate) async fn remove_metadata(&self) {
        for node in &self.nodes {
            node.remove_metadata("zone").await.unwrap();
        }
        sleep(60 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn change_enters_each_zone_at_most_twice() {
    for count in sweep([3, 10]) {
        let zones = Zones::start(sized(15, 30), count).await;
        for size in [VALUE, 20_000] {
            let copies = zones.copies_per_change(size).await;
            assert!(copies <= 2.0 * (count - 1) as f64, "{count} zones, {size} bytes: {copies}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_frozen_member_blocks_a_zone() {
    let zones = Zones::start(12, 3).await;
    for frozen in (0..12).filter(|it| *it != 1) {
        zones.network.freeze(address(frozen));
        let took = zones.spread(&[frozen as u8; VALUE], Some(frozen)).await;
        assert!(took < 4 * SECOND, "n{frozen}: {took:?}");
        zones.network.thaw(address(frozen));
        sleep(15 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn repair_crosses_zones_after_any_cut() {
    let zones = Zones::start(sized(6, 12), 3).await;
    for (seconds, most) in [(1, 2), (3, 12), (40, 40)] {
        zones.far_pairs().for_each(|(from, to)| zones.network.cut_one_way(from, to));
        zones.nodes[1].kv().set("k", [seconds]).await.unwrap();
        sleep(SECOND * seconds.into()).await;
        zones.network.heal_all();
        let took = zones.until_value(&[seconds], None).await;
        assert!(took < most * SECOND, "{seconds}: {took:?}");
        sleep(20 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn member_cut_from_its_zone_catches_up() {
    let zones = Zones::start(9, 3).await;
    zones.spread(b"first", None).await;
    for member in [2, 5, 8] {
        let others = [2, 5, 8].into_iter().filter(|other| *other != member);
        others.for_each(|other| zones.network.cut(address(member), address(other)));
        assert!(zones.spread(&[member as u8], None).await < 65 * SECOND);
        zones.network.heal_all();
    }
}

#[tokio::test(start_paused = true)]
async fn members_change_zones_during_writes() {
    let zones = Zones::start(12, 3).await;
    for (round, node) in zones.nodes.iter().enumerate() {
        node.update_metadata("zone", ["a", "b"][round % 2]).await.unwrap();
        assert!(zones.spread(&[round as u8], None).await < 12 * SECOND);
    }
    sleep(5 * SECOND).await;
    assert!(zones.spread(b"last", None).await < SECOND / 10);
}
