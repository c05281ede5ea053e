//! Tests of the checks that received packets pass.

use swim_node::swim_core::{GossipMessage, MemberState, MemberUpdate};

use crate::support::{Cluster, SECOND, addr, config, messages, packet};

#[test]
fn new_address_counts_after_its_challenge() {
    let mut cluster = Cluster::new((0..2).map(config));
    let (id, state, address) = ("x".into(), MemberState::Alive, Some(addr(9)));
    let update = MemberUpdate { id, state, incarnation: 100 << 32, address, metadata: None };
    let mut gossip = packet(&[GossipMessage::Gossip { updates: vec![update] }]);
    cluster.nodes[0].handle_datagram(cluster.now, addr(1), &mut gossip);
    cluster.run(SECOND / 10);
    let (.., ping) = cluster.sent.iter().find(|(_, it, _)| it.to == addr(9)).unwrap();
    let [GossipMessage::Ping { seq: cookie, .. }] = messages(ping)[..] else { panic!("no ping") };
    for (seq, is_listed) in [(cookie ^ 1, false), (cookie, true)] {
        let mut ack = packet(&[GossipMessage::Ack { seq, from: "x".into() }]);
        cluster.nodes[0].handle_datagram(cluster.now, addr(9), &mut ack);
        assert_eq!(cluster.nodes[0].members().get("x").is_some(), is_listed);
    }
}

#[test]
fn view_is_sent_only_by_stream() {
    let mut cluster = Cluster::new((0..2).map(config));
    let request = || packet(&[GossipMessage::SyncRequest { from: "n1".into() }]);
    let (node, now) = (&mut cluster.nodes[0], cluster.now);
    node.handle_datagram(now, addr(1), &mut request());
    assert_eq!(node.poll_transmit(&mut request()), None);
    assert!(node.handle_request(now, addr(1), &mut request()).is_some());
}
