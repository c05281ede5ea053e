//! Tests of the lookups and requests after the join.

use super::*;
use crate::join::seeds::after_join::*;

#[test]
fn joined_node_asks_only_unknown_seeds() {
    let now = Instant::now();
    let mut join = seed_join(now);
    assert!(join.handle_lookup(found(&[2]), LAST, ALONE, nobody, now));
    join.remember_answer(addr(2), now);
    join.live_members = 1_000_000;
    join.read_attempts(None, !ALONE, now);
    assert!(join.start_attempt().is_empty());
    assert!(join.handle_timeout(now + LOOKUP_AFTER_JOIN).is_some());
    let member = |at: &SocketAddr| *at == addr(3);
    assert!(
        !join.handle_lookup(found(&[OWN, 2, 3]), LAST, !ALONE, member, now),
        "answered before, or members"
    );
    assert!(join.handle_lookup(found(&[2, 3, 4]), LAST, !ALONE, member, now));
    assert_eq!(join.start_attempt(), [addr(4)]);
    join.read_attempts(Some(2), !ALONE, now);
    assert_eq!(join.failed_attempts(Some(2)), None, "not a failure of this node");
    assert_eq!(join.next_timeout(), Some(now + LOOKUP_IN_CLUSTER));
    assert!(
        join.handle_lookup(found(&[2, 3]), LAST, !ALONE, member, now),
        "no address is left to ask"
    );
    assert!(join.start_attempt().is_empty());
}

#[test]
fn successors_cause_few_lookups_and_requests() {
    let now = Instant::now();
    let mut join = seed_join(now);
    let seeds = [2, 3, 4, 5, 6];
    join.handle_lookup(found(&seeds), LAST, ALONE, nobody, now);
    join.read_attempts(None, !ALONE, now);
    join.handle_successor(now);
    assert_eq!(next_lookup(&mut join), now);
    assert!(join.handle_lookup(found(&seeds), LAST, !ALONE, |_| true, now));
    assert_eq!(join.start_attempt().len(), SEEDS_AFTER_SUCCESSOR);
    join.read_attempts(None, !ALONE, now);

    let usual = join.next_timeout();
    join.handle_successor(now + LOOKUP_ALONE / 2);
    assert_eq!(join.next_timeout(), usual);
    join.handle_successor(now + LOOKUP_ALONE);
    assert_eq!(join.next_timeout(), Some(now + LOOKUP_ALONE));
}

#[test]
fn successor_causes_no_request_to_a_former_address() {
    let now = Instant::now();
    let mut join = join_of(&["slow:7946", "seeds:7946"], now);
    let slow = |result| vec![Lookup::new("slow:7946", result)];
    join.handle_lookup(slow(Ok(vec![addr(2)])), !LAST, ALONE, nobody, now);
    join.handle_lookup(found(&[3]), LAST, ALONE, nobody, now);
    join.read_attempts(None, !ALONE, now);
    join.handle_successor(now);
    assert_eq!(next_lookup(&mut join), now);
    assert!(join.handle_lookup(found(&[3]), !LAST, !ALONE, |_| true, now));
    assert_eq!(join.start_attempt(), [addr(3)], "without a wait for the slow name");
    join.handle_lookup(slow(Err("timed out".into())), LAST, !ALONE, |_| true, now);
    assert_eq!(join.start_attempt(), [addr(3)]);
}

#[test]
fn successor_causes_a_request_to_the_next_srv_priority() {
    let now = Instant::now();
    let mut join = seed_join(now);
    let targets = vec![vec![addr(OWN)], vec![addr(2)]];
    let found = || vec![Lookup::by_priority("seeds:7946", targets.clone(), None)];
    join.handle_lookup(found(), LAST, ALONE, nobody, now);
    join.read_attempts(None, !ALONE, now);
    join.handle_successor(now);
    assert_eq!(next_lookup(&mut join), now);
    assert!(join.handle_lookup(found(), LAST, !ALONE, |_| true, now));
    assert_eq!(join.start_attempt(), [addr(2)]);
}

#[test]
fn eight_members_ask_a_load_balancer_again() {
    let now = Instant::now();
    for (members, expected) in [(4, 1_000..=1_000), (80, 70..=130)] {
        let mut join = seed_join(now);
        join.handle_lookup(found(&[2]), LAST, ALONE, nobody, now);
        join.remember_answer(addr(2), now);
        join.live_members = members;
        let asks = |_: &u32| {
            join.read_attempts(None, !ALONE, now);
            join.handle_lookup(found(&[2]), LAST, !ALONE, nobody, now)
        };
        let asked = (0..1_000).filter(asks).count();
        assert!(expected.contains(&asked), "{asked} of {members}");
    }
}

#[test]
fn load_balancer_is_asked_at_changing_intervals() {
    let mut now = Instant::now();
    let mut join = seed_join(now);
    let mut pauses = std::collections::BTreeSet::new();
    for round in 0..5 {
        assert!(join.handle_lookup(found(&[2]), LAST, round == 0, nobody, now));
        join.read_attempts(None, !ALONE, now);
        join.remember_answer(addr(2), now);
        let next = next_lookup(&mut join);
        assert!(pauses.insert(next - now) && next <= now + LOOKUP_AFTER_JOIN, "{pauses:?}");
        now = next;
    }
}

#[test]
fn newest_answering_address_is_remembered() {
    let now = Instant::now();
    let mut join = seed_join(now);
    let ports = 1..=MAX_ANSWERED as u16 + 1;
    let addresses: Vec<SocketAddr> = ports.map(|port| ([10, 0, 0, 2], port).into()).collect();
    let newest = *addresses.last().unwrap();
    let lookup = |addresses| vec![Lookup::new("seeds:7946", Ok(addresses))];
    assert!(join.handle_lookup(lookup(addresses.clone()), LAST, ALONE, nobody, now));
    for address in addresses {
        join.remember_answer(address, now);
    }
    join.live_members = 1_000_000;
    join.read_attempts(None, !ALONE, now);
    assert!(!join.handle_lookup(lookup(vec![newest]), LAST, !ALONE, nobody, now), "no new address");
    assert!(join.start_attempt().is_empty());
}
