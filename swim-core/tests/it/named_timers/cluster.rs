//! Whole clusters with the settings of `GossipProtocol::new`, driven by `tick` and `handle_timer`.

use std::collections::BTreeSet;
use std::ops::Range;

use swim_core::MemberState::{Alive, Dead, Left, Suspect};
use swim_core::{GossipAction, GossipConfig, GossipMessage, GossipProtocol, MemberState, Options};

use crate::support::lone::alive;
use crate::support::{Cluster, TICK, addr, id, prototype, sized};

fn seeds() -> Range<u64> {
    0..sized(3, 20)
}

/// Returns `n` members that know each other and have nothing left to gossip.
fn settled(seed: u64, n: usize, options: Options) -> Cluster {
    let mut cluster = Cluster::converged(seed, n, options);
    cluster.run(5.0);
    cluster.changes.clear();
    cluster
}

/// Returns the states that the node `at` has reported for the member `of`, in order.
fn reported(cluster: &Cluster, at: usize, of: usize) -> Vec<MemberState> {
    let changes = cluster.changes.iter().filter(|change| change.1 == at && change.2 == id(of));
    changes.map(|change| change.3).collect()
}

/// Returns the second at which any node has first reported this state of any member.
fn first_report(cluster: &Cluster, state: MemberState) -> Option<f64> {
    cluster.changes.iter().find(|change| change.3 == state).map(|change| change.0 as f64 / 1e6)
}

fn incarnation(cluster: &Cluster, at: usize, of: usize) -> u64 {
    cluster.node(at).member(&id(of)).unwrap().incarnation
}

fn update(cluster: &mut Cluster, node: usize, value: &str) {
    cluster.act(node, |protocol| protocol.update_metadata("key".into(), value.into()));
}

fn all_have(cluster: &Cluster, of: usize, value: &str) -> bool {
    let of = id(of);
    cluster.running().into_iter().all(|at| {
        cluster.node(at).get_metadata(&of).unwrap().get("key").is_some_and(|it| it == value)
    })
}

/// Returns the mean number of protocol periods until an update has reached all of `n` members.
fn periods_to_spread(n: usize, options: Options) -> f64 {
    const UPDATES: usize = 8;
    let mut cluster = settled(1, n, options);
    let mut periods = 0.0;
    for number in 0..UPDATES {
        let (node, value) = (number % n, number.to_string());
        update(&mut cluster, node, &value);
        periods += cluster.run_until(60, |cluster| all_have(cluster, node, &value));
        cluster.run(2.0);
    }
    periods / UPDATES as f64
}

/// Returns a recorded cluster in which all 30 members have changed at once, and one has crashed.
fn busy(config: &GossipConfig) -> Cluster {
    let mut options = prototype();
    options.gossip.base = config.clone();
    let mut cluster = settled(1, 30, options);
    cluster.record();
    (0..30).for_each(|node| update(&mut cluster, node, "new"));
    cluster.crash(29);
    cluster.run(10.0);
    cluster
}

fn default_and_small_limits() -> [GossipConfig; 2] {
    let small = GossipConfig { fanout: 2, max_piggyback: 4, ..GossipConfig::default() };
    [GossipConfig::default(), small]
}

#[test]
fn options_of_these_clusters_act_like_new() {
    // Sequence numbers and delays depend on the seed, so they are left out.
    let describe = |action: &GossipAction| match action {
        GossipAction::ScheduleTimer { name, .. } => name.clone(),
        other => format!("{other:?}").replace(|it: char| it.is_ascii_digit(), ""),
    };
    let run = |mut protocol: GossipProtocol| {
        let mut actions = protocol.bootstrap(vec![addr(1)]);
        let ping = GossipMessage::Ping { seq: 1, from: id(1) };
        for message in [GossipMessage::Gossip { updates: vec![alive(1)] }, ping] {
            actions.extend(protocol.handle_message(addr(1), message));
        }
        actions.extend(protocol.tick());
        for timer in ["probe_timeout", "suspicion_timeout"] {
            actions.extend(protocol.handle_timer(&format!("{timer}_{}", id(1))));
        }
        assert_eq!(protocol.member(&id(1)).unwrap().state, Dead);
        (protocol.local_member().incarnation, Vec::from_iter(actions.iter().map(describe)))
    };
    let built = GossipProtocol::builder(id(0), addr(0)).options(prototype()).build().unwrap();
    assert_eq!(run(built), run(GossipProtocol::new(id(0), addr(0), GossipConfig::default())));
}

