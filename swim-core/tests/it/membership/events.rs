//! Events: a subscriber that follows only the events knows the state, address and metadata of each
//! member.

use std::collections::HashMap;

use crate::support::lone::{Lone, alive, claim};
use crate::support::unchecked;
use crate::support::{addr, id};
use swim_core::EventKind::{Died, Joined, Left, Refuted, Suspected, Updated};
use swim_core::{EventKind, MemberState, MemberUpdate};

/// Returns an update of member 5 with its role.
fn update(state: MemberState, incarnation: u64, role: &str) -> MemberUpdate {
    let metadata = Some(HashMap::from([("role".to_owned(), role.to_owned())]));
    MemberUpdate { state, incarnation, metadata, ..alive(5) }
}

/// Returns the kinds of the events that `update` causes, for a member that was in `state`.
fn events_after(state: MemberState, update: MemberUpdate) -> Vec<EventKind> {
    let mut lone = Lone::settled(3, unchecked());
    lone.gossip(5, vec![self::update(MemberState::Alive, 1, "db")]);
    lone.gossip(1, vec![MemberUpdate { incarnation: 1, ..claim(5, state) }]);
    lone.clear_log();
    lone.gossip(5, vec![update]);
    let held = lone.protocol.held_record(id(5).as_str()).unwrap();
    let last = &lone.events.last().unwrap().1;
    assert_eq!((last.state, last.address), (Some(held.state), held.address));
    let mut state = Some(state);
    for (_, event) in &lone.events {
        assert_eq!(event.old_state, state, "each event must continue the last one");
        state = event.state;
    }
    lone.events.iter().map(|(_, event)| event.kind).collect()
}

#[test]
fn new_metadata_is_reported_beside_other_changes() {
    use MemberState::{Alive, Dead, Suspect};
    const RESTART: u64 = 1 << 32;
    for (before, state, incarnation, expected) in [
        (Alive, Alive, 2, vec![Updated]),
        (Alive, Alive, RESTART, vec![Updated]),
        (Alive, Alive, 1, vec![Updated]),
        (Suspect, Alive, 2, vec![Refuted, Updated]),
        (Suspect, Alive, RESTART, vec![Refuted, Updated]),
        (Dead, Alive, 2, vec![Joined, Updated]),
        (MemberState::Left, Alive, RESTART, vec![Joined, Updated]),
        (Alive, Suspect, 2, vec![Updated, Suspected]),
        (Suspect, Suspect, 2, vec![Refuted, Updated, Suspected]),
        (Alive, Dead, 2, vec![Updated, Died]),
        (Alive, MemberState::Left, 2, vec![Updated, Left]),
    ] {
        let events = events_after(before, update(state, incarnation, "web"));
        assert_eq!(events, expected, "{before}, then {state} at {incarnation}");
    }
}

#[test]
fn unchanged_metadata_is_not_reported() {
    let moved = |state| {
        let update = update(MemberState::Alive, 2, "db");
        events_after(state, MemberUpdate { address: Some(addr(9)), ..update })
    };
    assert_eq!(moved(MemberState::Suspect), [Refuted, Updated], "it has a new address");
    assert_eq!(moved(MemberState::Dead), [Joined], "that event has the new address");
    let same = update(MemberState::Alive, 2, "db");
    assert_eq!(events_after(MemberState::Suspect, same), [Refuted]);
}

#[test]
fn former_address_is_reported_once() {
    for (state, reported_by) in [
        (MemberState::Alive, Updated),
        (MemberState::Suspect, Updated),
        (MemberState::Dead, Joined),
        (MemberState::Left, Joined),
    ] {
        let mut lone = Lone::settled(5, unchecked());
        lone.gossip(1, vec![claim(5, state)]);
        lone.clear_log();
        let moved = MemberUpdate { address: Some(addr(9)), ..update(MemberState::Alive, 1, "db") };
        lone.gossip(1, vec![moved]);
        let former = lone.events.iter().filter(|(_, event)| event.old_address == Some(addr(5)));
        let former: Vec<_> = former.map(|(_, event)| event.kind).collect();
        assert_eq!(former, [reported_by], "{state}");
    }
}
