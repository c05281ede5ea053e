//! After a mass failure a node gossips and searches faster, unless its suspects may only be slow.

use std::collections::BTreeMap;

use swim_core::{GossipMessage, MemberState, MemberUpdate, Options};

use crate::support::lone::{Lone, alive, claim, ping};

const MEMBERS: usize = 90;

/// Lets the first members fall silent, and gossips their suspicions to the node.
fn suspect(lone: &mut Lone, count: usize) {
    (1..=count).for_each(|member| lone.silence(member));
    lone.nacks(count + 1..=MEMBERS);
    lone.clear_log();
    lone.gossip(MEMBERS, (1..=count).map(|member| claim(member, MemberState::Suspect)).collect());
}

fn calm() -> Lone {
    Lone::settled(MEMBERS, Options::lan())
}

/// Returns a node that has received a refutation this many seconds ago.
fn after_refutation(seconds: f64) -> Lone {
    let mut lone = calm();
    lone.gossip(MEMBERS, vec![claim(80, MemberState::Suspect)]);
    lone.gossip(80, vec![MemberUpdate { incarnation: 1, ..alive(80) }]);
    lone.run(seconds);
    lone
}

/// Returns how often the node adds one of so many suspicions to its acks.
fn transmissions(mut lone: Lone, suspects: usize) -> usize {
    suspect(&mut lone, suspects);
    (0..20).for_each(|_| lone.receive(MEMBERS, ping(MEMBERS)));
    lone.gossip_about(1, MemberState::Suspect).iter().filter(|(_, to)| *to == MEMBERS).count()
}

#[test]
fn four_suspicions_are_sent_more_often() {
    assert_eq!([3, 4].map(|suspects| transmissions(calm(), suspects)), [8, 12]);
}

#[test]
fn refutation_ends_the_hurry_for_a_while() {
    assert_eq!([5.0, 12.0].map(|seconds| transmissions(after_refutation(seconds), 4)), [8, 12]);
}

#[test]
fn hurried_round_sends_more_suspicions() {
    let [wary, hurried] = [after_refutation(5.0), calm()].map(|mut lone| {
        suspect(&mut lone, 70);
        lone.run(0.1);
        let mut by_target = BTreeMap::new();
        for (_, to, message) in &lone.sent {
            if let GossipMessage::Gossip { updates } = message {
                *by_target.entry(*to).or_insert(0) += updates.len();
            }
        }
        by_target.into_values().max().unwrap()
    });
    assert!(wary > 10 && hurried > 2 * wary, "{wary}, {hurried}");
}

#[test]
fn failed_probe_in_a_hurry_searches_on() {
    let [wary, hurried] = [after_refutation(3.0), calm()].map(|mut lone| {
        // The relays all answer with nacks, so only the suspects show a mass failure.
        suspect(&mut lone, 4);
        (5..=MEMBERS).for_each(|member| lone.silence(member));
        lone.nacks(5..=MEMBERS);
        lone.run_until(|lone| (5..=MEMBERS).any(|it| lone.state(it) == Some(MemberState::Suspect)));
        let pinged = (5..=MEMBERS).filter(|&member| !lone.pings_of(member).is_empty());
        pinged.count()
    });
    assert_eq!([wary, hurried], [1, 5]);
}
