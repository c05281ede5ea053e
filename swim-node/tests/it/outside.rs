//! A node that stands still while another one takes its place.

use swim_core::UnreachedReason;
use swim_node::{Config, NodeCore};

use crate::log;
use crate::network::{Cluster, SECOND, config};

fn in_cluster_of_three(number: usize) -> Config {
    let mut config = config(number);
    config.max_members = 3;
    config
}

#[test]
fn resumed_node_soon_knows_that_it_is_replaced() {
    // Node 2 is not a member at first.
    let mut configs = [0, 1, 2, 3].map(in_cluster_of_three);
    configs[2].seeds.clear();
    let mut cluster = Cluster::new(configs);
    let resuming = cluster.nodes.pop().unwrap();
    cluster.run(20 * SECOND);
    cluster.nodes[2] = NodeCore::new(in_cluster_of_three(2), cluster.now).unwrap();
    cluster.run(5 * SECOND);
    cluster.nodes.push(resuming);
    cluster.run(12 * SECOND);

    let is_ready = Vec::from_iter(cluster.nodes.iter().map(NodeCore::is_ready));
    assert_eq!(is_ready, [true, true, true, false]);
    let (node, status) = (&cluster.nodes[3], cluster.nodes[3].status(cluster.now));
    assert!(status.outside && node.members().is_isolated());
    assert_eq!(status.unreached.map(|it| it.reason), Some(UnreachedReason::TableFull));
}

#[test]
fn node_paused_within_its_join_reports_its_rejection() {
    for steps in 1.. {
        let mut configs = [0, 1, 2].map(in_cluster_of_three);
        configs[2].seeds.clear();
        let mut cluster = Cluster::new(configs);
        cluster.nodes.push(NodeCore::new(in_cluster_of_three(3), cluster.now).unwrap());
        cluster.nodes[3].handle_timeout(cluster.now);
        let is_at_rest = !(0..steps).all(|_| cluster.pass_on_outputs());
        let resuming = cluster.nodes.pop().unwrap();
        cluster.links.clear();
        cluster.run(20 * SECOND);
        cluster.nodes[2] = NodeCore::new(in_cluster_of_three(2), cluster.now).unwrap();
        cluster.run(5 * SECOND);
        cluster.nodes.push(resuming);
        let warnings = log::warnings(|| cluster.run(30 * SECOND));

        let node = &cluster.nodes[3];
        let is_logged = warnings.contains("the cluster rejects this agent");
        assert!(!node.is_ready(), "after {steps} steps");
        assert_eq!(node.status(cluster.now).outside, is_logged, "after {steps} steps: {warnings}");
        if is_at_rest {
            assert!(is_logged && steps > 3, "after {steps} steps");
            return;
        }
    }
}
