//! Degraded members. A node that loses most packets marks itself as degraded, and its evidence
//! counts for less until it recovers.

use std::collections::{BTreeSet, HashMap};

use crate::support::lone::{Lone, accusation, alive};
use crate::support::{Cluster, sized};
use crate::support::{addr, id, with};
use swim_core::{EventKind, Mechanisms, Member, MemberState, MemberUpdate, Options};

const N: usize = 16;
/// The node whose paths are lossy.
const BAD: usize = 5;

/// Creates a settled cluster in which node `BAD` loses 80 % of the packets on the way out or in.
fn lossy(seed: u64, outwards: bool, mechanisms: Mechanisms) -> Cluster {
    let mut cluster = Cluster::converged(seed, N, with(mechanisms));
    cluster.run(20.0);
    let (loss_out, loss_in) = if outwards { (0.8, 0.0) } else { (0.0, 0.8) };
    cluster.lose(BAD, loss_out, loss_in);
    cluster
}

fn is_marked(cluster: &Cluster, at: usize, of: usize) -> bool {
    cluster.node(at).member(&id(of)).is_some_and(Member::is_degraded)
}

fn marked_everywhere(cluster: &Cluster) -> bool {
    cluster.running().iter().all(|&at| is_marked(cluster, at, BAD))
}

fn degradations(cluster: &Cluster, of: impl Fn(usize) -> bool) -> u64 {
    let nodes = cluster.running().into_iter().filter(|&node| of(node));
    nodes.map(|node| cluster.node(node).stats().degradations).sum()
}

/// Follows a loss from beginning to end. The affected node marks itself as degraded, no other node
/// does, and the mark disappears after recovery. Returns whether all others knew within a minute.
fn mark_spreads_in_time(seed: u64, outwards: bool) -> bool {
    let mut cluster = lossy(seed, outwards, Mechanisms::all());
    let took = cluster.run_until(60, marked_everywhere);
    let everywhere = marked_everywhere(&cluster);
    assert!(is_marked(&cluster, BAD, BAD), "seed {seed}");
    cluster.run(90.0 - took);
    cluster.lose(BAD, 0.0, 0.0);
    cluster.run(60.0);
    assert!(is_marked(&cluster, BAD, BAD), "seed {seed}: the mark must outlast a short recovery");
    let unmarked =
        |cluster: &Cluster| cluster.running().iter().all(|&at| !is_marked(cluster, at, BAD));
    let took = cluster.run_until(150, unmarked);
    assert!(unmarked(&cluster), "seed {seed}: {took} s");
    assert_eq!(degradations(&cluster, |node| node != BAD), 0, "seed {seed}");
    cluster.run_until(60, |cluster| cluster.agree(N));
    assert!(cluster.agree(N), "seed {seed}");
    everywhere
}

#[test]
fn loss_inwards_marks_node_until_it_recovers() {
    assert!((0..sized(1, 4)).all(|seed| mark_spreads_in_time(seed, false)));
}

#[test]
fn loss_outwards_marks_node_too() {
    // Every message with the mark is lost in one of six cases.
    let known = (0..6).filter(|&seed| mark_spreads_in_time(seed, true)).count();
    assert!(known >= 3, "{known} of 6 within a minute");
}

#[test]
fn disabled_mechanism_marks_no_member() {
    let mut cluster = lossy(0, true, Mechanisms { degraded: false, ..Mechanisms::all() });
    cluster.run(90.0);
    assert_eq!(degradations(&cluster, |_| true), 0);
    assert!(cluster.running().iter().all(|&at| !is_marked(&cluster, at, BAD)));
}

#[test]
fn moderate_loss_and_crashes_mark_no_member() {
    for (loss, deaths) in [(0.2, 0), (0.0, 4)] {
        let mut cluster = Cluster::converged(4, 24, Options::default());
        cluster.run(20.0);
        cluster.loss = loss;
        (24 - deaths..24).for_each(|node| cluster.crash(node));
        cluster.run(120.0);
        assert_eq!(degradations(&cluster, |_| true), 0, "{loss}, {deaths} deaths");
    }
}

/// Returns whether a node marks itself as degraded after this many probes without any traffic.
fn degraded_after_silence(probes: u64) -> bool {
    let mut lone = Lone::settled(6, Options::default());
    (1..=6).for_each(|member| lone.silence(member));
    lone.run_until(|lone| lone.protocol.stats().probes_failed == probes);
    assert!(
        !lone.protocol.local_member().is_degraded(),
        "an isolated node must not mark itself yet"
    );
    lone.answers(1..=6, 1);
    lone.run(30.0);
    lone.protocol.local_member().is_degraded()
}

#[test]
fn two_unanswered_probes_mark_node_on_recovery() {
    assert!(!degraded_after_silence(1));
    assert!(degraded_after_silence(2));
}

