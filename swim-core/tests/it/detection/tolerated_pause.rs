//! The tolerated pause: a member that is silent for less is never reported dead.

use std::time::Duration;

use swim_core::{ConfigError, EventKind, GossipProtocol, Mechanisms, MemberState, Options, Timers};

use crate::support::lone::{Lone, accusation};
use crate::support::{Cluster, addr, id, sized, with};

const SECOND: u64 = 1_000_000;

fn builder(options: Options) -> swim_core::Builder {
    GossipProtocol::builder(id(0), addr(0)).options(options)
}

#[test]
fn default_is_five_probe_intervals() {
    let pause = |options| builder(options).build().unwrap().tolerated_pause().as_millis();
    assert_eq!(
        [Options::local(), Options::lan(), Options::wan()].map(pause),
        [2_500, 5_000, 25_000]
    );
    let named = Options { timers: Timers::Named, ..Options::lan() };
    assert_eq!(
        [named, with(Mechanisms::lifeguard()), with(Mechanisms::plain())].map(pause),
        [0; 3]
    );
}

#[test]
fn pause_above_a_day_is_rejected() {
    let error = builder(Options::lan()).tolerate_pause(Duration::MAX).build().unwrap_err();
    assert!(matches!(error, ConfigError::OutOfRange { name: "tolerate_pause", .. }), "{error}");
}

/// Returns the microseconds from the first unanswered ping of a member to its death.
fn time_to_death(others: usize, pause: Duration) -> u64 {
    let mut lone = Lone::settled_by(others, Options::lan(), |it| it.tolerate_pause(pause));
    lone.silence(1);
    lone.nacks(2..=others);
    let (first_ping, _) = lone.run_to_ping_of(1);
    lone.run_until(|lone| lone.state(1) == Some(MemberState::Dead));
    lone.happened(1, EventKind::Died)[0] - first_ping
}

#[test]
fn death_follows_the_pause_after_three_probes() {
    for others in [1, 2, 4, 40] {
        for seconds in [5, 20] {
            let took = time_to_death(others, Duration::from_secs(seconds));
            assert!(
                (seconds * SECOND..seconds * SECOND + SECOND * 11 / 10).contains(&took),
                "{others}: {took}"
            );
        }
    }
}

#[test]
fn zero_leaves_only_the_suspicion_timeout() {
    assert!((SECOND..SECOND * 5 / 2).contains(&time_to_death(8, Duration::ZERO)));
}

#[test]
fn gossiped_suspicion_lasts_the_whole_pause() {
    let mut lone = Lone::settled(8, Options::lan());
    lone.silence(5);
    lone.nacks([1, 2, 3, 4, 6, 7, 8]);
    accusation(5, &[1, 2, 3, 4]).into_iter().for_each(|message| lone.receive(1, message));
    lone.run(5.0);
    assert_eq!(lone.state(5), Some(MemberState::Suspect));
    lone.run(1.0);
    assert_eq!(lone.state(5), Some(MemberState::Dead));
}

#[test]
fn paused_member_is_never_reported_dead() {
    for (seed, members) in [(1, 2), (2, 3), (3, 5), (4, 16)] {
        let mut cluster = Cluster::converged(seed, members, Options::lan());
        for paused in 0..members.min(5) {
            cluster.freeze(paused, 5.0);
            cluster.run(13.3);
            assert_eq!(cluster.events_about(paused, EventKind::Died), [], "{members} members");
        }
    }
}

#[test]
fn outage_of_accusers_does_not_count() {
    for (seed, members) in (0..sized(2, 6)).zip([7, 16, 40].into_iter().cycle()) {
        for seconds in [3.0, 4.0] {
            let mut cluster = Cluster::converged(seed, members, Options::lan());
            let all = Vec::from_iter(0..members);
            let (group, rest) = all.split_at(members / 2);
            cluster.split(&[group, rest]);
            cluster.run(seconds);
            cluster.split(&[&all[..members - 1], &all[members - 1..]]);
            cluster.run(4.5);
            cluster.heal();
            cluster.run(10.0);
            let deaths = cluster.events_about(members - 1, EventKind::Died);
            assert_eq!(deaths, [], "seed {seed}, cut for {seconds} s");
        }
    }
}

#[test]
fn own_accusation_does_not_extend_the_pause() {
    let mut lone = Lone::settled(8, Options::lan());
    lone.silence(1);
    lone.nacks(2..=8);
    lone.run_to_ping_of(1);
    lone.run(3.0);
    accusation(0, &[2]).into_iter().for_each(|message| lone.receive(2, message));
    lone.run(3.5);
    assert_eq!(lone.state(1), Some(MemberState::Dead));
}

#[test]
fn outage_with_a_group_does_not_count() {
    for (silent, expected) in [(5, MemberState::Suspect), (3, MemberState::Dead)] {
        let pause = Duration::from_secs(60);
        let mut lone = Lone::settled_by(8, Options::lan(), |it| it.tolerate_pause(pause));
        (1..=silent).for_each(|member| lone.silence(member));
        lone.nacks(silent + 1..=8);
        lone.run(50.0);
        lone.answers(2..=silent, 1);
        lone.run(55.0);
        assert_eq!(lone.state(1), Some(expected));
        lone.run(9.0);
        assert_eq!(lone.state(1), Some(MemberState::Dead));
    }
}

#[test]
fn short_outage_delays_a_verdict_by_its_length() {
    let pause = Duration::from_secs(20);
    let mut lone = Lone::settled_by(4, Options::lan(), |it| it.tolerate_pause(pause));
    (1..=2).for_each(|member| lone.silence(member));
    lone.nacks(3..=4);
    lone.run_to_ping_of(1);
    lone.run(12.0);
    lone.silence(3);
    lone.run_to_ping_of(3);
    lone.run(3.0);
    lone.answers([3], 1);
    lone.run(10.0);
    assert_eq!(lone.state(1), Some(MemberState::Dead));
}

#[test]
fn pause_starts_after_the_outage_of_a_lone_accuser() {
    for (is_mute, is_deaf) in [(true, false), (false, true), (true, true)] {
        for seed in 0..sized(25, 160) {
            let mut cluster = Cluster::converged(seed, 6, Options::lan());
            for other in 1..6 {
                if is_mute {
                    cluster.cut(0, other);
                }
                if is_deaf {
                    cluster.cut(other, 0);
                }
            }
            cluster.run(2.0 + (seed % 25) as f64 / 10.0);
            cluster.heal();
            cluster.run((seed % 4) as f64 / 5.0);
            (0..5).for_each(|other| cluster.cut(5, other));
            cluster.run(4.8);
            cluster.heal();
            cluster.run(10.0);
            let deaths = cluster.events_about(5, EventKind::Died);
            assert_eq!(deaths, [], "seed {seed}, mute: {is_mute}, deaf: {is_deaf}");
        }
    }
}
