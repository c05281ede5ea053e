//! Firewalls that reject and reset: they imitate no crash, and hide none. Virtual time.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::swim_core::{Kind, Seq};
use swim_cluster::{Codec, EventItem, EventKind, EventStream, Node, Options, ProtobufCodec};
use swim_transport::{Connector, Hooked, Hooks, Network, Transport};
use swim_wire::encode_frame_header;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

use crate::support::rerouted::two_addresses;
use crate::support::{
    addr, alive, buffered, builder, node_builder, over, sized, skip_unless_sweep, sweep,
};

const SECOND: Duration = Duration::from_secs(1);

/// The traffic that a host rejects. Open streams stay open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejects {
    Streams,
    All,
    /// All, and all that the host itself sends.
    BothWays,
}

type Rules = Arc<Mutex<BTreeMap<SocketAddr, Rejects>>>;

/// Applies the firewalls of all hosts.
struct BehindRules(Rules);

impl BehindRules {
    fn rule(&self, from: SocketAddr, to: SocketAddr) -> Option<Rejects> {
        let rules = self.0.lock().unwrap();
        let own = rules.get(&from).filter(|&&rule| rule == Rejects::BothWays);
        own.or(rules.get(&to)).copied()
    }
}

impl<T: Transport> Hooks<T> for BehindRules {
    fn send(
        &self,
        inner: &T,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        match self.rule(inner.local_addr(), to) {
            Some(Rejects::All | Rejects::BothWays) => Ok(()),
            Some(Rejects::Streams) | None => inner.send_from(from, to, datagram),
        }
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        match self.rule(inner.transport().local_addr(), to) {
            Some(_) => Err(io::ErrorKind::ConnectionRefused.into()),
            None => inner.connect(to).await,
        }
    }
}

/// Members that tolerate a pause of two minutes.
struct Cluster {
    network: Network,
    rules: Rules,
    nodes: BTreeMap<u8, (Node, EventStream)>,
}

impl Cluster {
    async fn start(seed: u64) -> Self {
        Self::of(6, seed).await
    }

    async fn of(count: u8, seed: u64) -> Self {
        let (network, rules, mut nodes) = (Network::new(), Rules::default(), BTreeMap::new());
        for number in 1..=count {
            let inner = network.bind(addr(number)).unwrap();
            let node = node_builder()
                .name(format!("n{number}"))
                .transport(buffered(Hooked::new(inner, BehindRules(Arc::clone(&rules)))))
                .options(Options { seed: Some(seed), ..Options::lan() })
                .tolerate_pause(120 * SECOND)
                .join((number != 1).then(|| addr(1).to_string()));
            let node = node.spawn().await.unwrap();
            let events = node.events();
            nodes.insert(number, (node, events));
        }
        for (node, _) in nodes.values() {
            alive(node, count.into()).await;
        }
        sleep(15 * SECOND).await;
        Self { network, rules, nodes }
    }

    fn set(&self, number: u8, rule: Option<Rejects>) {
        let mut rules = self.rules.lock().unwrap();
        rules.remove(&addr(number));
        rules.extend(rule.map(|rule| (addr(number), rule)));
    }

    async fn reject_for(&self, number: u8, time: Duration) {
        self.set(number, Some(Rejects::All));
        sleep(time).await;
        self.set(number, None);
        sleep(3 * SECOND).await;
    }

    async fn crash(&mut self, number: u8) {
        self.nodes.remove(&number).unwrap().0.abort().await;
    }

    /// Returns the number of reports of death about each member since the last call.
    fn deaths(&mut self) -> Vec<(String, usize)> {
        let mut deaths = BTreeMap::new();
        for (_, events) in self.nodes.values_mut() {
            while let Some(item) = events.try_next() {
                if let EventItem::Event(event) = item
                    && event.kind == EventKind::Died
                {
                    *deaths.entry(event.name.to_string()).or_default() += 1;
                }
            }
        }
        deaths.into_iter().collect()
    }
}

