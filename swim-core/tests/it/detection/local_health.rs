//! The recovery of local health.

use swim_core::{EventKind, MemberState, Options};

use crate::support::lone::Lone;
use crate::support::{Cluster, sized};

fn unhealthy() -> Lone {
    let mut lone = Lone::settled(30, Options::lan());
    (1..=30).for_each(|member| lone.silence(member));
    lone.run_until(|lone| lone.protocol.local_health() == 8);
    lone
}

#[test]
fn only_timely_answers_restore_health_quickly() {
    let scores = [Some(1), Some(600), None].map(|round_trip| {
        let mut lone = unhealthy();
        if let Some(millis) = round_trip {
            lone.answers(1..=30, millis);
        }
        lone.run(16.0);
        lone.protocol.local_health()
    });
    assert!(matches!(scores, [0, 1..8, 8]), "{scores:?}");
}

#[test]
fn earlier_outages_do_not_delay_the_next_report() {
    for seed in 0..sized(5, 20) {
        let mut cluster = Cluster::converged(seed, 7, Options::lan());
        for lost in 0..3 {
            cluster.split(&[&[lost], &Vec::from_iter((0..7).filter(|&it| it != lost))]);
            cluster.run(4.5);
            cluster.heal();
            cluster.run(3.0);
        }
        cluster.run(14.0);
        assert!((0..7).all(|it| cluster.node(it).local_health() == 0), "seed {seed}");
        cluster.crash(6);
        cluster.run_until(20, |it| !it.events_about(6, EventKind::Died).is_empty());
        let spread = cluster.run_until(20, |it| it.all_hold(6, MemberState::Dead));
        assert!(spread < 1.0, "seed {seed}: {spread}");
    }
}
