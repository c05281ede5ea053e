//! The growth of a join's work with the number of its addresses.

use std::net::SocketAddr;
use std::time::Duration;

use allocation_counter::measure;
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};

use crate::support::stopped_clock;

/// Returns the bytes that a node allocates while it asks each of `count` silent addresses.
fn bytes_of_call(count: u16) -> u64 {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().start_paused(true).build().unwrap();
    let _entered = runtime.enter();
    let network = Network::new();
    let silent = (1..=count).map(|port| SocketAddr::from(([10, 0, 0, 2], port)));
    let _bound: Vec<_> = silent.clone().map(|at| network.bind(at).unwrap()).collect();
    silent.clone().for_each(|at| network.freeze(at));
    let transport = network.bind(([10, 0, 0, 1], 7946).into()).unwrap();
    let builder = Node::builder().name("n1").options(Options { seed: Some(1), ..Options::lan() });
    let builder = builder.system_clock(stopped_clock).transport(transport);
    let node = runtime.block_on(builder.spawn()).unwrap();
    let call = node.join(silent.map(|at| at.to_string()).collect());
    let call = tokio::time::timeout(Duration::from_secs(600), call);
    measure(|| assert!(runtime.block_on(call).unwrap().is_err())).bytes_total
}

#[test]
fn join_grows_linearly_with_silent_addresses() {
    let [few, many] = [100, 1_000].map(bytes_of_call);
    assert!(many <= 12 * few, "{few} and {many} bytes");
}
