//! Tests of the pings and tables of address validation.

use std::collections::HashMap;

use proptest::prelude::*;
use swim_core::{MemberState, MemberUpdate};

use super::*;
use crate::guard::challenge::address::PING_TIMEOUT;

const PING_LEN: usize = 30;
const SIZES: PingSizes = PingSizes { ping: PING_LEN, ack: 26 };

struct Fixture {
    validation: Validation,
    challenges: Challenges,
}

impl Fixture {
    fn new() -> Self {
        let secret = Secret::default();
        Self { validation: Validation::new(SIZES, secret), challenges: Challenges::new(secret) }
    }

    fn hold_back(
        &mut self,
        at: SocketAddr,
        update: PendingUpdate,
        budget: &mut usize,
        now: Instant,
    ) -> HoldResult {
        self.validation.hold_back(&mut self.challenges, at, update, budget, now)
    }

    fn next_step(&mut self, now: Instant) -> Option<(u64, ValidationStep)> {
        loop {
            let cookie = self.challenges.next_due(now)?.cookie;
            if let Some(step) = self.validation.advance(&mut self.challenges, cookie, true, now) {
                return Some((cookie, step));
            }
        }
    }
}

fn addr(number: u16) -> SocketAddr {
    let [high, low] = number.to_be_bytes();
    ([127, 41, high, low], 7946).into()
}

/// Creates an update from a member's address.
fn from_member(name: &str, incarnation: u64) -> PendingUpdate {
    let update = MemberUpdate {
        id: name.into(),
        state: MemberState::Alive,
        incarnation,
        address: None,
        metadata: Some(HashMap::new()),
    };
    PendingUpdate { from: addr(0), by_stream: false, reporter: Reporter::Member, update }
}

/// Creates the same update, reported by the unknown peer of this number.
fn from_unknown_peer(name: &str, peer: u16) -> PendingUpdate {
    let [high, low] = peer.to_be_bytes();
    let from = ([10, 0, high, low], 7946).into();
    PendingUpdate { from, reporter: Reporter::Unvalidated, ..from_member(name, 1) }
}

/// Reports updates in one packet with this budget. Returns the results.
fn report(
    validation: &mut Fixture,
    updates: impl IntoIterator<Item = (u16, PendingUpdate)>,
    mut budget: usize,
    now: Instant,
) -> Vec<HoldResult> {
    let mut from = (Reporter::Member, addr(0).ip());
    let mut results = Vec::new();
    for (number, update) in updates {
        from = (update.reporter, update.from.ip());
        results.push(validation.hold_back(addr(number), update, &mut budget, now));
    }
    let (reporter, host) = from;
    validation.validation.pay_for_repeats(
        &mut validation.challenges,
        reporter,
        host,
        &mut budget,
        now,
    );
    results
}

const PENDING: HoldResult = HoldResult::Pending { displaced: 0 };

/// Returns the steps that are due, without the cookies, and the last cookie.
fn steps(validation: &mut Fixture, now: Instant) -> (Vec<&'static str>, u64) {
    let mut cookie = 0;
    let due = std::iter::from_fn(|| validation.next_step(now)).map(|(latest, step)| {
        cookie = latest;
        match step {
            ValidationStep::Ping { .. } => "ping",
            ValidationStep::Stream { .. } => "stream",
            ValidationStep::Rejected { .. } => "rejected",
        }
    });
    (due.collect(), cookie)
}

#[test]
fn silent_address_gets_three_pings_then_a_stream() {
    let mut validation = Fixture::new();
    let start = Instant::now();
    assert_eq!(report(&mut validation, [(1, from_member("a", 1))], 100, start), [PENDING]);
    let mut seen = Vec::new();
    while let Some(at) = validation.challenges.next_timeout() {
        // Further updates wait without another ping.
        let results = report(&mut validation, [(1, from_member("a", 1))], 1_000, at);
        let steps = steps(&mut validation, at).0;
        seen.push(((at - start).as_millis(), steps, results[0]));
    }
    let expected = [
        (0, vec!["ping"], PENDING),
        (300, vec!["ping"], PENDING),
        (900, vec!["ping"], PENDING),
        (2_100, vec!["stream"], PENDING),
        (8_100, vec!["rejected"], PENDING),
        (10_100, vec![], HoldResult::Rejected),
    ];
    assert_eq!(seen, expected);
    validation.challenges.assert_consistent();
}

