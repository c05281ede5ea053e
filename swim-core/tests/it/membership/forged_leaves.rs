//! Forged removals and leave messages about live members.

use std::collections::HashMap;
use std::net::SocketAddr;

use crate::support::lone::{Lone, claim};
use crate::support::{Cluster, addr, id, sized};
use swim_core::{
    EventKind, GossipAction, GossipMessage, Member, MemberId, MemberState, MemberUpdate, Options,
};

const N: usize = 60;
const VICTIM: usize = 5;

/// Returns an address that no member uses.
fn unused_address() -> SocketAddr {
    addr(240)
}

/// Returns an update that reports a member as gone. With a metadata key it is a removal.
fn gone(of: usize, state: MemberState, incarnation: u64, key: Option<&str>) -> MemberUpdate {
    let metadata = key.map(|key| HashMap::from([(key.to_owned(), id(0).0)]));
    MemberUpdate { incarnation, metadata, ..claim(of, state) }
}

/// Sends node 1 a forged update that these members are gone.
fn forge(cluster: &mut Cluster, of: &[usize], state: MemberState, key: Option<&str>) {
    let forged = |&of: &usize| {
        let held = cluster.node(1).member(&id(of)).unwrap().incarnation;
        gone(of, state, held, key)
    };
    let updates = of.iter().map(forged).collect();
    cluster.inject(unused_address(), 1, GossipMessage::Gossip { updates });
}

#[test]
fn forged_death_does_not_spread() {
    let ways = [
        (MemberState::Dead, None),
        (MemberState::Left, Some(Member::REMOVED)),
        (MemberState::Left, Some(Member::PRUNED)),
    ];
    for (seed, (state, key)) in (100..).zip(ways) {
        let mut cluster = Cluster::converged(seed, N, Options::default());
        cluster.run(10.0);
        cluster.events.clear();
        forge(&mut cluster, &[VICTIM], state, key);
        cluster.run(5.0);
        assert!(cluster.agree(N));
        let refuted = |&&(_, at, ref event): &&(u64, usize, swim_core::MemberEvent)| {
            at == VICTIM && event.kind == EventKind::Refuted
        };
        assert_eq!(cluster.events.iter().filter(refuted).count(), 1, "{:?}", cluster.events);
        let lost: Vec<_> =
            cluster.events.iter().filter(|(_, at, _)| ![1, VICTIM].contains(at)).collect();
        assert!(lost.is_empty(), "{state} {key:?}: {lost:?}");
    }
}

#[test]
fn forged_mass_removal_does_not_spread() {
    let mut cluster = Cluster::converged(110, N, Options::default());
    cluster.run(10.0);
    cluster.events.clear();
    let all: Vec<usize> = (0..N).filter(|&of| of != 1).collect();
    forge(&mut cluster, &all, MemberState::Left, Some(Member::PRUNED));
    cluster.run(5.0);
    assert!(cluster.agree(N));
    let lost = cluster.events.iter().filter(|(_, at, event)| *at != 1 && event.member != id(*at));
    assert_eq!(lost.count(), 0);
}

#[test]
fn forged_leave_is_refuted_within_a_second() {
    for seed in 120..sized(122, 130) {
        let mut cluster = Cluster::converged(seed, N, Options::default());
        cluster.run(10.0);
        forge(&mut cluster, &[VICTIM], MemberState::Left, None);
        let begun = |cluster: &Cluster| cluster.state(1, VICTIM) == Some(MemberState::Left);
        cluster.run_until(1, begun);
        assert!(begun(&cluster));
        let took = cluster.run_until(30, |cluster| cluster.agree(N));
        assert!(took < 1.0, "seed {seed}: {took} s");
        assert_eq!(
            cluster.node(VICTIM).local_health(),
            0,
            "a forged leave must not change local health"
        );
    }
}

#[test]
fn leave_is_echoed_a_constant_number_of_times() {
    let mut echoes = 0;
    for seed in 130..135 {
        let mut cluster = Cluster::converged(seed, N, Options::default());
        cluster.run(10.0);
        cluster.record();
        cluster.act(VICTIM, |protocol| protocol.leave());
        // The member stops before anyone can acknowledge its leave. All later messages come from
        // members that learned of it from others.
        cluster.crash(VICTIM);
        cluster.run_until(10, |cluster| cluster.all_hold(VICTIM, MemberState::Left));
        cluster.run(5.0);
        let to_it = cluster.sent().iter().filter(|sent| sent.to == addr(VICTIM));
        echoes += to_it.filter(|sent| sent.about(VICTIM) == Some(MemberState::Left)).count();
    }
    // The `fanout` members that received the leave message acknowledge it. About three of all
    // others echo it.
    assert!((15..50).contains(&echoes), "{echoes} in five runs");
}

