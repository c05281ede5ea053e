//! The verdict of another member lets a node count its own outages, and never shortens the pause.

use std::time::Duration;

use swim_core::MemberState::{Alive, Dead, Suspect};
use swim_core::{Connection, GossipMessage, MemberState, MemberUpdate, Options};

use crate::support::addr;
use crate::support::lone::{Lone, accusation, claim};

fn node() -> Lone {
    Lone::settled_by(8, Options::lan(), |it| it.tolerate_pause(Duration::from_secs(20)))
}

fn cut_off(lone: &mut Lone) {
    (1..=8).for_each(|member| lone.silence(member));
}

/// Lets all members but 1 answer.
fn reconnect(lone: &mut Lone) {
    lone.answers(2..=8, 1);
    lone.nacks(2..=8);
}

/// Returns a node that has suspected member 1 for 18 s, and was cut off for the first 13 of them.
fn back_from_outage() -> Lone {
    let mut lone = node();
    // Without reports of its connections, a node needs a stream for each ping, and runs out of them.
    lone.connection(1, Connection::Accepted);
    cut_off(&mut lone);
    accusation(1, &[2, 3, 4, 5]).into_iter().for_each(|message| lone.receive(2, message));
    lone.run(13.0);
    reconnect(&mut lone);
    lone.run(5.0);
    lone
}

/// Returns the states of member 1 just before the end of its pause, and five seconds later.
fn states_around_the_end(mut lone: Lone) -> [MemberState; 2] {
    [1.9, 5.0].map(|seconds| {
        lone.run(seconds);
        lone.state(1).unwrap()
    })
}

#[test]
fn own_outage_counts_only_after_another_verdict() {
    let updates = || vec![claim(1, Dead)];
    assert_eq!(states_around_the_end(back_from_outage()), [Suspect, Suspect]);
    for report in [
        GossipMessage::Gossip { updates: updates() },
        GossipMessage::Delta { updates: updates(), wanted: Vec::new() },
    ] {
        let mut lone = back_from_outage();
        lone.receive(2, report);
        assert_eq!(states_around_the_end(lone), [Suspect, Dead]);
    }
}

#[test]
fn last_probe_must_still_fail() {
    let mut lone = back_from_outage();
    lone.gossip(2, vec![claim(1, Dead)]);
    lone.run(1.99);
    lone.answers([1], 1);
    lone.run(5.0);
    assert_eq!(lone.state(1), Some(Alive));
}

#[test]
fn only_another_process_or_address_restarts_the_pause() {
    for (incarnation, host, expected) in [(1, 1, Dead), (1 << 32, 1, Suspect), (1, 9, Suspect)] {
        for states in [&[Dead][..], &[Suspect, Dead]] {
            let mut lone = back_from_outage();
            for &state in states {
                let address = Some(addr(host));
                lone.gossip(2, vec![MemberUpdate { incarnation, address, ..claim(1, state) }]);
            }
            let [_, state] = states_around_the_end(lone);
            assert_eq!(state, expected, "{states:?} at {incarnation} on {host}");
        }
    }
}

#[test]
fn time_of_rare_pings_does_not_count() {
    let mut lone = node();
    cut_off(&mut lone);
    lone.run_until(|lone| lone.state(1) == Some(Suspect));
    lone.run(30.0);
    reconnect(&mut lone);
    lone.gossip(2, vec![claim(1, Dead)]);
    lone.run(19.0);
    assert_eq!(lone.state(1), Some(Suspect));
}

#[test]
fn time_before_a_missing_stream_does_not_count() {
    let mut lone = back_from_outage();
    lone.connection(1, Connection::NotOpened);
    lone.gossip(2, vec![claim(1, Dead)]);
    assert_eq!(states_around_the_end(lone), [Suspect, Suspect]);
}
