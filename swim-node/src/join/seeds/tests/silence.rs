//! Tests of a seed whose other seeds do not answer.

use std::io::ErrorKind;

use super::*;

fn unresolved(seed: &str) -> Lookup {
    Lookup::new(seed, Err("no such name".to_owned()))
}

#[test]
fn late_name_gets_the_whole_wait() {
    // The node is a seed by its host name, or learns that from the late name.
    for (seeds, late_by) in [(&["seeds:7946"][..], 12), (&["seeds:7946", "own:7946"], 9)] {
        let start = Instant::now();
        let mut join = join_of(seeds, start);
        let lookups = seeds.iter().copied().map(unresolved).collect();
        join.handle_lookup(lookups, LAST, ALONE, nobody, start);
        let late = start + Duration::from_secs(late_by);
        join.handle_lookup(found(&[OWN, 2]), LAST, ALONE, nobody, late);
        // Further addresses of that name prolong nothing.
        join.handle_lookup(found(&[OWN, 3]), LAST, ALONE, nobody, late + ANSWER_TIMEOUT / 2);
        join.handle_timeout(late + ANSWER_TIMEOUT - Duration::from_millis(1));
        assert!(!join.has_joined(), "{seeds:?}");
        join.handle_timeout(late + ANSWER_TIMEOUT);
        assert!(join.has_joined() && join.has_silent_seeds(), "{seeds:?}");
    }
}

#[test]
fn unresolved_name_of_another_seed_is_silent() {
    for (seeds, silent) in [(&["own:7946"][..], 0), (&["own:7946", "seeds:7946"], 1)] {
        let start = Instant::now();
        let mut join = join_of(seeds, start);
        let lookups = seeds.iter().copied().map(unresolved).collect();
        join.handle_lookup(lookups, LAST, ALONE, nobody, start);
        join.handle_timeout(start + ANSWER_TIMEOUT);
        assert!(join.has_joined());
        assert_eq!((join.has_silent_seeds(), join.silent_seeds().count()), (silent > 0, silent));
        join.handle_lookup(found(&[OWN]), LAST, ALONE, nobody, start + ANSWER_TIMEOUT);
        assert!(!join.has_silent_seeds(), "the name has no other host");
    }
}

#[test]
fn refusal_in_one_ip_version_ends_the_silence() {
    let (start, ipv6) = (Instant::now(), "[fd00::2]:7946".parse().unwrap());
    let mut join = seed_join(start);
    let addresses = Lookup::new("seeds:7946", Ok(vec![addr(OWN), addr(2), ipv6]));
    join.handle_lookup(vec![addresses], LAST, ALONE, nobody, start);
    let now = start + ANSWER_TIMEOUT;
    join.handle_timeout(now);
    assert!(join.has_silent_seeds());
    let mut refusal = NoAnswer::from("refused");
    refusal.kind = Some(ErrorKind::ConnectionRefused);
    join.handle_failure(addr(2), &refusal, FailureKind::NoListener, now);
    assert!(!join.has_silent_seeds());
}

#[test]
fn seed_that_is_put_off_starts_no_cluster() {
    let start = Instant::now();
    let mut join = seed_join(start);
    join.handle_lookup(found(&[OWN, 2]), LAST, ALONE, nobody, start);
    join.postpone_cluster_start(start + ANSWER_TIMEOUT / 2);
    join.handle_timeout(start + ANSWER_TIMEOUT);
    assert!(!join.has_joined());
    join.handle_timeout(start + ANSWER_TIMEOUT * 3 / 2);
    assert!(join.has_joined(), "the other seed has fallen silent");
}

#[test]
fn one_of_short_and_full_name_is_enough() {
    let (short, full) = ("swim.shop.svc:7946", "swim.shop.svc.cluster.local.:7946");
    for (own, other, is_enough) in [
        (short, full, true),
        (full, short, true),
        (short, "swim.shop.svc2:7946", false),
        (short, "swim.shop.svc.cluster.local.:7947", false),
        (short, "swim.shop.svc.clusterset.local:7946", false),
        ("db:7946", "db.other-site.:7946", false),
    ] {
        let start = Instant::now();
        let mut join = join_of(&[own, other], start);
        let lookups = vec![Lookup::new(own, Ok(vec![addr(OWN)])), unresolved(other)];
        join.handle_lookup(lookups, LAST, ALONE, nobody, start);
        assert_eq!(join.has_joined(), is_enough, "{other}");
        join.handle_timeout(start + ANSWER_TIMEOUT);
        assert_eq!([!join.has_silent_seeds(), join.unanswered(ALONE).is_empty()], [is_enough; 2]);
    }
}
