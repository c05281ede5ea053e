//! Accusations and deaths: a node needs its own failed probe and must receive traffic.

use crate::support::lone::{Lone, accusation};
use crate::support::{id, with};
use swim_core::{EventKind, GossipMessage, Mechanisms, MemberState, Options};

fn accuse(lone: &mut Lone, subject: usize, accusers: &[usize]) {
    accusation(subject, accusers)
        .into_iter()
        .for_each(|message| lone.receive(accusers[0], message));
}

/// Returns whether the node names itself as an accuser.
fn accuses(lone: &Lone) -> bool {
    lone.sent.iter().any(|(_, _, message)| match message {
        GossipMessage::Evidence { accusations, .. } => {
            accusations.iter().any(|accusation| accusation.accuser == id(0))
        }
        _ => false,
    })
}

/// Returns whether a node accuses a suspect of others after its own probe has failed.
fn accuses_after_probe(relays: &[usize]) -> bool {
    let mut lone = Lone::settled(8, Options::default());
    (1..=8).filter(|it| !relays.contains(it)).for_each(|it| lone.silence(it));
    lone.nacks(relays.iter().copied());
    lone.receive_pings(1, 4);
    accuse(&mut lone, 5, &[1]);
    lone.run(4.0);
    assert!(!lone.pings_of(5).is_empty());
    accuses(&lone)
}

#[test]
fn failed_probe_confirms_suspicion_unless_isolated() {
    assert!(accuses_after_probe(&[1, 2, 3, 4, 6, 7, 8]));
    assert!(!accuses_after_probe(&[]));
}

/// Returns whether the node notifies a member that it declares dead. The node accused the member
/// itself, or only received accusations.
fn dead_member_is_notified(itself: bool, buddy: bool) -> bool {
    let mechanisms = Mechanisms { quiet: false, verify: false, buddy, ..Mechanisms::all() };
    let mut lone = Lone::settled(60, with(mechanisms));
    lone.nacks(1..=59);
    lone.silence(60);
    if itself {
        lone.run_to_ping_of(60);
    } else {
        accuse(&mut lone, 60, &[1, 2, 3, 4]);
    }
    lone.run_until(|lone| lone.state(60) == Some(MemberState::Dead));
    let at = lone.happened(60, EventKind::Died)[0];
    lone.gossip_about(60, MemberState::Dead).contains(&(at, 60))
}

#[test]
fn accuser_notifies_dead_member() {
    assert!(dead_member_is_notified(true, true));
    assert!(!dead_member_is_notified(true, false), "the mechanism is switched off");
    assert!(!dead_member_is_notified(false, true), "only others accused the member");
}

#[test]
fn final_probe_precedes_declaration_of_death() {
    // A large cluster keeps the member from being probed in turn.
    let mut lone = Lone::settled(60, with(Mechanisms { verify: false, ..Mechanisms::all() }));
    lone.nacks(1..=59);
    lone.silence(60);
    accuse(&mut lone, 60, &[1, 2, 3, 4]);
    let (probed, _) = lone.run_to_ping_of(60);
    lone.run(5.0);
    let died = lone.happened(60, EventKind::Died)[0];
    assert_eq!((died - probed) / 1_000, 325, "the length of a probe");
}

/// Returns how often a node marks itself as degraded. For `seconds` it receives nothing, or only
/// pings if `others_ping`. Then all members answer again.
fn degradations(seconds: u64, others_ping: bool, then: f64) -> u64 {
    let mut lone = Lone::settled(8, Options::default());
    (1..=8).for_each(|member| lone.silence(member));
    if others_ping {
        lone.receive_pings(1, seconds);
    }
    lone.run(seconds as f64);
    lone.answers(1..=8, 1);
    lone.run(then);
    lone.protocol.stats().degradations
}

#[test]
fn isolated_node_marks_itself_degraded_on_recovery() {
    assert_eq!(degradations(30, false, 0.0), 0, "an isolated node cannot gossip its mark");
    assert_eq!(degradations(30, false, 20.0), 1);
    assert_eq!(degradations(30, true, 20.0), 0, "traffic arrived: the relays are at fault");
}

/// Returns how often the node pings a member in the 1.5 seconds after it began to suspect it.
fn pings_after_suspecting(mechanisms: Mechanisms) -> usize {
    let mut lone = Lone::settled(60, with(mechanisms));
    lone.nacks(1..=59);
    lone.silence(60);
    lone.run_until(|lone| lone.state(60) == Some(MemberState::Suspect));
    let before = lone.pings_of(60).len();
    lone.run(1.5);
    lone.pings_of(60).len() - before
}

#[test]
fn only_local_suspicion_is_probed_again() {
    assert_eq!(pings_after_suspecting(Mechanisms { quiet: false, ..Mechanisms::all() }), 1);
    assert!(pings_after_suspecting(Mechanisms::all()) > 1);
}

#[test]
fn death_is_declared_without_relays() {
    let mut options = Options::default();
    options.gossip.base.indirect_probes = 0;
    let mut lone = Lone::settled(8, options);
    lone.silence(5);
    lone.run(30.0);
    assert_eq!(lone.state(5), Some(MemberState::Dead));
}

#[test]
fn death_names_first_accuser_without_confirmations() {
    let mechanisms = Mechanisms { quiet: false, verify: false, ..Mechanisms::all() };
    let mut lone = Lone::settled(30, with(Mechanisms { confirmations: false, ..mechanisms }));
    lone.silence(30);
    accuse(&mut lone, 30, &[1]);
    accuse(&mut lone, 30, &[2]);
    lone.run_until(|lone| lone.state(30) == Some(MemberState::Dead));
    let died = lone.events.iter().find(|(_, event)| event.kind == EventKind::Died).unwrap();
    assert_eq!(died.1.by, Some(id(1)));
}