#[tokio::test(start_paused = true)]
async fn rejecting_host_lives_until_it_really_crashes() {
    let mut cluster = Cluster::of(sized(4, 6), 1).await;
    // The last one lasts beyond the renewal of the watch.
    for seconds in [2, 2, 2, 2, 2, 100, 100] {
        cluster.reject_for(3, seconds * SECOND).await;
    }
    assert_eq!(cluster.deaths(), []);
    cluster.reject_for(3, 2 * SECOND).await;
    cluster.crash(3).await;
    sleep(SECOND).await;
    assert_eq!(cluster.deaths(), [("n3".to_owned(), cluster.nodes.len())]);
}

#[tokio::test(start_paused = true)]
async fn watch_returns_soon_after_a_long_rejection() {
    if skip_unless_sweep() {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    cluster.set(3, Some(Rejects::Streams));
    // The watch from before ends meanwhile.
    sleep(3_700 * SECOND).await;
    cluster.set(3, None);
    sleep(31 * SECOND).await;
    cluster.crash(3).await;
    sleep(SECOND).await;
    assert_eq!(cluster.deaths(), [("n3".to_owned(), 5)]);
}

#[tokio::test(start_paused = true)]
async fn pause_behind_rejected_streams_is_no_crash() {
    let mut cluster = Cluster::start(1).await;
    cluster.set(3, Some(Rejects::Streams));
    sleep(5 * SECOND).await;
    cluster.network.freeze(addr(3));
    // Another member crashes meanwhile, which is not the watcher of the paused one.
    cluster.crash(5).await;
    sleep(20 * SECOND).await;
    cluster.network.thaw(addr(3));
    sleep(5 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n5".to_owned(), 5)]);
}

#[tokio::test(start_paused = true)]
async fn sending_member_survives_the_crash_of_its_watcher() {
    for seed in sweep(0..5) {
        let mut cluster = Cluster::start(seed).await;
        cluster.crash(2).await;
        cluster.reject_for(3, 10 * SECOND).await;
        assert_eq!(cluster.deaths(), [("n2".to_owned(), 5)], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn crash_convicts_nobody_behind_an_earlier_firewall() {
    // The firewall of the watcher, or that of the member after the crashed one.
    for (behind_firewall, seed) in [1, 3].into_iter().flat_map(|it| sweep([(it, 1), (it, 2)])) {
        let mut cluster = Cluster::start(seed).await;
        cluster.set(behind_firewall, Some(Rejects::BothWays));
        sleep(if behind_firewall == 1 { 3 } else { 8 } * SECOND).await;
        cluster.crash(2).await;
        sleep(20 * SECOND).await;
        assert!(cluster.deaths().iter().all(|(name, _)| name == "n2"), "{behind_firewall}");
    }
}

#[tokio::test(start_paused = true)]
async fn member_that_hangs_past_the_renewal_is_watched() {
    let mut cluster = Cluster::start(1).await;
    sleep(150 * SECOND).await;
    cluster.network.freeze(addr(3));
    sleep(90 * SECOND).await;
    cluster.crash(3).await;
    sleep(2 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n3".to_owned(), 5)]);
}

#[tokio::test(start_paused = true)]
async fn member_after_a_suspect_is_watched() {
    let mut cluster = Cluster::start(1).await;
    cluster.network.freeze(addr(2));
    sleep(8 * SECOND).await;
    cluster.crash(3).await;
    sleep(2 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n3".to_owned(), 4)]);
}

#[tokio::test(start_paused = true)]
async fn restart_of_the_first_victim_hides_no_crash() {
    // The second victim refuses the next watch, or has accepted its connection when it ends.
    for victims in [[3, 2], [2, 3]] {
        let mut cluster = Cluster::start(1).await;
        cluster.network.freeze(addr(3));
        for number in victims {
            cluster.crash(number).await;
            sleep(SECOND / 100).await;
        }
        let options = Options { boot_epoch: u32::MAX / 2 + 1, ..Options::lan() };
        let restarted = builder(&cluster.network, 2).options(options).tolerate_pause(120 * SECOND);
        let _restarted = restarted.spawn().await.unwrap();
        sleep(3 * SECOND).await;
        assert_eq!(cluster.deaths(), [("n3".to_owned(), 4)], "{victims:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn eviction_of_a_watch_is_announced_by_a_byte() {
    let cluster = Cluster::start(1).await;
    let peer = cluster.network.bind((addr(2).ip(), 9).into()).unwrap();
    let codec = ProtobufCodec::new(&cluster.nodes[&1].0.info().await.unwrap().cluster).unwrap();
    let mut request = BytesMut::new();
    codec.start(&mut request);
    codec.append_ref(Kind::Ping(Seq::Watch, "n2").write(), &mut request);
    let mut watches = Vec::new();
    for _ in 0..17 {
        let mut stream = peer.connect(addr(1)).await.unwrap();
        stream.write_all(&encode_frame_header(request.len()).unwrap()).await.unwrap();
        stream.write_all(&request).await.unwrap();
        let len = stream.read_u32().await.unwrap();
        stream.read_exact(&mut vec![0; len as usize]).await.unwrap();
        watches.push(stream);
    }
    let mut rest = Vec::new();
    watches[0].read_to_end(&mut rest).await.unwrap();
    assert_eq!(rest, [0]);
}

#[cfg(feature = "kv")]
#[tokio::test(start_paused = true)]
async fn lag_of_keys_grows_while_streams_are_rejected() {
    let cluster = Cluster::start(1).await;
    // The links of the start close meanwhile.
    sleep(30 * SECOND).await;
    cluster.set(3, Some(Rejects::Streams));
    let [writer, reader] = [1, 3].map(|number| cluster.nodes[&number].0.kv());
    writer.set("k", [1; 2_000]).await.unwrap();
    sleep(100 * SECOND).await;
    let stats = reader.stats().await.unwrap();
    assert!(stats.members_behind == 1 && stats.lag > 90 * SECOND, "{stats:?}");
    cluster.set(3, None);
    sleep(30 * SECOND).await;
    assert_eq!(reader.stats().await.unwrap().members_behind, 0);
}

#[tokio::test(start_paused = true)]
async fn watcher_with_a_second_address_hides_no_crash() {
    let mut cluster = Cluster::start(1).await;
    // It precedes the first member by name, and gets no watch.
    let watcher = over(two_addresses(&cluster.network, 7, 17), 7)
        .options(Options { seed: Some(1), ..Options::lan() })
        .tolerate_pause(120 * SECOND);
    let _watcher = watcher.spawn().await.unwrap();
    sleep(15 * SECOND).await;
    cluster.crash(1).await;
    sleep(2 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n1".to_owned(), 5)]);
}

#[tokio::test(start_paused = true)]
async fn crash_during_firewall_reloads_has_one_victim() {
    let mut cluster = Cluster::start(1).await;
    [3, 4].into_iter().for_each(|number| cluster.set(number, Some(Rejects::BothWays)));
    cluster.crash(2).await;
    sleep(4 * SECOND).await;
    [3, 4].into_iter().for_each(|number| cluster.set(number, None));
    sleep(15 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n2".to_owned(), 5)]);
}

#[tokio::test(start_paused = true)]
async fn crash_beside_planned_restarts_has_one_victim() {
    let mut cluster = Cluster::start(1).await;
    for number in [3, 4] {
        cluster.nodes.remove(&number).unwrap().0.stop_for_restart().await.unwrap();
    }
    cluster.crash(2).await;
    sleep(15 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n2".to_owned(), 3)]);
}

#[tokio::test(start_paused = true)]
async fn closed_port_is_one_death_until_it_opens() {
    let mut cluster = Cluster::of(sized(4, 6), 1).await;
    let count = cluster.nodes.len();
    let closed = cluster.nodes[&1].0.clone();
    cluster.set(1, Some(Rejects::All));
    sleep(150 * SECOND).await;
    assert_eq!(cluster.deaths(), [("n1".to_owned(), count - 1)]);
    assert!(closed.info().await.unwrap().unreached.is_some());
    assert!(!closed.members().has_quorum(count));

    // Neither a new record nor the end of the tombstones brings it back.
    closed.update_metadata("role", "db").await.unwrap();
    for _ in 0..40 {
        sleep(10 * SECOND).await;
        assert_eq!(cluster.nodes[&2].0.members().live_count(), count - 1);
    }

    cluster.set(1, None);
    sleep(20 * SECOND).await;
    assert_eq!(cluster.deaths(), []);
    assert!(closed.info().await.unwrap().unreached.is_none());
    assert!(closed.members().has_quorum(count));
    assert!(cluster.nodes[&2].0.members().get("n1").unwrap().has_metadata("role", "db"));
}