#[test]
fn pings_stay_within_packet_budget() {
    let now = Instant::now();
    for (budget, pings) in [(29, 0), (30, 1), (89, 2), (1_000, 3)] {
        let mut validation = Fixture::new();
        let results = report(&mut validation, [(1, from_member("a", 1))], budget, now);
        assert_eq!(results == [HoldResult::Dropped], pings == 0);
        let mut sent = 0;
        while let Some(at) = validation.challenges.next_timeout() {
            sent += steps(&mut validation, at).0.iter().filter(|&&step| step == "ping").count();
        }
        assert_eq!(sent, pings);
    }
}

#[test]
fn every_address_is_pinged_before_any_repeat() {
    let now = Instant::now();
    let updates = || (1..=4).map(|at| (at, from_member("a", 1)));
    let mut validation = Fixture::new();
    let results = report(&mut validation, updates(), 5 * PING_LEN, now);
    assert_eq!(results, [PENDING; 4]);
    assert_eq!(steps(&mut validation, now).0, ["ping"; 4]);
    let second = now + PING_TIMEOUT;
    assert_eq!(steps(&mut validation, second).0, ["ping", "stream", "stream", "stream"]);
    // The next packet pays for the missing pings, except for addresses that are no longer
    // pinged.
    let mut validation = Fixture::new();
    for _ in 0..9 {
        report(&mut validation, updates(), 5 * PING_LEN, now);
    }
    let mut sent = 0;
    while let Some(at) = validation.challenges.next_timeout() {
        sent += steps(&mut validation, at).0.iter().filter(|&&step| step == "ping").count();
    }
    assert_eq!(sent, 4 * MAX_PINGS);
}

#[test]
fn long_member_name_lengthens_the_ping() {
    let now = Instant::now();
    let padding = |name: &str, budget| {
        let mut validation = Fixture::new();
        let updates = [(1, from_member("a", 1)), (1, from_member(name, 1))];
        report(&mut validation, updates, budget, now);
        match validation.next_step(now) {
            Some((_, ValidationStep::Ping { padding })) => padding,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(padding(&"x".repeat(62), 1_000), 0, "3 * 30 >= 26 + 62 + 2");
    assert_eq!(padding(&"x".repeat(63), 1_000), 1);
    assert_eq!(padding(&"x".repeat(255), 1_000), 65);
    assert_eq!(padding(&"x".repeat(255), PING_LEN + 64), 0, "the budget is too small");
    assert_eq!(padding(&"x".repeat(255), PING_LEN + 65), 65);
}

#[test]
fn address_without_stream_is_rejected_at_once() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    report(&mut validation, [(1, from_member("a", 1))], PING_LEN, now);
    let (_, cookie) = steps(&mut validation, now);
    assert_eq!(Seq::read(cookie), Seq::Cookie(cookie));
    let later = now + PING_TIMEOUT;
    assert_eq!(steps(&mut validation, later).0, ["stream"]);
    validation.challenges.reschedule(cookie, Some(later));
    validation.challenges.reschedule(cookie ^ 1, Some(later));
    assert_eq!(steps(&mut validation, later).0, ["rejected"]);
    validation.challenges.assert_consistent();
}

#[test]
fn answer_validates_latest_update_of_its_sender() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    for (name, incarnation) in [("a", 2), ("b", 1), ("a", 3), ("a", 1)] {
        validation.hold_back(addr(1), from_member(name, incarnation), &mut 1_000, now);
    }
    let (_, cookie) = steps(&mut validation, now);
    let mut answered = |cookie, name: &str| {
        let (validated, rejected) = handle_answer(&mut validation.challenges, cookie, name, now);
        let version = |it: PendingUpdate| (it.update.id.0, it.update.incarnation);
        let validated = validated.into_iter().map(version).collect();
        (validated, rejected.into_iter().map(version).collect())
    };
    let nothing: (Vec<_>, Vec<_>) = (Vec::new(), Vec::new());
    assert_eq!(answered(cookie ^ 1, "a"), nothing);
    let [a, b] = [("a".to_owned(), 3), ("b".to_owned(), 1)];
    assert_eq!(answered(cookie, "a"), (vec![a], vec![b]));
    assert_eq!(answered(cookie, "b"), nothing, "the cookie is used up");
    assert_eq!(validation.challenges.next_timeout(), None);
}

