//! The admission of links, and the checks of each packet on them.

use std::net::SocketAddr;

use swim_node::swim_core::{Kind, Seq};
use swim_node::{BytesMut, Config, Event, LinkAction, LinkId, NodeCore};

use crate::support::{Cluster, SECOND, addr, config, packet, stream_source};

fn with_links(number: usize) -> Config {
    let mut config = config(number);
    (config.requests, config.links) = (true, true);
    config
}

/// Lets `n1` send a large request to `n0`. Returns the packets of its link.
fn request(cluster: &mut Cluster) -> Vec<BytesMut> {
    let (node, mut packet) = (&mut cluster.nodes[1], BytesMut::new());
    node.request(cluster.now, "n0", ("get", &[7; 4_000]), 10 * SECOND).unwrap();
    std::iter::from_fn(|| node.poll_link(&mut packet).map(|_| packet.split())).collect()
}

fn open(cluster: &mut Cluster, from: SocketAddr, packet: &BytesMut) -> Option<LinkId> {
    cluster.nodes[0].handle_request(cluster.now, from, &mut packet.clone())?.link
}

fn pass(cluster: &mut Cluster, id: LinkId, packet: &BytesMut) -> bool {
    cluster.nodes[0].handle_link_packet(cluster.now, id, &mut packet.clone())
}

fn count_requests(cluster: &mut Cluster) -> usize {
    cluster.run(SECOND / 100);
    cluster.events.iter().filter(|(_, event)| matches!(event, Event::Request(_))).count()
}

#[test]
fn member_without_links_gets_a_stream() {
    let mut old = with_links(0);
    old.links = false;
    let mut cluster = Cluster::new([old, with_links(1)]);
    assert!(request(&mut cluster).is_empty());
    assert_eq!(count_requests(&mut cluster), 1);
}

#[test]
fn lost_first_confirmation_resends_no_payload() {
    let mut cluster = Cluster::new((0..2).map(|number| {
        let mut config = with_links(number);
        config.links = false;
        config
    }));
    request(&mut cluster);
    cluster.run(SECOND - SECOND / 100);
    cluster.now += SECOND / 100;
    cluster.nodes[1].handle_timeout(cluster.now);
    while cluster.nodes[1].poll_transmit(&mut BytesMut::new()).is_some() {}
    cluster.run(8 * SECOND);
    assert_eq!(cluster.sent.iter().filter(|(.., packet)| packet.len() > 4_000).count(), 1);
}

#[test]
fn repeated_link_runs_no_request_twice() {
    let mut cluster = Cluster::new((0..2).map(with_links));
    let packets = request(&mut cluster);
    for _ in 0..2 {
        let id = open(&mut cluster, stream_source(1), &packets[0]).unwrap();
        assert!(packets[1..].iter().all(|packet| pass(&mut cluster, id, packet)));
    }
    assert_eq!(count_requests(&mut cluster), 1);
}

#[test]
fn member_proves_its_link_through_a_proxy() {
    let mut cluster = Cluster::new((0..2).map(with_links));
    let packets = request(&mut cluster);
    assert_eq!(open(&mut cluster, stream_source(9), &packets[0]), None);
    cluster.run(SECOND / 100);
    let id = open(&mut cluster, stream_source(9), &packets[0]).unwrap();
    assert!(packets[1..].iter().all(|packet| pass(&mut cluster, id, packet)));
    assert_eq!(count_requests(&mut cluster), 1);
}

#[test]
fn unknown_peer_gets_no_link() {
    let mut impostor = with_links(1);
    impostor.secret = Some([9; 16]);
    let forged = request(&mut Cluster::new([with_links(0), impostor]));
    let mut cluster = Cluster::new((0..2).map(with_links));
    let real = request(&mut cluster);
    for _ in 0..3 {
        assert_eq!(open(&mut cluster, stream_source(9), &forged[0]), None);
        cluster.run(SECOND / 2);
    }
    let without_cookie = [8, 9].map(|it| Kind::Ack(Seq::Cookie(it), "n1").write().to_message());
    cluster.nodes[0].handle_datagram(cluster.now, addr(1), &mut packet(&without_cookie));
    assert!(open(&mut cluster, stream_source(9), &real[0]).is_some(), "the member keeps its way");
}

#[test]
fn ticket_opens_no_forbidden_network() {
    let mut restricted = with_links(0);
    restricted.allow = vec!["10.0.0.0/24".parse().unwrap()];
    let mut cluster = Cluster::new([restricted, with_links(1)]);
    let packets = request(&mut cluster);
    open(&mut cluster, stream_source(9), &packets[0]);
    cluster.run(SECOND / 100);
    assert_eq!(open(&mut cluster, ([10, 9, 9, 9], 50_000).into(), &packets[0]), None);
}

#[test]
fn restarted_process_rejects_links_to_its_predecessor() {
    let mut cluster = Cluster::new((0..2).map(with_links));
    let packets = request(&mut cluster);
    let mut restarted = with_links(0);
    restarted.started += 3 * SECOND;
    restarted.seeds.push(addr(1).to_string());
    cluster.nodes[0] = NodeCore::new(restarted, cluster.now).unwrap();
    cluster.run(SECOND);
    assert_eq!(cluster.nodes[0].members().live_count(), 2);
    assert_eq!(open(&mut cluster, stream_source(1), &packets[0]), None);
}

#[test]
fn leave_closes_links_in_both_directions() {
    let mut cluster = Cluster::new((0..2).map(with_links));
    let packets = request(&mut cluster);
    let inbound = open(&mut cluster, stream_source(1), &packets[0]).unwrap();
    let (node, packet) = (&mut cluster.nodes[0], &mut BytesMut::new());
    node.request(cluster.now, "n1", ("get", &[7; 4_000]), 10 * SECOND).unwrap();
    let Some(LinkAction::Open(outbound, _)) = node.poll_link(packet) else { panic!("no link") };
    cluster.nodes[1].leave_at_once(cluster.now);
    cluster.run(SECOND);
    cluster.closed_links.retain(|(number, _)| *number == 0);
    assert_eq!(cluster.closed_links, [(0, outbound), (0, inbound)]);
    assert!(!pass(&mut cluster, inbound, &packets[1]));
}

#[cfg(feature = "seal")]
#[test]
fn replay_or_removed_key_closes_the_link() {
    use std::sync::Arc;

    use swim_node::swim_wire::seal::{Algorithm, Key, Keyring, Mode, Seal};

    let new_ring = || Keyring::new(Key::generate(Algorithm::default()).unwrap());
    for is_replay in [true, false] {
        let ring = new_ring();
        let seals =
            [0, 1].map(|_| Arc::new(Seal::new("swim", ring.clone(), Mode::Require).unwrap()));
        let mut cluster = Cluster::new((0..2).map(|number| {
            let mut config = with_links(number);
            config.seal = Some(Arc::clone(&seals[number]));
            config
        }));
        let packets = request(&mut cluster);
        assert!(packets.iter().all(|it| !it.windows(8).any(|bytes| bytes == [7; 8])));
        let id = open(&mut cluster, stream_source(1), &packets[0]).unwrap();
        assert!(pass(&mut cluster, id, &packets[1]));
        assert_eq!(open(&mut cluster, stream_source(1), &packets[0]), None);
        if is_replay {
            assert!(!pass(&mut cluster, id, &packets[1]));
        } else {
            seals[0].set_keyring(new_ring()).unwrap();
        }
        assert!(!pass(&mut cluster, id, &packets[2]));
    }
}
