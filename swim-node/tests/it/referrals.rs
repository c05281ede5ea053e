//! A busy seed refers joining nodes to members that have just received its list.

use swim_node::swim_core::{GossipMessage, MemberState, MemberUpdate};
use swim_node::{BytesMut, Config, Event, Lookup, NodeCore};

use crate::support::{Cluster, SECOND, addr, config, messages, packet};

/// The last of the nodes that keep the seed busy, and the one that joins after them.
const RECEIVER: usize = 20;
const JOINING: usize = RECEIVER + 1;
/// Members that only make the list long.
const SILENT: usize = 130;

fn busy_seed() -> Cluster {
    let mut cluster = Cluster::unconnected([config(0)]);
    let (seed, now) = (&mut cluster.nodes[0], cluster.now);
    for number in 100..100 + SILENT {
        let updates = vec![MemberUpdate {
            id: format!("silent{number}").as_str().into(),
            state: MemberState::Alive,
            incarnation: 1,
            address: Some(addr(number)),
            metadata: Some([].into()),
        }];
        seed.handle_request(now, addr(number), &mut packet(&[GossipMessage::Gossip { updates }]));
    }
    (1..=RECEIVER).for_each(|number| start(&mut cluster, config(number)));
    cluster.run(SECOND / 10);
    cluster
}

fn start(cluster: &mut Cluster, config: Config) {
    cluster.nodes.push(NodeCore::new(config, cluster.now).unwrap());
}

fn without_seeds(number: usize) -> Config {
    let mut config = config(number);
    config.seeds.clear();
    config
}

/// Checks that the last node joins at once, and which nodes it asks for the list.
fn assert_joins_through(cluster: &mut Cluster, expected: &[usize]) {
    cluster.run(SECOND / 20);
    let is_request = |it: &GossipMessage| matches!(it, GossipMessage::SyncRequest { .. });
    let sent = cluster.sent.iter().filter(|(from, ..)| *from == JOINING);
    let requests = sent.filter(|(.., bytes)| messages(bytes).iter().any(is_request));
    let asked: Vec<_> = requests.map(|(_, transmit, _)| transmit.to).collect();
    assert_eq!(asked, expected.iter().copied().map(addr).collect::<Vec<_>>());
    for node in [0, JOINING].map(|number| &cluster.nodes[number]) {
        assert!(node.is_ready());
        assert_eq!(node.members().live_count(), SILENT + JOINING + 1);
    }
}

#[test]
fn referred_node_gets_the_whole_list() {
    let mut cluster = busy_seed();
    start(&mut cluster, config(JOINING));
    assert_joins_through(&mut cluster, &[0, RECEIVER]);
}

#[test]
fn referred_call_succeeds() {
    let mut cluster = busy_seed();
    start(&mut cluster, without_seeds(JOINING));
    cluster.nodes[JOINING].join(cluster.now, vec![Lookup::new("seed:1", Ok(vec![addr(0)]))]);
    assert_joins_through(&mut cluster, &[0, RECEIVER]);
    assert!(cluster.events.iter().any(|it| matches!(it, (JOINING, Event::JoinEnded(_, Ok(_))))));
}

#[test]
fn seed_answers_if_member_lacks_the_list() {
    let mut cluster = busy_seed();
    cluster.nodes[RECEIVER] = NodeCore::new(without_seeds(RECEIVER), cluster.now).unwrap();
    start(&mut cluster, config(JOINING));
    assert_joins_through(&mut cluster, &[0, RECEIVER, 0]);
}

#[test]
fn seed_answers_if_member_rejects_the_node() {
    let mut cluster = busy_seed();
    let mut small = config(RECEIVER);
    (small.max_members, small.seeds) = (SILENT, vec![addr(1).to_string()]);
    cluster.nodes[RECEIVER] = NodeCore::new(small, cluster.now).unwrap();
    cluster.run(SECOND / 1_000);
    start(&mut cluster, config(JOINING));
    assert_joins_through(&mut cluster, &[0, RECEIVER, 0]);
}

#[test]
fn seed_answers_if_node_rejects_the_member() {
    let mut cluster = busy_seed();
    let mut selective = without_seeds(JOINING);
    // Only once, so that the node ends with all members.
    let mut is_first = true;
    selective.admit = Some(Box::new(move |it| {
        let is_rejected = it.name == format!("n{RECEIVER}") && std::mem::take(&mut is_first);
        if is_rejected { Err("not yet".to_owned()) } else { Ok(()) }
    }));
    start(&mut cluster, selective);
    cluster.nodes[JOINING].join(cluster.now, vec![Lookup::new("seed:1", Ok(vec![addr(0)]))]);
    assert_joins_through(&mut cluster, &[0, RECEIVER, 0]);
    assert!(cluster.events.iter().any(|it| matches!(it, (JOINING, Event::JoinEnded(_, Ok(_))))));
}

#[test]
fn seed_answers_if_member_lists_only_a_part() {
    let mut cluster = busy_seed();
    let mut selective = config(RECEIVER);
    selective.seeds = vec![addr(1).to_string()];
    selective.allow = vec!["10.0.0.0/26".parse().unwrap()];
    cluster.nodes[RECEIVER] = NodeCore::new(selective, cluster.now).unwrap();
    cluster.run(SECOND / 1_000);
    start(&mut cluster, config(JOINING));
    assert_joins_through(&mut cluster, &[0, RECEIVER, 0]);
}

#[test]
fn seed_answers_if_member_is_out_of_reach() {
    let mut cluster = busy_seed();
    let mut slow = config(JOINING);
    slow.options.gossip.base.probe_interval = 60_000;
    slow.allow = [0, JOINING].map(|it| format!("{}/32", addr(it).ip()).parse().unwrap()).into();
    start(&mut cluster, slow);
    cluster.run(SECOND / 100);
    assert!(!cluster.nodes[JOINING].is_ready());
    cluster.run(SECOND * 3 / 2);
    assert!(cluster.nodes[JOINING].is_ready());
}

#[test]
fn older_agent_is_not_referred() {
    let mut cluster = busy_seed();
    let mut node = NodeCore::new(without_seeds(JOINING), cluster.now).unwrap();
    node.join(cluster.now, vec![Lookup::new("seed:1", Ok(vec![addr(0)]))]);
    let mut request = BytesMut::new();
    node.poll_transmit(&mut request).unwrap();
    let mut request = messages(&request);
    request.retain(|it| !matches!(it, GossipMessage::Ack { .. }));
    let answer = cluster.nodes[0].handle_request(cluster.now, addr(JOINING), &mut packet(&request));
    let answer = messages(&answer.unwrap().packet);
    assert!(answer.iter().any(|it| matches!(it, GossipMessage::Sync { .. })));
}
