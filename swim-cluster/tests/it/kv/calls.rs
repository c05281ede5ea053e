//! Keys and values: the calls, the limits and the costs. Virtual time.

use std::time::Duration;

use swim_cluster::kv::{KvError, Limits, WriteError};
use swim_cluster::{EventItem, EventKind, Node, Options, SpawnError};
use swim_transport::{Direction, Network};
use tokio::time::{Instant, sleep};

use crate::support::rerouted::firewalled;
use crate::support::{alive, builder, cluster, options, over, sized, skip_unless_sweep, spawn};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the time until all nodes have this value of a member's key.
async fn until_value(nodes: &[Node], member: &str, key: &str, value: Option<&[u8]>) -> Duration {
    let start = Instant::now();
    while !nodes.iter().all(|it| it.kv().of(member).unwrap_or_default().get(key) == value) {
        assert!(start.elapsed() < 60 * SECOND, "{member} {key}");
        sleep(SECOND / 100).await;
    }
    start.elapsed()
}

async fn fill(node: &Node, keys: usize, size: usize) -> Result<u64, KvError> {
    let value = vec![7; size];
    node.kv().update(|batch| (0..keys).for_each(|key| batch.set(format!("{key}"), &value))).await
}

fn bytes(network: &Network) -> u64 {
    network.total_traffic().bytes + network.total_traffic().stream_bytes
}

