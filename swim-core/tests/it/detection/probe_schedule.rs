//! The probe schedule of members that know the system time.

use std::collections::BTreeSet;
use std::time::Duration;

use swim_core::{Builder, GossipMessage, Options};

use crate::support::lone::Lone;

const NOW: Duration = Duration::from_secs(1_790_000_000);

/// Returns the targets of the pings of the next seconds.
fn targets(lone: &mut Lone, seconds: f64) -> Vec<usize> {
    lone.clear_log();
    lone.run(seconds);
    let pings = lone.sent.iter().filter(|(.., it)| matches!(it, GossipMessage::Ping { .. }));
    pings.map(|(_, to, _)| *to).collect()
}

fn scheduled(others: usize, seed: u64, set: fn(Builder) -> Builder) -> Lone {
    let options = Options { seed: Some(seed), ..Options::lan() };
    Lone::settled_by(others, options, |builder| set(builder.unix_time(NOW)))
}

#[test]
fn time_and_view_decide_the_targets() {
    let [one, other] = [1, 2].map(|seed| targets(&mut scheduled(20, seed, |it| it), 40.0));
    assert_eq!(one, other);
    assert_eq!((one.len(), BTreeSet::from_iter(&one[..20]).len()), (40, 20));
}

#[test]
fn only_small_clusters_with_handshakes_are_scheduled() {
    let is_scheduled = |others| {
        let plain = targets(&mut scheduled(others, 1, |it| it), 20.0);
        plain == targets(&mut scheduled(others, 1, |it| it.prefer_neighbours(true)), 20.0)
    };
    assert_eq!([12, 13].map(is_scheduled), [true, false]);
}
