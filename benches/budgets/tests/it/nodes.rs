//! The heap of a whole embedded node with keys and requests, and of each member that it knows.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::measure;
use swim_benches::member::Agent;
use swim_benches::{Node as _, packets};
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use swim_core::GossipMessage;
use tokio::time::sleep;

use crate::services::kept;
use crate::support::{skip_unless_sweep, stopped_clock};

const MAX_NODE: i64 = 75 << 10;
/// In so small a cluster, this includes the stored event of each join, and buffers that still grow.
const MAX_MEMBER: i64 = 2_800;
const MAX_FURTHER_MEMBER: i64 = 600;

/// Returns the heap of each node of an idle cluster whose members have a zone.
fn heap_per_node(size: u32) -> i64 {
    let address = |number| SocketAddr::from((Ipv4Addr::from_bits(0x0a00_0001 + number), 7946));
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let mut nodes = Vec::new();
    let start = async {
        let network = Network::new();
        for number in 0..size {
            let node = Node::builder()
                .name(format!("node-{number:06}"))
                .metadata([("zone", "eu-central-1")])
                .options(Options { seed: Some(number.into()), boot_epoch: 1, ..Options::default() })
                .system_clock(stopped_clock)
                .join((number > 0).then(|| address(0).to_string()))
                .transport(network.bind(address(number)).unwrap());
            nodes.push(node.spawn().await.unwrap());
        }
        // The links of the join close meanwhile.
        sleep(Duration::from_secs(60)).await;
        assert!(nodes.iter().all(|node| node.members().live_count() == size as usize));
    };
    kept(measure(|| runtime.block_on(start))) / i64::from(size)
}

#[test]
fn node_and_members_stay_within_their_heap() {
    if skip_unless_sweep() {
        return;
    }
    let (small, large) = (heap_per_node(10), heap_per_node(50));
    let member = (large - small) / 40;
    let node = small - 10 * member;
    println!("a node takes {node} bytes, and each member {member}");
    assert!(node <= MAX_NODE && member <= MAX_MEMBER, "{node} and {member} bytes");
}

/// Returns the heap of a `NodeCore` with keys and requests among members with a zone. Then returns
/// how much it grows when a program reads each `MemberInfo`.
fn heap_and_its_copies(size: usize) -> [i64; 2] {
    let mut messages = packets::decode(&Agent::view(size));
    let GossipMessage::Sync { members } = &mut messages[0] else { panic!("a view comes first") };
    for member in &mut members[..size] {
        member.metadata.insert("zone".to_owned(), "eu-central-1".to_owned());
    }
    let (view, mut agent) = (packets::encode(&messages), Agent::newcomer(size, true));
    let stored = measure(|| {
        agent.learn(&view);
        // The first fetch of keys ends meanwhile.
        for _ in 0..10 {
            agent.start_probe();
            agent.answer_requests();
        }
        let members = agent.core().members();
        let in_zone = members.views().iter().filter(|it| it.has_metadata("zone", "eu-central-1"));
        assert_eq!(in_zone.count(), size);
        assert_eq!(members.ring().members().len(), size + 1);
        assert!(members.leader(Duration::ZERO).is_some());
    });
    let copies = measure(|| {
        let members = agent.core().members().iter();
        assert_eq!(members.filter(|it| it.has_metadata("zone", "eu-central-1")).count(), size);
    });
    [kept(stored), kept(copies)]
}

#[test]
fn member_has_no_copies_until_they_are_read() {
    let (small, large) = (heap_and_its_copies(2_000), heap_and_its_copies(10_000));
    let [stored, copies] = [0, 1].map(|part| (large[part] - small[part]) / 8_000);
    println!("a further member takes {stored} bytes, and {} with its MemberInfo", stored + copies);
    // Sizes differ between platforms. `.ci/budgets/figures` compares the exact ones.
    assert!(stored <= MAX_FURTHER_MEMBER && stored < copies, "{stored} and {copies} bytes");
}

#[test]
fn answers_that_have_arrived_leave_the_heap() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let network = Network::new();
    let [server, caller] = [1, 2].map(|host| {
        runtime.block_on(async {
            let transport = network.bind(([10, 0, 0, host], 7946).into()).unwrap();
            let node = Node::builder().name(format!("n{host}")).transport(transport);
            let node =
                node.system_clock(stopped_clock).join(["10.0.0.1:7946"]).spawn().await.unwrap();
            node.joined().await.unwrap();
            node
        })
    });
    let requests = async {
        server.handle_requests("get", async |_| Ok(vec![1; 64 << 10]));
        for _ in 0..200 {
            caller.request("n1", "get", "").await.unwrap();
        }
    };
    let heap = kept(measure(|| runtime.block_on(requests)));
    assert!(heap < 1 << 20, "{heap} bytes");
}
