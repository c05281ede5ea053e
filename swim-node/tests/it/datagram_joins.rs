//! A bare core joins by datagram, and gets one datagram of members for each of its runs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_node::swim_core::{Clock, GossipAction, GossipMessage, GossipProtocol, Options};
use swim_node::swim_wire::{Packer, ProtobufCodec};
use swim_node::{Config, Event, NodeCore};

use crate::support::{Cluster, SECOND, addr, config, messages, packet};

const STEP: Duration = Duration::from_millis(20);
const MAX_DATAGRAM: usize = 1_232;
/// The host of the core.
const HOST: usize = 200;

struct StartTime(Instant);

impl Clock for StartTime {
    fn now(&self) -> Instant {
        self.0
    }
}

/// A core that sends each message in a datagram of its own, and opens no streams.
struct Bare {
    core: GossipProtocol,
    address: SocketAddr,
    /// The number of members in each `Sync` that has arrived.
    views: Vec<usize>,
    /// Whether the datagrams with a `Sync` are lost.
    loses_views: bool,
    accepts_streams: bool,
    user_events: usize,
}

impl Bare {
    fn new(cluster: &Cluster, name: &str, host: usize, boot_epoch: u32) -> Self {
        let options = Options { seed: Some(1), boot_epoch, ..Options::default() };
        let builder = GossipProtocol::builder(name.into(), addr(host)).options(options);
        let core = builder.clock(StartTime(cluster.now)).build().unwrap();
        Self {
            core,
            address: addr(host),
            views: Vec::new(),
            loses_views: false,
            accepts_streams: false,
            user_events: 0,
        }
    }

    fn join(cluster: &mut Cluster, host: usize, boot_epoch: u32) -> Self {
        let mut bare = Self::new(cluster, "bare", host, boot_epoch);
        let actions = bare.core.bootstrap(vec![addr(0)]);
        bare.carry_out(cluster, actions);
        bare
    }

    fn carry_out(&mut self, cluster: &mut Cluster, actions: Vec<GossipAction>) {
        for action in actions {
            match action {
                GossipAction::Send { to, message } => self.send(cluster, to, message),
                GossipAction::UserEvent { .. } => self.user_events += 1,
                _ => {}
            }
        }
    }

    fn send(&self, cluster: &mut Cluster, to: SocketAddr, message: GossipMessage) {
        let Some(number) = (0..cluster.nodes.len()).find(|&it| addr(it) == to) else { return };
        cluster.nodes[number].handle_datagram(cluster.now, self.address, &mut packet(&[message]));
    }

    fn run(&mut self, cluster: &mut Cluster, time: Duration) {
        let end = cluster.now + time;
        while cluster.now < end {
            cluster.run(STEP);
            self.core.set_time(cluster.now);
            let mut actions = self.core.handle_timeout(cluster.now);
            for (from, transmit, bytes) in cluster.sent.drain(..) {
                let by_stream = transmit.stream.is_some();
                if transmit.to != self.address || by_stream && !self.accepts_streams {
                    continue;
                }
                assert!(by_stream || bytes.len() <= MAX_DATAGRAM);
                let port = if by_stream { 50_000 } else { addr(from).port() };
                let from = SocketAddr::new(addr(from).ip(), port);
                let messages = messages(&bytes);
                let is_view = |it: &GossipMessage| matches!(it, GossipMessage::Sync { .. });
                if self.loses_views && messages.iter().any(is_view) {
                    continue;
                }
                for message in messages {
                    if let GossipMessage::Sync { members } = &message {
                        self.views.push(members.len());
                    }
                    actions.extend(self.core.handle_message(from, message));
                }
            }
            self.carry_out(cluster, actions);
        }
    }

    fn is_joined(&self, cluster: &Cluster) -> bool {
        let listed = cluster.nodes[0].members().get("bare").map(|it| it.address);
        listed == Some(self.address) && self.core.join_attempts().is_none()
    }
}

fn with_metadata(number: usize, len: usize) -> Config {
    let mut config = config(number);
    config.metadata.insert("note".to_owned(), "x".repeat(len));
    config
}

/// Returns a core that has joined, or tried to for half a second.
fn joined(cluster: &mut Cluster, host: usize, boot_epoch: u32) -> Bare {
    let mut bare = Bare::join(cluster, host, boot_epoch);
    bare.run(cluster, SECOND / 2);
    bare
}

#[test]
fn bare_core_joins_at_the_first_attempt() {
    for size in [1, 3] {
        let mut cluster = Cluster::new((0..size).map(config));
        let bare = joined(&mut cluster, HOST, 0);
        assert!(bare.is_joined(&cluster));
        assert_eq!((bare.views, bare.core.cluster_size()), (vec![size + 1], size + 1));
    }
}