#[tokio::test(start_paused = true)]
async fn watch_gives_what_exists_and_merges_changes() {
    let nodes = cluster(&Network::new(), 3).await;
    let (writer, reader) = (nodes[0].kv(), nodes[2].kv());
    for key in ["shard/1", "shard/2", "load"] {
        writer.set(key, "a").await.unwrap();
    }
    until_value(&nodes, "n1", "load", Some(b"a")).await;
    assert_eq!(reader.find("load"), [("n1".to_owned(), b"a".to_vec())]);
    let mut watch = reader.watch("shard/");
    assert_eq!(watch.next().await.unwrap().changes.len(), 2);
    for value in ["b", "c"] {
        writer.set("shard/2", value).await.unwrap();
        sleep(SECOND).await;
    }
    let version = writer.remove("shard/1").await.unwrap();
    assert_eq!(writer.remove("shard/1").await, Ok(version), "nothing has changed");
    sleep(SECOND).await;
    let update = watch.next().await.unwrap();
    assert_eq!((update.member.as_str(), update.version), ("n1", 6));
    assert_eq!(format!("{:?}", update.changes), r#"["shard/1": None, "shard/2": Some("c")]"#);
    nodes[2].abort().await;
    assert_eq!(watch.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn data_stays_until_a_restart_or_reaping() {
    let network = Network::new();
    let mut nodes = cluster(&network, 4).await;
    for node in &nodes[2..] {
        node.kv().set("k", "v").await.unwrap();
    }
    sleep(SECOND).await;
    nodes.truncate(2);
    sleep(20 * SECOND).await;
    assert!(nodes[1].kv().of("n3").is_some() && nodes[1].kv().find("k").is_empty());
    let restarted = builder(&network, 3).options(Options { boot_epoch: 2, ..options(33) });
    let _restarted = restarted.spawn().await.unwrap();
    assert!(until_value(&nodes, "n3", "k", None).await < 2 * SECOND);
    assert!(until_value(&nodes, "n4", "k", None).await > 30 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn many_metadata_changes_keep_the_data() {
    let nodes = cluster(&Network::new(), 2).await;
    nodes[0].kv().set("k", "v").await.unwrap();
    until_value(&nodes, "n1", "k", Some(b"v")).await;
    for round in 0..2_200 {
        nodes[0].update_metadata("round", round.to_string()).await.unwrap();
        sleep(SECOND / 100).await;
        assert_eq!(nodes[1].kv().find("k").len(), 1, "{round}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_write_changes_nothing() {
    let node = spawn(&Network::new(), 1).await;
    let refused = |result: Result<u64, KvError>| match result {
        Err(KvError::Refused(error)) => error,
        other => panic!("{other:?}"),
    };
    let kv = node.kv();
    assert_eq!(refused(kv.set("k".repeat(256), "").await), WriteError::Key { len: 256 });
    assert_eq!(refused(fill(&node, 1, 65_537).await), WriteError::Value { len: 65_537 });
    assert!(matches!(refused(fill(&node, 16, 65_536).await), WriteError::MemberLimit { .. }));
    let stats = kv.stats().await.unwrap();
    assert_eq!((stats.refused_key, stats.refused_value, stats.refused_member_limit), (1, 1, 1));
    assert_eq!((kv.of("n1"), fill(&node, 15, 65_536).await), (None, Ok(1)));
    let without = builder(&Network::new(), 1).kv(None).spawn().await.unwrap();
    assert_eq!(without.kv().set("k", "").await, Err(KvError::Unavailable));
}

#[tokio::test(start_paused = true)]
async fn large_members_displace_no_small_one() {
    let network = Network::new();
    let mut nodes = Vec::new();
    for number in 1..=5 {
        let limits = Limits::default().per_member(100_000).in_all(130_000);
        let limits = if number == 1 { limits } else { Limits::default() };
        nodes.push(builder(&network, number).kv(limits).spawn().await.unwrap());
    }
    alive(&nodes[0], 5).await;
    for (node, size) in nodes[1..].iter().zip([65_000, 33_000, 31_000]) {
        fill(node, 2, size).await.unwrap();
        sleep(3 * SECOND).await;
    }
    fill(&nodes[4], 1, 5_000).await.unwrap();
    assert!(until_value(&nodes, "n5", "0", Some(&[7; 5_000])).await < 2 * SECOND);
    sleep(30 * SECOND).await;
    let stats = nodes[0].kv().stats().await.unwrap();
    assert_eq!((stats.members, stats.members_over_limit), (2, 2), "{stats:?}");
    let before = bytes(&network);
    sleep(60 * SECOND).await;
    assert!(bytes(&network) - before < 150_000, "refused data is not sent again and again");
}

/// Replaces each of four workers, whose keys fill the limit but for one more. Returns the fewest
/// live workers whose keys a reader had, a second after a replacement.
pub(crate) async fn rolling_deployment() -> usize {
    let network = Network::new();
    let start = async |number: u8| {
        let keys = (number > 1).then(|| ("shards", vec![number; 20_000]));
        let builder = builder(&network, number).kv(Limits::default().in_all(110_000));
        builder.initial_keys(keys).spawn().await.unwrap()
    };
    let (reader, mut workers, mut fewest) = (start(1).await, Vec::new(), usize::MAX);
    for number in 2..=9 {
        workers.push(start(number).await);
        sleep(SECOND).await;
        if workers.len() > 4 {
            workers.remove(0).leave().await.unwrap();
            sleep(SECOND).await;
            fewest = fewest.min(reader.kv().find("shards").len());
        }
    }
    let stats = reader.kv().stats().await.unwrap();
    assert_eq!((stats.members, stats.members_over_limit), (5, 0), "one departed member fits");
    fewest
}

#[tokio::test(start_paused = true)]
async fn largest_map_cannot_grow_beside_refused_ones() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for (number, len) in [(1, 6_000), (2, 5_000)] {
        let builder = builder(&network, number).kv(Limits::default().in_all(10_000));
        nodes.push(builder.initial_keys([("k", vec![0; len])]).spawn().await.unwrap());
    }
    sleep(5 * SECOND).await;
    let refused = nodes[0].kv().set("k", [1; 7_000]).await;
    assert!(matches!(refused, Err(KvError::Refused(WriteError::TotalLimit { .. }))), "{refused:?}");
    nodes[1].kv().set("k", [1; 5_500]).await.unwrap_err();
    nodes[1].kv().set("k", [1; 5_000]).await.unwrap();
    nodes[0].kv().set("k", [1; 5_900]).await.unwrap();
    nodes[0].kv().set("k", [1; 4_000]).await.unwrap();
    until_value(&nodes, "n2", "k", Some(&[1; 5_000])).await;
}

#[tokio::test(start_paused = true)]
async fn keys_leave_room_for_services() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for (number, len) in [(1, 6_000), (2, 2_000), (3, 100)] {
        let builder = builder(&network, number).kv(Limits::default().in_all(10_000));
        nodes.push(builder.initial_keys([("k", vec![0; len])]).spawn().await.unwrap());
    }
    sleep(5 * SECOND).await;
    let kv = nodes[2].kv();
    let refused = WriteError::TotalLimit { size: 9_001, limit: 9_000 };
    assert_eq!(kv.set("k", [1; 998]).await, Err(KvError::Refused(refused)));
    kv.set("k", [1; 997]).await.unwrap();
    kv.set("swim.service/db", [1; 900]).await.unwrap();
    kv.set("k", [2; 997]).await.expect("the size stays");
    kv.set("more", "").await.unwrap_err();
    until_value(&nodes, "n3", "swim.service/db", Some(&[1; 900])).await;
    until_value(&nodes, "n1", "k", Some(&[0; 6_000])).await;

    nodes[1].leave().await.unwrap();
    sleep(5 * SECOND).await;
    kv.set("more", [1; 1_000]).await.expect("a member that has left takes no room");
}

#[tokio::test(start_paused = true)]
async fn keys_on_their_way_take_room() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for number in 1..=2 {
        let builder = builder(&network, number).kv(Limits::default().in_all(100_000));
        nodes.push(builder.initial_keys([("k", "")]).spawn().await.unwrap());
    }
    sleep(5 * SECOND).await;
    network.set_rate(nodes[0].local_addr(), Some(80_000));
    nodes[0].kv().set("k", [1; 60_000]).await.unwrap();
    sleep(SECOND).await;
    let kv = nodes[1].kv();
    assert_eq!(kv.of("n1").unwrap().get("k"), Some(&[][..]), "the value is on its way");
    let refused = kv.set("k", [2; 50_000]).await;
    assert!(matches!(refused, Err(KvError::Refused(WriteError::TotalLimit { .. }))), "{refused:?}");
}

#[tokio::test(start_paused = true)]
async fn initial_keys_may_fill_the_whole_limit() {
    let builder = builder(&Network::new(), 1).kv(Limits::default().in_all(10_000));
    let node = builder.initial_keys([("k", vec![0; 9_999])]).spawn().await.unwrap();
    assert_eq!(node.kv().stats().await.unwrap().own_bytes, 10_000);
}

#[tokio::test(start_paused = true)]
async fn departed_members_displace_no_live_one() {
    assert_eq!(rolling_deployment().await, 4);
}

#[tokio::test(start_paused = true)]
async fn death_makes_room_for_a_refused_copy() {
    let network = Network::new();
    let reader = builder(&network, 1).kv(Limits::default().in_all(50_000)).spawn().await.unwrap();
    let mut writers = Vec::new();
    for (number, size) in [(2, 20_000), (3, 40_000)] {
        writers.push(spawn(&network, number).await);
        fill(writers.last().unwrap(), 1, size).await.unwrap();
        sleep(5 * SECOND).await;
    }
    assert_eq!(reader.kv().stats().await.unwrap().members_over_limit, 1);
    assert_eq!(reader.kv().stale_members().len(), 1);
    writers[0].abort().await;
    alive(&reader, 2).await;
    sleep(10 * SECOND).await;
    assert!(reader.kv().of("n3").is_some() && reader.kv().of("n2").is_none());
    assert_eq!(reader.kv().stats().await.unwrap().members_over_limit, 0);
    assert_eq!(reader.kv().stale_members().len(), 0);
}

#[tokio::test(start_paused = true)]
async fn watch_is_a_stream() {
    use futures_util::StreamExt as _;
    let node = spawn(&Network::new(), 1).await;
    let kv = node.kv();
    kv.set("a/1", "").await.unwrap();
    let mut watch = kv.watch("a/");
    assert_eq!(watch.next().await.unwrap().version, 1);
    assert!(tokio::time::timeout(SECOND, watch.next()).await.is_err());
    let versions = tokio::spawn(watch.map(|update| update.version).collect::<Vec<_>>());
    for key in ["a/2", "b", "a/3"] {
        sleep(SECOND).await;
        kv.set(key, "").await.unwrap();
    }
    node.abort().await;
    assert_eq!(versions.await.unwrap(), [2, 4]);
}

#[tokio::test(start_paused = true)]
async fn initial_keys_are_the_first_version() {
    let network = Network::new();
    let reader = spawn(&network, 1).await;
    let mut watch = reader.kv().watch("");
    let node = builder(&network, 2).initial_keys([("a", "1"), ("b", "2")]).spawn().await.unwrap();
    assert_eq!(node.kv().of("n2").unwrap().len(), 2);
    let update = watch.next().await.unwrap();
    assert_eq!((update.version, update.changes.len()), (1, 2));

    let small = Limits::default().per_member(10);
    for (limits, key, why) in [
        (Some(Limits::default()), "", "a key of 0 bytes"),
        (Some(small), "k", "limit of 10 for one member"),
        (None, "k", "turns keys and values off"),
    ] {
        let refused = builder(&network, 3).kv(limits).initial_keys([(key, "")]).spawn().await;
        let error = refused.unwrap_err();
        assert!(matches!(error, SpawnError::InitialKeys { .. }) && error.to_string().contains(why));
    }
}

#[tokio::test(start_paused = true)]
async fn batch_replaces_the_keys_of_a_prefix() {
    let keys = ["load", "s/1", "s/2", "swim.x"].map(|key| (key, "old"));
    let kv = builder(&Network::new(), 1).initial_keys(keys).spawn().await.unwrap().kv();
    let replaced = kv.update(|batch| {
        batch.set("s/0", "new");
        batch.remove_prefix("s");
        batch.set("s/2", "old");
        batch.set("s/3", "new");
    });
    assert_eq!(replaced.await, Ok(2));
    let keys = kv.of("n1").unwrap();
    assert!(keys.iter().map(|(key, _)| key).eq(["load", "s/2", "s/3", "swim.x"]), "{keys:?}");
    assert_eq!(kv.update(|batch| batch.remove_prefix("x")).await, Ok(2));
    kv.update(|batch| batch.remove_prefix("swim.")).await.unwrap();
    assert_eq!(kv.of("n1").unwrap().get("swim.x"), None);
}

#[tokio::test(start_paused = true)]
async fn concurrent_modifications_lose_nothing() {
    let kv = spawn(&Network::new(), 1).await.kv();
    let add_one = || {
        kv.modify(|keys, batch| {
            let count = keys.get("count").map_or(0, |count| count[0]) + 1;
            batch.set("count", [count]);
            count
        })
    };
    assert_eq!(tokio::join!(add_one(), add_one(), add_one()), (Ok(1), Ok(2), Ok(3)));
    let other = kv.clone();
    let panicking = tokio::spawn(async move { other.modify::<()>(|_, _| panic!("a bug")).await });
    assert!(panicking.await.unwrap_err().is_panic());
    assert_eq!(add_one().await, Ok(4));
}

#[tokio::test(start_paused = true)]
async fn tireless_writer_delays_nobody() {
    let nodes = cluster(&Network::new(), 8).await;
    let (hog, mut events) = (nodes[1].kv(), nodes[0].events());
    let writing = tokio::spawn(async move {
        for round in 0..u32::MAX {
            hog.set((round % 15).to_string(), vec![round as u8; 60_000]).await.unwrap();
            sleep(SECOND / 500).await;
        }
    });
    for round in 0..sized(4, 10) {
        sleep(SECOND).await;
        nodes[2].kv().set("k", [round]).await.unwrap();
        assert!(until_value(&nodes, "n3", "k", Some(&[round])).await < SECOND / 5);
    }
    writing.abort();
    sleep(5 * SECOND).await;
    assert!(nodes.iter().all(|node| node.kv().of("n2") == nodes[1].kv().of("n2")));
    let mut events = std::iter::from_fn(|| events.try_next());
    assert!(
        !events.any(|it| matches!(it, EventItem::Event(it) if it.kind == EventKind::Suspected))
    );
}

#[tokio::test(start_paused = true)]
async fn newcomer_gets_each_byte_once() {
    let count: u8 = sized(8, 20);
    let old = usize::from(count);
    let network = Network::new();
    let mut nodes = cluster(&network, count).await;
    for node in &nodes {
        fill(node, 100, 500).await.unwrap();
    }
    sleep(20 * SECOND).await;
    let (before, start) = (bytes(&network), Instant::now());
    nodes.push(spawn(&network, 21).await);
    nodes[old].kv().set("k", "early").await.unwrap();
    nodes[old].kv().synced().await.unwrap();
    assert!(start.elapsed() < SECOND * 4 / 10 && nodes[old].kv().find("99").len() == old);
    assert!(until_value(&nodes, "n21", "k", Some(b"early")).await < 2 * SECOND);
    assert!(bytes(&network) - before < 55_000 * u64::from(count), "{}", bytes(&network) - before);
}

#[tokio::test(start_paused = true)]
async fn idle_data_costs_few_bytes() {
    if skip_unless_sweep() {
        return;
    }
    let mut costs = Vec::new();
    for has_data in [false, true] {
        let network = Network::new();
        let nodes = cluster(&network, 20).await;
        for node in nodes.iter().filter(|_| has_data) {
            fill(node, 10, 100).await.unwrap();
        }
        sleep(30 * SECOND).await;
        let before = network.total_traffic().bytes;
        sleep(100 * SECOND).await;
        costs.push((network.total_traffic().bytes - before) / 100 / nodes.len() as u64);
    }
    assert!(costs[1] <= costs[0] + 5, "{costs:?}");
}

#[tokio::test(start_paused = true)]
async fn keys_arrive_where_only_streams_pass() {
    let network = Network::new();
    let mut nodes = cluster(&network, 3).await;
    nodes.push(over(firewalled(&network, 4, Direction::Both), 4).spawn().await.unwrap());
    sleep(60 * SECOND).await;
    for (node, name) in [(&nodes[0], "n1"), (&nodes[3], "n4")] {
        node.kv().set("k", "v").await.unwrap();
        assert!(until_value(&nodes, name, "k", Some(b"v")).await < SECOND);
    }
}

/// Returns the keys of `n1` that a node has.
fn keys_of_first(node: &Node) -> Vec<String> {
    node.kv().of("n1").unwrap_or_default().iter().map(|(key, _)| key.to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn key_is_removed_everywhere_after_its_ttl() {
    let nodes = cluster(&Network::new(), 3).await;
    let kv = nodes[0].kv();
    let version = kv.set_with_ttl("k", "v", 10 * SECOND).await.unwrap();
    sleep(9 * SECOND).await;
    assert_eq!(kv.set_with_ttl("k", "v", 10 * SECOND).await, Ok(version), "only a renewal");
    sleep(10 * SECOND - SECOND / 100).await;
    assert!(nodes.iter().all(|node| keys_of_first(node) == ["k"]));
    assert!(until_value(&nodes, "n1", "k", None).await < SECOND / 5);
    assert_eq!(nodes[2].kv().of("n1").unwrap().version(), version + 1);
}

#[tokio::test(start_paused = true)]
async fn last_accepted_write_decides_the_ttl() {
    let node = spawn(&Network::new(), 1).await;
    let kv = node.kv();
    for key in ["same", "changed", "refused", "endless", "zero"] {
        kv.set_with_ttl(key, "v", SECOND).await.unwrap();
    }
    kv.set("later", "v").await.unwrap();
    kv.set("same", "v").await.unwrap();
    kv.set("refused", vec![0; 1 << 17]).await.unwrap_err();
    let written = kv.update(|batch| {
        batch.remove_after("changed", SECOND);
        batch.set("changed", "w");
        batch.remove_after("later", SECOND / 2);
        batch.remove_after("endless", Duration::MAX);
        batch.remove_after("zero", Duration::ZERO);
    });
    written.await.unwrap();
    assert_eq!(keys_of_first(&node), ["changed", "endless", "later", "refused", "same"]);
    sleep(2 * SECOND).await;
    assert_eq!(keys_of_first(&node), ["changed", "endless", "same"]);
}

#[tokio::test(start_paused = true)]
async fn ttl_of_absent_key_makes_no_version() {
    let kv = spawn(&Network::new(), 1).await.kv();
    kv.set_with_ttl("shard/1", "v", SECOND).await.unwrap();
    kv.update(|batch| batch.remove_prefix("shard/")).await.unwrap();
    let version = kv.update(|batch| batch.remove_after("absent", SECOND)).await.unwrap();
    sleep(2 * SECOND).await;
    assert_eq!(kv.of("n1").unwrap().version(), version);
}

#[tokio::test(start_paused = true)]
async fn leave_does_not_wait_for_a_ttl() {
    let nodes = cluster(&Network::new(), 2).await;
    nodes[0].kv().set_with_ttl("k", "v", 3 * SECOND).await.unwrap();
    nodes[0].leave().await.unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(keys_of_first(&nodes[1]), ["k"]);
}

#[cfg(feature = "serde")]
#[tokio::test(start_paused = true)]
async fn snapshots_serialize_text_and_bytes() {
    let keys = swim_cluster::kv::Snapshot::from_iter([("load", &b"0.7"[..]), ("raw", &[255, 0])]);
    let json = serde_json::to_string(&keys.with_version(3).with_stale(true)).unwrap();
    assert_eq!(json, r#"{"version":3,"is_stale":true,"entries":{"load":"0.7","raw":[255,0]}}"#);

    let kv = spawn(&Network::new(), 1).await.kv();
    kv.set("k", "v").await.unwrap();
    let mut buffer = [0; 32];
    let binary = postcard::to_slice(&kv.all(), &mut buffer).unwrap();
    assert_eq!(binary, b"\x01\x02n1\x01\x00\x01\x01k\x01v");
}