#[test]
fn full_table_drops_oldest_address() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    let mut hold_back = |number, name: &str| {
        validation.hold_back(addr(number), from_member(name, 1), &mut 1_000, now)
    };
    for number in 0..Quota::MemberReports.limit() as u16 {
        assert_eq!(hold_back(number, "a"), PENDING);
    }
    assert_eq!(hold_back(5_000, "a"), HoldResult::Pending { displaced: 1 });
    for name in ["b", "c", "d"] {
        assert_eq!(hold_back(5_000, name), PENDING);
    }
    assert_eq!(hold_back(5_000, "e"), HoldResult::Pending { displaced: 1 });
    validation.challenges.assert_consistent();
    assert!(validation.challenges.find(&Target::Address(addr(0))).is_none());
    assert!(validation.challenges.find(&Target::Address(addr(1))).is_some());
}

#[test]
fn unknown_peers_displace_no_updates_from_members() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    report(&mut validation, [(1, from_member("a", 1))], 1_000, now);
    // An unknown peer reports the address first, and a member reports it afterwards.
    report(&mut validation, [(2, from_unknown_peer("b", 1))], 1_000, now);
    report(&mut validation, [(2, from_member("b", 1))], 1_000, now);
    let flood = (3..60_000).map(|at| (at, from_unknown_peer("x", at)));
    let results = flood.flat_map(|one| report(&mut validation, [one], 1_000, now));
    assert!(results.filter(|it| *it == HoldResult::Pending { displaced: 1 }).count() > 100);
    validation.challenges.assert_consistent();
    let counts =
        [Quota::UnknownReports, Quota::MemberReports].map(|it| validation.challenges.count(it));
    assert_eq!(counts, [Quota::UnknownReports.limit(), 2]);
    assert!(
        [1, 2].iter().all(|&at| validation.challenges.find(&Target::Address(addr(at))).is_some())
    );
}

#[test]
fn member_report_restarts_failed_validation() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    // Reports an address that does not answer.
    let mut report_silent = |update: PendingUpdate, now| {
        let results = report(&mut validation, [(1, update)], PING_LEN, now);
        let cookie = steps(&mut validation, now).1;
        let later = now + PING_TIMEOUT;
        if results == [PENDING] {
            assert_eq!(steps(&mut validation, later).0, ["stream"]);
            validation.challenges.reschedule(cookie, Some(later));
            assert_eq!(steps(&mut validation, later).0, ["rejected"]);
        }
        validation.challenges.assert_consistent();
        (results[0], later)
    };
    let (_, later) = report_silent(from_unknown_peer("x", 1), now);
    let (result, _) = report_silent(from_unknown_peer("a", 2), later);
    assert_eq!(result, HoldResult::Rejected);
    // The member has this address by now.
    let (result, later) = report_silent(from_member("a", 1), later);
    assert_eq!(result, PENDING);
    let (result, _) = report_silent(from_member("a", 1), later);
    assert_eq!(result, HoldResult::Rejected, "the address was pinged for a member");
}

#[test]
fn pings_for_unknown_peers_are_rate_limited() {
    let mut validation = Fixture::new();
    let mut now = Instant::now();
    let mut sent = 0;
    for at in 0..20_000 {
        report(&mut validation, [(at, from_unknown_peer("x", 7))], 1_000, now);
        now += Duration::from_millis(1);
        sent += steps(&mut validation, now).0.iter().filter(|&&step| step == "ping").count();
    }
    let most = (20 + PING_BURST.as_secs() as usize) * PINGS_PER_SECOND as usize + 1;
    assert!((most - 10..=most).contains(&sent), "{sent}");
    let other_source = [(60_000, from_unknown_peer("y", 8))];
    let results = report(&mut validation, other_source, PING_LEN, now);
    assert_ne!(results, [HoldResult::Dropped], "other sources have limits of their own");
}

