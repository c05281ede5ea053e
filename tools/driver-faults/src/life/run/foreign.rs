//! Starts the cluster that rejects the agents of a plan.

use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};

use super::host;
use crate::life::plan::ForeignCluster;

pub(super) async fn start(cluster: &ForeignCluster, network: &Network) -> Vec<Node> {
    let (mut nodes, (_, seed)) = (Vec::new(), cluster.members[0]);
    for &(member, address) in &cluster.members {
        let mut builder = Node::builder()
            .name(format!("n{member}"))
            .transport(network.bind(address).unwrap())
            .options(Options { seed: Some(member as u64), ..Options::lan() })
            .system_clock(host::wall_clock)
            .join([seed.to_string()]);
        if cluster.is_full {
            builder = builder.max_members(cluster.members.len());
        }
        nodes.push(builder.spawn().await.unwrap());
    }
    nodes
}
