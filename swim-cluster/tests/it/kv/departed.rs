//! The keys of members that have died or left, which newer members cannot have. Virtual time.

use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use swim_cluster::extension::{Context, Extension, ExtensionId};
use swim_cluster::{MemberState, Node, Options};
use swim_core::MemberId;
use swim_kv::Replicator;
use swim_transport::{Direction, Faulty, Network, Protocol};
use tokio::time::sleep;

use crate::support::{addr, builder, over, sized, skip_unless_sweep, state, sweep};

const SECOND: Duration = Duration::from_secs(1);
/// Far longer than the time for which all members compare the keys of a departed one.
const OUTAGE: Duration = Duration::from_secs(100);

fn options(number: u8) -> Options {
    Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() }
}

async fn start(network: &Network, number: u8) -> Node {
    let builder = builder(network, number).options(options(number));
    builder.initial_keys([("port", "80")]).spawn().await.unwrap()
}

async fn cluster(network: &Network, size: u8) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in 1..=size {
        nodes.push(start(network, number).await);
    }
    sleep(15 * SECOND).await;
    nodes
}

fn has_key(node: &Node, owner: &str, key: &str) -> bool {
    node.kv().of(owner).is_some_and(|keys| keys.get(key).is_some())
}

fn count_with_key(nodes: &[Node], owner: &str, key: &str) -> usize {
    nodes.iter().filter(|node| has_key(node, owner, key)).count()
}

/// Cuts the members up to `last` off from the others.
fn split(network: &Network, last: u8, size: u8) {
    for one in 1..=last {
        (last + 1..=size).for_each(|other| network.cut(addr(one), addr(other)));
    }
}

/// Returns the bytes of a minute without writes, and of half a minute with one each second.
async fn traffic(network: &Network, writer: &Node) -> [u64; 2] {
    let sent = || network.total_traffic().sent_bytes;
    let before = sent();
    sleep(60 * SECOND).await;
    let between = sent();
    for round in 0..30 {
        writer.kv().set("load", [round]).await.unwrap();
        sleep(SECOND).await;
    }
    [between - before, sent() - between]
}

#[tokio::test(start_paused = true)]
async fn traffic_is_normal_soon_after_a_deployment() {
    if skip_unless_sweep() {
        return;
    }
    let network = Network::new();
    let mut nodes = cluster(&network, 20).await;
    for number in 21..=36 {
        nodes.push(start(&network, number).await);
        nodes.remove(4).leave().await.unwrap();
        sleep(2 * SECOND).await;
    }
    sleep(40 * SECOND).await;
    let after_deployment = traffic(&network, &nodes[1]).await;
    assert_eq!(nodes[0].kv().all().iter().count(), 36, "the keys stay readable");
    sleep(300 * SECOND).await;
    assert_eq!(nodes[0].kv().all().iter().count(), 20);
    let normal = traffic(&network, &nodes[1]).await;
    for (at, phase) in ["idle", "with writes"].into_iter().enumerate() {
        let (bytes, normal) = (after_deployment[at], normal[at]);
        println!("{phase}: {:.2} times the normal traffic", bytes as f64 / normal as f64);
        assert!(bytes <= normal + normal / 10, "{bytes} in place of {normal}");
    }
}

#[tokio::test(start_paused = true)]
async fn last_write_reaches_member_after_any_outage() {
    let outages = [SECOND / 2, OUTAGE, 3 * SECOND, 15 * SECOND, 28 * SECOND];
    for outage in outages.into_iter().take(sized(2, outages.len())) {
        for has_earlier_write in [false, true] {
            let network = Network::new();
            let nodes = cluster(&network, 5).await;
            let keys = has_earlier_write.then_some(("first", ""));
            let owner = builder(&network, 6).options(options(6)).initial_keys(keys);
            let owner = owner.spawn().await.unwrap();
            sleep(15 * SECOND).await;
            split(&network, 1, 6);
            owner.kv().set("last", "").await.unwrap();
            owner.leave().await.unwrap();
            sleep(outage).await;
            assert!(!has_key(&nodes[0], "n6", "last"));
            network.heal_all();
            sleep(60 * SECOND).await;
            assert!(has_key(&nodes[0], "n6", "last"), "{outage:?} {has_earlier_write}");
        }
    }
}

