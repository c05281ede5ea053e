//! Restarts: a member that starts again has a higher incarnation, even within one second.

use std::time::Duration;

use crate::support::lone::{Lone, alive, claim};
use crate::support::unchecked;
use crate::support::{Cluster, addr, id};
use swim_core::{
    EventKind, GossipProtocol, MemberEvent, MemberState, MemberUpdate, Options, Reason,
};

/// Returns the record with which member 5 joins if it starts this many nanoseconds into second 9.
fn started_at(nanos: u32) -> MemberUpdate {
    let builder = GossipProtocol::builder(id(5), addr(5)).unix_time(Duration::new(9, nanos));
    let incarnation = builder.build().unwrap().local_member().incarnation;
    MemberUpdate { incarnation, ..alive(5) }
}

#[test]
fn restart_within_one_second_is_reported() {
    let mut lone = Lone::settled(3, unchecked());
    let mut nanos = 200_000_000;
    lone.gossip(5, vec![started_at(nanos)]);
    for (ended, kind) in [
        (MemberState::Alive, EventKind::Updated),
        (MemberState::Suspect, EventKind::Refuted),
        (MemberState::Dead, EventKind::Joined),
        (MemberState::Left, EventKind::Joined),
    ] {
        let last = lone.protocol.member(&id(5)).unwrap().incarnation;
        lone.gossip(1, vec![MemberUpdate { incarnation: last, ..claim(5, ended) }]);
        lone.clear_log();
        nanos += 3_000_000;
        lone.gossip(5, vec![started_at(nanos)]);
        let events = lone.events.iter().map(|(_, event)| (event.kind, event.reason));
        assert_eq!(events.collect::<Vec<_>>(), [(kind, Reason::Restarted)], "{ended}");
    }
}

#[test]
fn restart_with_earlier_clock_is_reported() {
    let mut cluster = Cluster::converged(1, 5, Options::default());
    cluster.crash(3);
    cluster.epoch = 1;
    cluster.start(3);
    cluster.events.clear();
    cluster.join(3, 0);
    cluster.run(2.0);
    for at in [0, 1, 2, 4] {
        let about = |event: &&(u64, usize, MemberEvent)| event.1 == at && event.2.member == id(3);
        let events = cluster.events.iter().filter(about);
        let reasons: Vec<_> = events.map(|(_, _, event)| event.reason).collect();
        assert_eq!(reasons, [Reason::Restarted], "node {at}");
    }
}

#[test]
fn refutation_is_no_restart() {
    let mut lone = Lone::settled(3, Options::default());
    let mut update = started_at(999_999_999);
    lone.gossip(5, vec![update.clone()]);
    lone.clear_log();
    update.incarnation += 1_000;
    lone.gossip(5, vec![update]);
    assert!(lone.events.is_empty(), "{:?}", lone.events);
}

#[test]
fn given_boot_epoch_replaces_the_time_of_the_start() {
    let builder = GossipProtocol::builder(id(5), addr(5)).unix_time(Duration::new(77, 5));
    let protocol = builder.options(Options { boot_epoch: 9, ..Options::default() }).build();
    assert_eq!(protocol.unwrap().local_member().incarnation, started_at(0).incarnation);
}

#[test]
fn nanoseconds_of_boot_time_are_checked() {
    let build = |nanos| GossipProtocol::builder(id(5), addr(5)).boot_nanos(nanos).build();
    assert!(build(999_999_999).is_ok());
    let error = build(1_000_000_000).unwrap_err().to_string();
    assert!(error.contains("boot_nanos"), "{error}");
}

#[test]
fn forged_updates_show_one_restart() {
    for state in [MemberState::Alive, MemberState::Dead] {
        let mut lone = Lone::settled(3, Options { boot_epoch: 9, ..Options::default() });
        let raised_by = [(); 3].map(|()| {
            let before = lone.protocol.local_member().incarnation;
            let forged = MemberUpdate { state, incarnation: before + 1, ..alive(0) };
            lone.gossip(1, vec![forged]);
            lone.protocol.local_member().incarnation - before
        });
        assert_eq!(raised_by, [2_049, 2, 2], "{state}");
    }
}

#[test]
fn restart_at_former_address_is_no_conflict() {
    let mut lone = Lone::settled(3, Options::default());
    for (epoch, at) in [(1, 5), (2, 6), (3, 5)] {
        let address = Some(addr(at));
        lone.gossip(5, vec![MemberUpdate { incarnation: epoch << 32, address, ..alive(5) }]);
    }
    assert_eq!(lone.protocol.stats().conflicts, 0);
}

#[test]
fn new_metadata_at_same_address_is_an_update() {
    for role in ["db", "web"] {
        let mut lone = Lone::settled(3, Options::default());
        let metadata = |role: &str| Some([("role".to_owned(), role.to_owned())].into());
        lone.gossip(3, vec![MemberUpdate { metadata: metadata("mail"), ..alive(3) }]);
        lone.gossip(3, vec![MemberUpdate { metadata: metadata(role), ..alive(3) }]);
        let kinds: Vec<_> = lone.events.iter().map(|(_, event)| event.kind).collect();
        assert!(kinds.contains(&EventKind::Updated), "{kinds:?}");
        assert!(!kinds.contains(&EventKind::Conflict), "{kinds:?}");
    }
}