#[test]
fn record_and_request_may_share_a_datagram() {
    let mut cluster = Cluster::new((0..2).map(config));
    let mut bare = Bare::new(&cluster, "bare", HOST, 0);
    let codec = ProtobufCodec::new("swim").unwrap();
    let packer = Packer::new(&codec, MAX_DATAGRAM).without_streams();
    let mut packets = packer.pack(&bare.core.bootstrap(vec![addr(0)]));
    assert_eq!(packets.len(), 1);
    cluster.nodes[0].handle_datagram(cluster.now, addr(HOST), &mut packets[0].bytes);
    bare.run(&mut cluster, SECOND / 2);
    assert!(bare.is_joined(&cluster));
}

#[test]
fn long_list_is_cut_to_one_datagram() {
    let mut cluster = Cluster::new((0..5).map(|it| with_metadata(it, 400)));
    let bare = joined(&mut cluster, HOST, 1);
    assert!(bare.is_joined(&cluster));
    assert_eq!(bare.views, [2]);
}

#[test]
fn further_requests_get_no_answer() {
    let mut cluster = Cluster::new((0..2).map(config));
    let mut bare = joined(&mut cluster, HOST, 1);
    for _ in 0..20 {
        let actions = bare.core.bootstrap(vec![addr(0)]);
        bare.carry_out(&mut cluster, actions);
        bare.run(&mut cluster, SECOND / 2);
    }
    assert_eq!(bare.views, [3]);
}

#[test]
fn each_run_gets_an_answer() {
    // At once or after its death, and at the same address or at another.
    for (pause, host) in [(1, HOST), (30, HOST), (1, HOST + 1), (30, HOST + 1)] {
        let mut cluster = Cluster::new((0..2).map(config));
        joined(&mut cluster, HOST, 1);
        cluster.run(pause * SECOND);
        cluster.sent.clear();
        let mut bare = Bare::join(&mut cluster, host, 2);
        bare.run(&mut cluster, 10 * SECOND);
        assert!(bare.is_joined(&cluster), "after {pause} s at {host}");
        assert_eq!(bare.views, [3], "after {pause} s at {host}");
    }
}

#[test]
fn new_name_at_old_address_gets_an_answer() {
    for pause in [1, 30] {
        let mut cluster = Cluster::new((0..2).map(config));
        joined(&mut cluster, HOST, 1);
        cluster.run(pause * SECOND);
        cluster.sent.clear();
        let mut bare = Bare::new(&cluster, "renamed", HOST, 2);
        let actions = bare.core.bootstrap(vec![addr(0)]);
        bare.carry_out(&mut cluster, actions);
        bare.run(&mut cluster, 10 * SECOND);
        assert_eq!(bare.views.len(), 1, "after {pause} s");
    }
}

#[test]
fn duplicated_and_reversed_join_gets_one_answer() {
    for (copies, is_reversed) in [(2, false), (1, true), (2, true)] {
        let mut cluster = Cluster::new((0..2).map(config));
        let mut bare = Bare::new(&cluster, "bare", HOST, 1);
        for _ in 0..copies {
            let mut actions = bare.core.bootstrap(vec![addr(0)]);
            if is_reversed {
                actions.reverse();
            }
            bare.carry_out(&mut cluster, actions);
        }
        bare.run(&mut cluster, 5 * SECOND);
        assert_eq!(bare.views, [3], "{copies} copies, reversed: {is_reversed}");
    }
}

#[test]
fn each_seed_answers_at_most_once() {
    let mut cluster = Cluster::new((0..3).map(config));
    let mut bare = Bare::new(&cluster, "bare", HOST, 1);
    let actions = bare.core.bootstrap((0..3).map(addr).collect());
    bare.carry_out(&mut cluster, actions);
    bare.run(&mut cluster, 30 * SECOND);
    assert!(bare.is_joined(&cluster) && bare.views.len() <= 3);
}

/// Checks that a core becomes a full member within a minute.
fn assert_catches_up(mut bare: Bare, cluster: &mut Cluster) {
    bare.run(cluster, 60 * SECOND);
    assert_eq!(bare.core.cluster_size(), cluster.nodes.len() + 1);
    cluster.events.clear();
    cluster.nodes[1].send_event(cluster.now, "of a node".into(), Vec::new()).unwrap();
    bare.run(cluster, 5 * SECOND);
    let actions = bare.core.send_event("of the core", Vec::new()).unwrap();
    bare.carry_out(cluster, actions);
    bare.run(cluster, 5 * SECOND);
    let at_nodes = cluster.events.iter().filter(|(_, it)| matches!(it, Event::User(_)));
    assert_eq!((bare.user_events, at_nodes.count()), (2, 2 * cluster.nodes.len()));
    assert!(bare.is_joined(cluster));
}