/// The other side takes the owner for dead, so neither side sees a change when they meet again.
#[tokio::test(start_paused = true)]
async fn last_write_crosses_a_healed_partition() {
    for cut_off in sweep([6, 2]) {
        let network = Network::new();
        let mut nodes = cluster(&network, 9).await;
        split(&network, cut_off, 9);
        state(&nodes[0], "n9", MemberState::Dead).await;
        let owner = nodes.pop().unwrap();
        owner.kv().set("last", "").await.unwrap();
        sleep(SECOND).await;
        owner.abort().await;
        sleep(OUTAGE).await;
        assert_eq!(count_with_key(&nodes, "n9", "last"), usize::from(8 - cut_off));
        network.heal_all();
        sleep(90 * SECOND).await;
        assert_eq!(count_with_key(&nodes, "n9", "last"), 8, "{cut_off}");
    }
}

/// The member answers all probes, so nobody suspects it.
#[tokio::test(start_paused = true)]
async fn last_write_arrives_when_streams_pass_again() {
    let network = Network::new();
    let nodes = cluster(&network, 3).await;
    let transport = Faulty::new(network.bind(addr(4)).unwrap(), 1);
    let faults = transport.faults();
    let reader = over(transport, 4).options(options(4)).spawn().await.unwrap();
    sleep(15 * SECOND).await;
    faults.block_protocol(Protocol::Tcp, Direction::Inbound);
    nodes[2].kv().set("last", vec![7; 3_000]).await.unwrap();
    nodes[2].leave().await.unwrap();
    sleep(OUTAGE).await;
    assert!(reader.kv().of("n3").unwrap().is_stale());
    faults.unblock_protocol(Protocol::Tcp);
    sleep(60 * SECOND).await;
    assert!(has_key(&reader, "n3", "last"));
}

#[tokio::test(start_paused = true)]
async fn member_that_returns_is_compared_again() {
    let network = Network::new();
    let nodes = cluster(&network, 4).await;
    split(&network, 3, 4);
    state(&nodes[0], "n4", MemberState::Dead).await;
    sleep(OUTAGE).await;
    network.heal_all();
    state(&nodes[0], "n4", MemberState::Alive).await;
    sleep(OUTAGE).await;
    // Only a comparison can bring this write.
    split(&network, 3, 4);
    nodes[3].kv().set("again", "").await.unwrap();
    sleep(SECOND / 10).await;
    network.heal_all();
    sleep(5 * SECOND).await;
    assert_eq!(count_with_key(&nodes, "n4", "again"), 4);
}

/// Sends checks without the hash of settled copies, and passes on the frames that it receives.
struct PlainChecker(Sender<Vec<u8>>);

impl Extension for PlainChecker {
    fn id(&self) -> ExtensionId {
        Replicator::default().id()
    }

    fn on_frame(&mut self, _: &mut Context<'_>, _: &MemberId, frame: &[u8]) {
        self.0.send(frame.to_vec()).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn plain_check_gets_the_sums_of_all_copies() {
    const CHECK: u8 = 0;
    const BUCKETS: u8 = 1;
    let network = Network::new();
    let nodes = cluster(&network, 2).await;
    let (sender, frames) = channel();
    let checker = builder(&network, 3).options(options(3)).kv(None).extension(PlainChecker(sender));
    let checker = checker.spawn().await.unwrap();
    // It reads only the first hash of a check.
    let last_check =
        || frames.try_iter().filter(|frame| frame[0] == CHECK).last().unwrap()[..9].to_vec();
    let answers = async |check: Vec<u8>| {
        let send = move |_: &mut PlainChecker, cx: &mut Context<'_>| cx.send(&"n1".into(), &check);
        checker.with_extension(send).await.unwrap().unwrap().unwrap();
        sleep(SECOND / 10).await;
        Vec::from_iter(frames.try_iter().filter(|frame| frame[0] != CHECK))
    };
    sleep(60 * SECOND).await;
    let check = last_check();
    nodes[1].leave().await.unwrap();
    sleep(OUTAGE).await;
    assert_eq!(last_check(), check);
    assert!(answers(check.clone()).await.is_empty());
    let only_bucket = [&[BUCKETS], &check[5..]].concat();
    assert_eq!(answers(vec![CHECK; 9]).await, [only_bucket]);
}