#[test]
fn ack_to_removed_member_omits_removing_member() {
    for key in [Member::REMOVED, Member::PRUNED] {
        let mut lone = Lone::settled(3, Options::default());
        lone.gossip(2, vec![gone(1, MemberState::Left, 0, Some(key))]);
        lone.clear_log();
        let ping = GossipMessage::Ping { seq: 7, from: id(1) };
        let said = lone.protocol.handle_message(addr(1), ping);
        let held = said.iter().find_map(|action| match action {
            GossipAction::Send { to, message: GossipMessage::Gossip { updates } } => {
                Some((*to, updates.clone()))
            }
            _ => None,
        });
        let (to, updates) = held.expect("the answer must report the state of the member");
        assert_eq!((to, updates.len()), (addr(1), 1));
        assert_eq!((&updates[0].id, updates[0].state), (&id(1), MemberState::Left));
        assert_eq!((updates[0].address, &updates[0].metadata), (None, &None), "{key}");
    }
}

#[test]
fn address_of_pruned_member_can_be_reused() {
    let mut lone = Lone::settled(3, Options::default());
    let at = |node: usize| lone_at(&lone, node);
    assert_eq!(at(1), (true, Some(id(1))));
    lone.gossip(2, vec![gone(1, MemberState::Left, 0, Some(Member::PRUNED))]);
    assert_eq!(lone_at(&lone, 1), (true, None), "a tombstone remains");
    assert_eq!(lone_at(&lone, 9), (false, None));
    // Another member used the same address.
    let there = MemberUpdate { id: id(4), ..crate::support::lone::alive(1) };
    lone.gossip(2, vec![there]);
    lone.gossip(2, vec![claim(4, MemberState::Dead)]);
    assert_eq!(lone_at(&lone, 1), (true, Some(id(4))));
}

fn lone_at(lone: &Lone, node: usize) -> (bool, Option<MemberId>) {
    let held = lone.protocol.record_at(&addr(node)).map(|member| member.id.clone());
    (lone.protocol.remembers(&addr(node)), held)
}

#[test]
fn plain_leave_does_not_stop_gossip_of_removal() {
    let times_sent = |weaker: bool| {
        let mut lone = Lone::settled(8, Options::default());
        lone.gossip(2, vec![claim(1, MemberState::Left)]);
        lone.run(20.0);
        lone.clear_log();
        let actions = lone.protocol.force_leave(&id(1), true).unwrap();
        let waiting = lone.protocol.queue_len();
        drop(actions);
        for from in 0..12 * usize::from(weaker) {
            lone.gossip(2 + from % 7, vec![claim(1, MemberState::Left)]);
        }
        assert_eq!(lone.protocol.queue_len(), waiting);
        lone.run(20.0);
        let about = |(_, _, message): &&(u64, usize, GossipMessage)| match message {
            GossipMessage::Gossip { updates } => updates.iter().any(|update| update.id == id(1)),
            _ => false,
        };
        lone.sent.iter().filter(about).count()
    };
    let undisturbed = times_sent(false);
    assert!(undisturbed > 3);
    assert!(times_sent(true) * 10 >= undisturbed * 9, "{} of {undisturbed}", times_sent(true));
}

#[test]
fn return_to_old_address_is_no_name_conflict() {
    for leaves in [true, false] {
        let n = 6;
        let mut cluster = Cluster::converged(140, n, Options::default());
        cluster.crash(3);
        cluster.start_named(20, id(3), addr(20));
        cluster.join(20, 0);
        cluster.run(30.0);
        assert!(cluster.agree(n));
        if leaves {
            cluster.act(20, |protocol| protocol.leave());
            cluster.run(5.0);
        }
        cluster.crash(20);
        cluster.run(60.0);
        cluster.start(3);
        cluster.join(3, 0);
        cluster.run(60.0);
        assert!(cluster.agree(n));
        let corrections = |cluster: &Cluster| -> u64 {
            (0..n).map(|at| cluster.node(at).stats().corrections).sum()
        };
        let before = corrections(&cluster);
        cluster.run(100.0);
        assert_eq!(corrections(&cluster), before, "leaves: {leaves}");
    }
}