#[test]
fn core_catches_up_after_restart_without_epoch() {
    // At one incarnation, the greater address stays.
    for (pause, host) in [HOST, HOST + 1, HOST - 1].into_iter().flat_map(|it| [(30, it), (1, it)]) {
        let mut cluster = Cluster::new((0..3).map(config));
        joined(&mut cluster, HOST, 0).run(&mut cluster, 10 * SECOND);
        cluster.run(pause * SECOND);
        cluster.sent.clear();
        assert_catches_up(Bare::join(&mut cluster, host, 0), &mut cluster);
    }
}

#[test]
fn restarted_core_overrides_a_higher_incarnation() {
    for host in [HOST, HOST + 1] {
        let mut cluster = Cluster::new((0..3).map(config));
        let mut bare = joined(&mut cluster, HOST, 0);
        let actions = bare.core.update_metadata("key".into(), "value".into());
        bare.carry_out(&mut cluster, actions);
        bare.run(&mut cluster, 10 * SECOND);
        assert_catches_up(Bare::join(&mut cluster, host, 0), &mut cluster);
    }
}

#[test]
fn restart_in_place_needs_no_answer() {
    let mut cluster = Cluster::new((0..3).map(config));
    joined(&mut cluster, HOST, 0).run(&mut cluster, 10 * SECOND);
    let mut bare = Bare::join(&mut cluster, HOST, 0);
    bare.run(&mut cluster, 11 * SECOND);
    assert!(bare.is_joined(&cluster) && bare.views.is_empty());
    assert_eq!(bare.core.cluster_size(), 4);
}

#[test]
fn core_with_name_of_member_stays_outside() {
    for name in ["n0", "n1"] {
        let mut cluster = Cluster::new((0..3).map(config));
        let mut bare = Bare::new(&cluster, name, HOST, 0);
        let actions = bare.core.bootstrap(vec![addr(0)]);
        bare.carry_out(&mut cluster, actions);
        bare.run(&mut cluster, 60 * SECOND);
        assert!(bare.core.cluster_size() == 1 && bare.core.join_attempts().is_some(), "{name}");
        assert_ne!(cluster.nodes[2].members().get(name).unwrap().address, addr(HOST));
    }
}

#[test]
fn anti_entropy_brings_the_other_members() {
    for loses_views in [false, true] {
        let mut cluster = Cluster::new((0..8).map(|it| with_metadata(it, 400)));
        let bare = Bare { loses_views, accepts_streams: true, ..Bare::join(&mut cluster, HOST, 1) };
        assert_catches_up(bare, &mut cluster);
    }
}

/// An agent whose TCP port is blocked gets the same packets.
#[test]
fn burst_of_joins_reaches_core_without_streams() {
    let mut cluster = Cluster::new((0..3).map(config));
    let mut bare = joined(&mut cluster, HOST, 1);
    bare.run(&mut cluster, 10 * SECOND);
    for number in 3..53 {
        cluster.nodes.push(NodeCore::new(with_metadata(number, 100), cluster.now).unwrap());
    }
    bare.run(&mut cluster, 5 * SECOND);
    assert_eq!(bare.core.cluster_size(), cluster.nodes.len() + 1);
}

#[test]
fn forged_join_gets_only_pings() {
    let mut cluster = Cluster::new((0..2).map(config));
    // The core never runs, so nobody answers at its address.
    Bare::join(&mut cluster, HOST, 1);
    cluster.run(10 * SECOND);
    let received = cluster.sent.iter().filter(|(_, transmit, _)| transmit.to == addr(HOST));
    let received: Vec<_> = received.flat_map(|(.., bytes)| messages(bytes)).collect();
    // One for the datagram with the record, and one for that with the request.
    let has_two_pings =
        matches!(received[..], [GossipMessage::Ping { .. }, GossipMessage::Ping { .. }]);
    assert!(has_two_pings, "{received:?}");
    assert!(cluster.nodes[0].members().get("bare").is_none());
}