#[test]
fn seed_replays_a_cluster() {
    let run = |seed| {
        let mut cluster = settled(seed, 8, prototype());
        cluster.loss = 0.1;
        cluster.crash(3);
        cluster.run(20.0);
        (cluster.datagrams, cluster.changes)
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[test]
fn joining_member_becomes_alive_everywhere() {
    for (seed, n) in seeds().zip([2, 9, 30].into_iter().cycle()) {
        let mut cluster = settled(seed, n, prototype());
        cluster.start(n);
        cluster.join(n, 1);
        cluster.run(5.0);
        for other in 0..n {
            assert_eq!(reported(&cluster, other, n), [Alive], "seed {seed}");
            assert_eq!(reported(&cluster, n, other), [Alive], "seed {seed}");
        }
    }
}

#[test]
fn crashed_member_is_suspect_and_then_dead() {
    for (seed, n) in seeds().zip([3, 10, 30].into_iter().cycle()) {
        let mut cluster = settled(seed, n, prototype());
        let shortest = cluster.node(0).suspicion_timeout() / prototype().suspicion_ratio;
        cluster.crash(1);
        cluster.run(15.0);
        for at in cluster.running() {
            assert_eq!(reported(&cluster, at, 1), [Suspect, Dead], "seed {seed}, node {at}");
        }
        assert!(cluster.changes.iter().all(|change| change.2 == id(1)), "seed {seed}");
        let [suspected, died] = [Suspect, Dead].map(|it| first_report(&cluster, it).unwrap());
        assert!(died - suspected > 0.99 * shortest.as_secs_f64(), "seed {seed}");
    }
}

#[test]
fn relays_bridge_a_broken_link() {
    for seed in seeds() {
        let mut cluster = settled(seed, 6, prototype());
        cluster.cut(0, 1);
        cluster.cut(1, 0);
        cluster.run(30.0);
        assert_eq!(cluster.changes, [], "seed {seed}");
    }
}

#[test]
fn restarted_member_overrides_its_death() {
    for seed in seeds() {
        let mut cluster = settled(seed, 10, prototype());
        cluster.crash(1);
        cluster.run_until(15, |cluster| cluster.all_hold(1, Dead));
        assert!(cluster.all_hold(1, Dead), "seed {seed}");
        let died_at = incarnation(&cluster, 0, 1);
        cluster.start(1);
        cluster.join(1, 0);
        cluster.run(5.0);
        assert!(cluster.agree(10), "seed {seed}");
        assert!(incarnation(&cluster, 0, 1) > died_at, "seed {seed}");
    }
}

#[test]
fn paused_member_refutes_with_a_higher_incarnation() {
    for seed in seeds() {
        let mut cluster = settled(seed, 10, prototype());
        let before = incarnation(&cluster, 1, 1);
        // The pause ends just after the first suspicion.
        while first_report(&cluster, Suspect).is_none() && cluster.clock.micros() < 60_000_000 {
            cluster.freeze(1, 0.2);
            cluster.run(0.1);
        }
        cluster.run(10.0);
        assert!(first_report(&cluster, Suspect).is_some(), "seed {seed}");
        assert_eq!(first_report(&cluster, Dead), None, "seed {seed}");
        assert!(cluster.agree(10), "seed {seed}");
        assert!((0..10).all(|at| incarnation(&cluster, at, 1) > before), "seed {seed}");
    }
}

#[test]
fn leaving_member_becomes_left_without_a_suspicion() {
    for seed in seeds() {
        let mut cluster = settled(seed, 10, prototype());
        cluster.act(1, GossipProtocol::leave);
        cluster.run_until(2, |cluster| cluster.node(1).has_left());
        assert!(cluster.node(1).has_left(), "seed {seed}");
        cluster.crash(1);
        cluster.run(10.0);
        for at in cluster.running() {
            assert_eq!(reported(&cluster, at, 1), [Left], "seed {seed}, node {at}");
        }
    }
}

#[test]
fn ten_percent_loss_kills_only_the_crashed_member() {
    for seed in seeds() {
        let mut cluster = settled(seed, 16, prototype());
        cluster.loss = 0.1;
        cluster.run(60.0);
        cluster.crash(1);
        update(&mut cluster, 2, "new");
        cluster.run(20.0);
        assert!(cluster.all_hold(1, Dead) && all_have(&cluster, 2, "new"), "seed {seed}");
        let false_death = cluster.changes.iter().find(|it| it.3 == Dead && it.2 != id(1));
        assert_eq!(false_death, None, "seed {seed}");
    }
}

#[test]
fn partition_splits_the_cluster_until_it_heals() {
    for seed in seeds() {
        let mut cluster = settled(seed, 10, prototype());
        cluster.split(&[&[0, 1, 2, 3, 4, 5], &[6, 7, 8, 9]]);
        cluster.run(40.0);
        for (at, of) in (0..10).flat_map(|at| (0..10).map(move |of| (at, of))) {
            let is_same_side = (at < 6) == (of < 6);
            let is_live = matches!(cluster.state(at, of), Some(Alive | Suspect));
            assert_eq!(is_live, is_same_side, "seed {seed}: {of} at {at}");
        }
        cluster.heal();
        cluster.run_until(60, |cluster| cluster.agree(10));
        assert!(cluster.agree(10), "seed {seed}");
    }
}

#[test]
fn periods_to_spread_grow_like_log_n() {
    let mut only_piggyback = prototype();
    only_piggyback.mechanisms.gossip_rounds = false;
    // A period has five gossip rounds, so an update spreads much faster with them.
    for (options, periods_per_doubling) in [(prototype(), 0.1), (only_piggyback, 1.0)] {
        let among_four = periods_to_spread(4, options.clone());
        for doublings in (4..=sized(6, 8)).step_by(2) {
            let n = 1 << doublings;
            let periods = periods_to_spread(n, options.clone());
            let expected = among_four..periods_per_doubling * f64::from(doublings);
            assert!(expected.contains(&periods), "{n} members: {periods}, not {expected:?}");
        }
    }
}

#[test]
fn tick_sends_at_most_fanout_messages() {
    for config in default_and_small_limits() {
        let cluster = busy(&config);
        let ticks = cluster.fired.iter().filter(|fired| fired.name == TICK);
        assert_eq!(ticks.map(|tick| tick.sent_to.len()).max(), Some(config.fanout));
    }
}

#[test]
fn gossip_round_reaches_at_most_fanout_members() {
    for config in default_and_small_limits() {
        let cluster = busy(&config);
        let rounds = cluster.fired.iter().filter(|fired| fired.name == "gossip");
        let most = rounds.map(|round| BTreeSet::from_iter(&round.sent_to).len()).max();
        assert_eq!(most, Some(config.fanout));
    }
}

#[test]
fn no_message_exceeds_max_piggyback() {
    for config in default_and_small_limits() {
        let cluster = busy(&config);
        let updates = cluster.sent().iter().map(|sent| match &sent.message {
            GossipMessage::Gossip { updates } => updates.len(),
            _ => 0,
        });
        assert_eq!(updates.max(), Some(config.max_piggyback));
    }
}
