//! Several newcomers have the name of a live member.

use swim_node::swim_core::EventKind;
use swim_node::{Event, NodeCore};

use crate::support::{Cluster, SECOND, config};

const SIZE: usize = 4;

#[test]
fn leave_of_any_clone_evicts_nobody() {
    for leaving in SIZE..SIZE + 3 {
        let mut cluster = Cluster::new((0..SIZE).map(config));
        for host in SIZE..SIZE + 3 {
            let mut clone = config(host);
            clone.name = "n2".to_owned();
            clone.started += 100 * SECOND;
            cluster.nodes.push(NodeCore::new(clone, cluster.now).unwrap());
        }
        cluster.run(10 * SECOND);
        cluster.events.clear();
        cluster.nodes[leaving].leave(cluster.now);
        cluster.run(10 * SECOND);
        for (host, event) in cluster.events.iter().filter(|(host, _)| *host < SIZE) {
            let is_change = matches!(event, Event::Member(it) if it.kind != EventKind::Conflict);
            assert!(!is_change, "n{host} after the leave of host {leaving}: {event:?}");
        }
    }
}