fn metadata_everywhere(cluster: &Cluster, key: &str) -> BTreeSet<Option<String>> {
    let value = |&at: &usize| {
        let metadata = cluster.node(at).get_metadata(&id(BAD));
        metadata.and_then(|map| map.get(key)).cloned()
    };
    cluster.running().iter().map(value).collect()
}

#[test]
fn metadata_survives_degraded_mark() {
    let mut cluster = lossy(6, false, Mechanisms::all());
    let set = |cluster: &mut Cluster, key: &str, value: &str| {
        cluster.act(BAD, |protocol| protocol.update_metadata(key.into(), value.into()));
    };
    set(&mut cluster, "rack", "7");
    set(&mut cluster, "role", "db");
    set(&mut cluster, "zone", "a");
    cluster.run_until(90, marked_everywhere);
    set(&mut cluster, "zone", "b");
    cluster.act(BAD, |protocol| protocol.remove_metadata("role"));
    set(&mut cluster, "disk", "ssd");
    cluster.lose(BAD, 0.0, 0.0);
    cluster.run(60.0);
    assert!(marked_everywhere(&cluster), "changes of metadata must keep the mark");
    let only = |value: Option<&str>| BTreeSet::from([value.map(str::to_owned)]);
    for _ in 0..2 {
        assert_eq!(metadata_everywhere(&cluster, "rack"), only(Some("7")));
        assert_eq!(metadata_everywhere(&cluster, "zone"), only(Some("b")));
        assert_eq!(metadata_everywhere(&cluster, "disk"), only(Some("ssd")));
        assert_eq!(metadata_everywhere(&cluster, "role"), only(None));
        cluster.run(120.0);
    }
    assert_eq!(metadata_everywhere(&cluster, Member::DEGRADED), only(None));
}

/// Update by which a member marks itself as degraded.
fn degraded(node: usize) -> MemberUpdate {
    let metadata = HashMap::from([(Member::DEGRADED.to_owned(), "1".to_owned())]);
    MemberUpdate { incarnation: 1, metadata: Some(metadata), ..alive(node) }
}

/// Returns the relays that node 0 asks to ping member 8, which does not answer. Members in `marked`
/// are degraded.
fn relays(marked: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
    let mut lone = Lone::settled(8, Options::default());
    lone.gossip(1, marked.into_iter().map(degraded).collect());
    lone.nacks(1..=8);
    lone.silence(8);
    lone.run(20.0);
    lone.requests_for(8).into_iter().map(|(_, to)| to).collect()
}

#[test]
fn degraded_members_are_relays_of_last_resort() {
    assert!(relays([]).len() >= 3);
    assert_eq!(relays([1, 2, 3, 4]), BTreeSet::from([5, 6, 7]));
    let filled_up = relays([1, 2, 3, 4, 6, 7]);
    assert!(
        filled_up.contains(&5) && filled_up.len() >= 3,
        "healthy relays come first: {filled_up:?}"
    );
    assert!(relays(1..=7).len() >= 3, "degraded relays are better than none");
}

/// Returns the seconds until a suspicion with four accusers ends. Accusers in `marked` are
/// degraded.
fn suspicion_time(marked: impl IntoIterator<Item = usize>) -> f64 {
    // The node neither probes nor accepts first-hand evidence, so only gossip counts.
    let mechanisms =
        Mechanisms { quiet: false, verify: false, first_hand: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(30, with(mechanisms));
    lone.gossip(1, marked.into_iter().map(degraded).collect());
    lone.receive_pings(2, 20);
    let start = lone.clock.micros();
    for message in accusation(30, &[1, 2, 3, 4]) {
        lone.receive(1, message);
    }
    assert_eq!(lone.state(30), Some(MemberState::Suspect));
    lone.run(20.0);
    (lone.happened(30, EventKind::Died)[0] - start) as f64 / 1e6
}

#[test]
fn degraded_accusers_do_not_shorten_suspicion() {
    let (sound, two, none) =
        (suspicion_time([]), suspicion_time([3, 4]), suspicion_time([1, 2, 3, 4]));
    assert!(two > 1.2 * sound, "{two} s with two degraded accusers, {sound} s with none");
    assert!(none > 1.2 * two, "{none} s with four degraded accusers, {two} s with two");
}

#[test]
fn degraded_mark_keeps_member_alive() {
    let mut lone = Lone::settled(8, Options::default());
    lone.gossip(1, vec![degraded(3)]);
    assert_eq!(lone.state(3), Some(MemberState::Alive));
    assert!(lone.protocol.member(&id(3)).unwrap().is_degraded());
    assert_eq!(lone.protocol.member(&id(3)).unwrap().address, addr(3));
    lone.run(20.0);
    assert!(lone.pings_of(3).len() > 1, "a degraded member is probed like all others");
}