#[test]
fn forged_names_do_not_displace_real_member() {
    let now = Instant::now();
    let made_up = || ["p", "q", "r", "s", "t"].map(|name| (1, from_unknown_peer(name, 9)));
    let own = || PendingUpdate { from: addr(1), ..from_unknown_peer("a", 0) };
    for update in [own(), from_member("a", 1)] {
        let mut validation = Fixture::new();
        report(&mut validation, [(1, update)], 1_000, now);
        report(&mut validation, made_up(), 1_000, now);
        let (_, cookie) = steps(&mut validation, now);
        let (validated, rejected) = handle_answer(&mut validation.challenges, cookie, "a", now);
        assert_eq!((validated.len(), rejected.len()), (1, 3));
    }
    // An attacker can also forge the source address. Then the next update about the member
    // counts.
    let mut validation = Fixture::new();
    let forged = |name| (1, PendingUpdate { from: addr(1), ..from_unknown_peer(name, 0) });
    report(&mut validation, [(1, own())], 1_000, now);
    report(&mut validation, ["p", "q", "r", "s"].map(forged), 1_000, now);
    let (_, cookie) = steps(&mut validation, now);
    assert!(!has_answered(&validation.challenges, addr(1), "a"));
    let (validated, rejected) = handle_answer(&mut validation.challenges, cookie, "a", now);
    assert_eq!((validated.len(), rejected.len()), (0, 4));
    assert!(has_answered(&validation.challenges, addr(1), "a"));
    // Other members are still validated as usual, and this one stays validated meanwhile.
    assert_eq!(report(&mut validation, [forged("u")], 1_000, now), [PENDING]);
    assert!(has_answered(&validation.challenges, addr(1), "a"));
    assert!(!has_answered(&validation.challenges, addr(1), "u"));
    validation.challenges.assert_consistent();
    while let Some(at) = validation.challenges.next_timeout() {
        steps(&mut validation, at);
    }
    assert!(!has_answered(&validation.challenges, addr(1), "a"));
}

#[test]
fn three_datagrams_are_accepted_per_ping() {
    let mut validation = Fixture::new();
    let now = Instant::now();
    let [pinged, other] = [addr(1), addr(2)];
    report(&mut validation, [(1, from_member("a", 1))], 1_000, now);
    assert!(!take_expected_answer(&mut validation.challenges, pinged), "before the first ping");

    assert_eq!(steps(&mut validation, now).0, ["ping"]);
    let accepted =
        (0..100).filter(|_| take_expected_answer(&mut validation.challenges, pinged)).count();
    assert_eq!(accepted, 3);
    assert!(
        !take_expected_answer(&mut validation.challenges, other),
        "an address that was not pinged"
    );

    let second_ping = now + PING_TIMEOUT;
    assert_eq!(steps(&mut validation, second_ping).0, ["ping"]);
    assert!(take_expected_answer(&mut validation.challenges, pinged));

    // The datagrams that are left do not outlive the validation.
    let mut is_rejected = false;
    while !is_rejected {
        let due = validation.challenges.next_timeout().expect("another step");
        is_rejected = steps(&mut validation, due).0.contains(&"rejected");
    }
    assert!(!take_expected_answer(&mut validation.challenges, pinged));
}

proptest! {
    /// The tables agree and stay within their limits after any sequence of calls.
    #[test]
    fn tables_stay_consistent(ops in prop::collection::vec((0..4u8, any::<u16>()), 1..500)) {
        let mut validation = Fixture::new();
        let mut now = Instant::now();
        let mut cookies = Vec::new();
        for (op, number) in ops {
            let name = format!("n{}", number % 7);
            match op {
                0 | 1 => {
                    let update = match op {
                        0 => from_member(&name, 1),
                        _ => from_unknown_peer(&name, number % 5),
                    };
                    let budget = usize::from(number % 200);
                    report(&mut validation, [(number % 90, update)], budget, now);
                }
                2 => {
                    let cookie = cookies.get(usize::from(number) % cookies.len().max(1));
                    let cookie = cookie.copied().unwrap_or(7);
                    handle_answer(&mut validation.challenges, cookie, name.as_str(), now);
                }
                _ => {
                    now += Duration::from_millis(u64::from(number % 300));
                    cookies.push(steps(&mut validation, now).1);
                }
            }
            take_expected_answer(&mut validation.challenges, addr(number % 90));
        }
        validation.challenges.assert_consistent();
    }
}
