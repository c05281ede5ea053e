//! Bursts of joins: beyond a quota, new members spread by comparisons of views.

use std::ops::Range;

use swim_core::{Digest, EventKind, GossipMessage, MemberState, MemberUpdate, Options};

use crate::support::lone::{Lone, alive, claim};
use crate::support::{Cluster, gossiping_all};

const QUOTA: usize = 16;
const MEMBERS: usize = 20;
const BURST: Range<usize> = 100..160;

/// Returns a settled node that has just received the members of a burst.
fn after_burst(options: Options) -> Lone {
    let mut lone = Lone::settled(MEMBERS, options);
    lone.answers(BURST, 1);
    lone.gossip(1, BURST.map(alive).collect());
    lone
}

fn count_gossiped(lone: &Lone) -> usize {
    BURST.filter(|&member| !lone.gossip_about(member, MemberState::Alive).is_empty()).count()
}

fn count_comparisons(lone: &Lone) -> usize {
    let is_view = |it: &_| matches!(it, GossipMessage::Digest { digest: Digest::View { .. } });
    lone.sent.iter().filter(|(_, _, message)| is_view(message)).count()
}

#[test]
fn burst_starts_comparisons_in_place_of_gossip() {
    let mut lone = after_burst(Options::default());
    lone.run(1.5);
    assert_eq!(count_gossiped(&lone), QUOTA);
    // The retransmit limit among 81 members.
    assert!(count_comparisons(&lone) >= 8, "{}", count_comparisons(&lone));
    lone.run(3.0);
    lone.clear_log();
    lone.run(5.0);
    assert!(count_comparisons(&lone) <= 1, "only the periodic comparison remains");
}

#[test]
fn node_without_comparisons_gossips_every_member() {
    let mut without_interval = Options::default();
    without_interval.gossip.anti_entropy_interval = 0;
    for options in [without_interval, gossiping_all()] {
        let mut lone = after_burst(options);
        lone.run(1.5);
        assert_eq!(count_gossiped(&lone), BURST.len());
    }
}

#[test]
fn burst_delays_no_update_about_known_members() {
    let mut lone = after_burst(Options::default());
    let renewed = MemberUpdate { incarnation: 1, ..alive(4) };
    lone.gossip(1, vec![claim(2, MemberState::Suspect), claim(3, MemberState::Left), renewed]);
    lone.run(0.2);
    for (member, state) in
        [(2, MemberState::Suspect), (3, MemberState::Left), (4, MemberState::Alive)]
    {
        assert!(!lone.gossip_about(member, state).is_empty(), "{state}");
    }
}

#[test]
fn single_join_after_a_burst_is_gossiped() {
    let mut lone = after_burst(Options::default());
    lone.run(1.0);
    lone.gossip(1, vec![alive(200)]);
    lone.run(0.2);
    assert!(!lone.gossip_about(200, MemberState::Alive).is_empty());
}

/// Lets 40 nodes join 40 idle ones through one seed. Returns the seconds until all agree.
fn join_idle_cluster(loss: f64, options_of: impl Fn(usize) -> Options) -> f64 {
    let mut cluster = Cluster::new(1, Options::default());
    cluster.loss = loss;
    let mut seconds = 0.0;
    for nodes in [0..40, 40..80] {
        cluster.run(10.0);
        for node in nodes.clone() {
            cluster.options = options_of(node);
            cluster.start(node);
            cluster.join(node, 0);
        }
        seconds = cluster.run_until(60, |cluster| cluster.agree(nodes.end));
    }
    seconds
}

#[test]
fn burst_reaches_idle_members_within_seconds() {
    for (loss, limit) in [(0.0, 2.0), (0.1, 5.0)] {
        let seconds = join_idle_cluster(loss, |_| Options::default());
        assert!(seconds < limit, "{seconds} s with a loss of {loss}");
    }
}

#[test]
fn burst_reaches_members_that_gossip_everything() {
    let mixtures: [fn(usize) -> bool; 3] =
        [|node| node % 2 == 1, |node| node > 0, |node| (1..40).contains(&node)];
    for (index, is_older) in mixtures.into_iter().enumerate() {
        let options = |node| if is_older(node) { gossiping_all() } else { Options::default() };
        let seconds = join_idle_cluster(0.0, options);
        assert!(seconds < 2.0, "{seconds} s in mixture {index}");
    }
}

/// Returns 20 idle nodes, and the 40 nodes that are about to join them.
fn before_burst(seed: u64) -> (Cluster, Range<usize>) {
    let mut cluster = Cluster::converged(seed, 20, Options::default());
    cluster.run(10.0);
    (cluster, 20..60)
}

fn join_all(cluster: &mut Cluster, nodes: Range<usize>) {
    for node in nodes {
        cluster.start(node);
        cluster.join(node, 0);
    }
}

#[test]
fn burst_spreads_where_udp_is_blocked() {
    let blocks: [fn(usize, usize) -> bool; 2] = [|_, _| true, |from, to| from == 7 || to == 7];
    for (index, is_blocked) in blocks.into_iter().enumerate() {
        let (mut cluster, nodes) = before_burst(1);
        cluster.block_datagrams(is_blocked);
        cluster.run(10.0);
        join_all(&mut cluster, nodes);
        let knows_all = |cluster: &Cluster| (0..60).all(|it| cluster.node(it).cluster_size() == 60);
        let seconds = cluster.run_until(60, knows_all);
        assert!(seconds < 10.0, "{seconds} s with block {index}");
    }
}

#[test]
fn member_that_leaves_within_a_burst_never_dies() {
    for (seed, stay) in [(1, 0.01), (2, 0.1), (3, 0.3), (4, 0.5)] {
        let (mut cluster, nodes) = before_burst(seed);
        join_all(&mut cluster, nodes);
        cluster.run(stay);
        (50..60).for_each(|node| cluster.act(node, |protocol| protocol.leave()));
        cluster.run(1.0);
        (50..60).for_each(|node| cluster.crash(node));
        let seconds = cluster.run_until(60, |cluster| cluster.agree(50));
        assert!(seconds < 2.0, "{seconds} s after a stay of {stay} s");
        assert!((50..60).all(|node| cluster.events_about(node, EventKind::Died).is_empty()));
    }
}