#[test]
fn forged_join_merges_no_clusters() {
    // The node `n2` has a cluster of its own, in which it may still wait for a seed.
    for seeds in [Vec::new(), vec![addr(99).to_string()]] {
        let mut configs = [0, 1, 2, 3].map(config);
        configs[2].seeds = seeds;
        configs[3].seeds = vec![addr(2).to_string()];
        let mut cluster = Cluster::new(configs);
        let mut forger = Bare::new(&cluster, "n2", 2, 100);
        let actions = forger.core.bootstrap(vec![addr(0)]);
        forger.carry_out(&mut cluster, actions);
        cluster.run(60 * SECOND);
        assert!(cluster.nodes.iter().all(|node| node.members().live_count() == 2));
    }
}

#[test]
fn forged_join_adds_no_running_core() {
    let mut cluster = Cluster::new((0..2).map(config));
    let mut victim = Bare::new(&cluster, "bare", HOST, 1);
    // Its own request to that address was lost, long ago.
    victim.core.bootstrap(vec![addr(0)]);
    victim.core.bootstrap(Vec::new());
    victim.run(&mut cluster, 20 * SECOND);
    Bare::join(&mut cluster, HOST, 1);
    victim.run(&mut cluster, 10 * SECOND);
    assert!(victim.views.is_empty() && cluster.nodes[0].members().get("bare").is_none());
}

/// A peer may send the same two messages, and know no kinds of pings.
#[test]
fn peer_that_acks_each_ping_can_join() {
    let mut cluster = Cluster::new((0..2).map(config));
    let bare = Bare::join(&mut cluster, HOST, 1);
    cluster.run(STEP);
    let sent = std::mem::take(&mut cluster.sent);
    let received = sent.iter().filter(|(_, transmit, _)| transmit.to == addr(HOST));
    for message in received.flat_map(|(.., bytes)| messages(bytes)) {
        let GossipMessage::Ping { seq, .. } = message else { panic!("{message:?}") };
        bare.send(&mut cluster, addr(0), GossipMessage::Ack { seq, from: "bare".into() });
    }
    cluster.run(STEP);
    assert!(cluster.nodes[0].members().get("bare").is_some());
}

#[test]
fn rejected_core_gets_no_members() {
    let mut config = config(0);
    config.admit = Some(Box::new(|_| Err("not wanted".to_owned())));
    let mut cluster = Cluster::new([config]);
    let mut bare = Bare::join(&mut cluster, HOST, 1);
    bare.run(&mut cluster, 60 * SECOND);
    assert!(bare.core.cluster_size() == 1 && bare.core.join_attempts().is_some());
    assert!(bare.views.is_empty() && cluster.nodes[0].members().get("bare").is_none());
}

#[test]
fn rejected_restart_does_not_end_its_join() {
    let mut cluster = Cluster::new((0..3).map(config).map(|mut config| {
        config.admit = Some(Box::new(|it| match it.metadata.contains_key("banned") {
            true => Err("not wanted".to_owned()),
            false => Ok(()),
        }));
        config
    }));
    joined(&mut cluster, HOST, 1).run(&mut cluster, 10 * SECOND);
    cluster.run(40 * SECOND);
    cluster.sent.clear();
    let mut bare = Bare::new(&cluster, "bare", HOST, 2);
    let mut actions = bare.core.update_metadata("banned".into(), "yes".into());
    actions.extend(bare.core.bootstrap(vec![addr(0)]));
    bare.carry_out(&mut cluster, actions);
    bare.run(&mut cluster, 90 * SECOND);
    assert!(cluster.nodes[0].members().live_count() == 3 && bare.core.join_attempts().is_some());
}

#[test]
fn admitted_core_joins_despite_a_callback() {
    let mut config = config(0);
    config.admit = Some(Box::new(|_| Ok(())));
    let mut cluster = Cluster::new([config]);
    assert!(joined(&mut cluster, HOST, 1).is_joined(&cluster));
}

#[test]
fn events_pass_in_both_directions() {
    let mut cluster = Cluster::new((0..2).map(config));
    cluster.nodes[1].send_event(cluster.now, "before the join".into(), Vec::new()).unwrap();
    cluster.run(10 * SECOND);
    let mut bare = joined(&mut cluster, HOST, 1);
    cluster.events.clear();
    cluster.nodes[1].send_event(cluster.now, "of a node".into(), Vec::new()).unwrap();
    let actions = bare.core.send_event("of the core", Vec::new()).unwrap();
    bare.carry_out(&mut cluster, actions);
    bare.run(&mut cluster, 5 * SECOND);
    let at_nodes = cluster.events.iter().filter(|(_, it)| matches!(it, Event::User(_)));
    assert_eq!((bare.user_events, at_nodes.count()), (2, 4));
}
