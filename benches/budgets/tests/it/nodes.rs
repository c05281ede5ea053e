//! The heap of a whole embedded node with keys and requests, and of each member that it knows.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::measure;
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::time::sleep;

use crate::services::kept;

const MAX_NODE: i64 = 72 << 10;
/// In so small a cluster, this includes the stored event of each join, and buffers that still grow.
const MAX_MEMBER: i64 = 2_800;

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
                .join((number > 0).then(|| address(0).to_string()))
                .transport(network.bind(address(number)).unwrap());
            nodes.push(node.spawn().await.unwrap());
        }
        // The links of the join close meanwhile.
        sleep(Duration::from_secs(60)).await;
        assert!(nodes.iter().all(|node| node.members().live().count() == size as usize));
    };
    kept(measure(|| runtime.block_on(start))) / i64::from(size)
}

#[test]
fn node_and_members_stay_within_their_heap() {
    let (small, large) = (heap_per_node(10), heap_per_node(50));
    let member = (large - small) / 40;
    let node = small - 10 * member;
    println!("a node takes {node} bytes, and each member {member}");
    assert!(node <= MAX_NODE && member <= MAX_MEMBER, "{node} and {member} bytes");
}
