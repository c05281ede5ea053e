//! In steady state, neither the engine allocates memory nor the way of a datagram from its bytes to
//! the bytes of the answer.

use std::time::Duration;

use allocation_counter::measure;
use swim_benches::address;
use swim_benches::engine::{alive_update, source};
use swim_benches::protocol::{alive, joined_protocol, view};
use swim_core::engine::{Engine, MemberIdx, Message, Timer};
use swim_core::{GossipMessage, MemberUpdate, Options, Time, Timers};

use swim_benches::hot::{
    FRESH_PACKETS, HotOperation, Sent, a_coordinate, datagram_fresh, datagram_known, decode,
    encode, equal_digest, gossip_round, joined, ping, ping_fresh, ping_known, probe_acked,
    probe_located,
};

const MEMBERS: usize = 1_000;

/// Counts the allocations of an operation after some repetitions.
fn allocations(mut operation: HotOperation) -> u64 {
    let mut repeat = |times| (0..times).for_each(|_| operation());
    repeat(200);
    measure(|| repeat(FRESH_PACKETS - 200)).count_total
}

#[test]
fn counter_counts_allocations() {
    assert_eq!(measure(|| drop(Box::new(1))).count_total, 1);
}

#[test]
fn hot_operations_allocate_nothing() {
    let operations = [
        ("ping", ping(MEMBERS)),
        ("ping with known updates", ping_known(MEMBERS)),
        ("ping with new updates", ping_fresh(MEMBERS)),
        ("probe round, acked", probe_acked(MEMBERS)),
        ("probe round, acked with a coordinate", probe_located(MEMBERS)),
        ("gossip round", gossip_round(MEMBERS)),
        ("digest of an equal view", equal_digest(MEMBERS)),
    ];
    for (name, operation) in operations {
        assert_eq!(allocations(operation), 0, "{name}");
    }
}

#[test]
fn refilled_queue_allocates_nothing() {
    let mut engine = joined(1..=MEMBERS, Options { timers: Timers::Named, ..Options::default() });
    let mut out = Sent::default();
    let mut fill_and_drain = |incarnation| {
        for member in 1..=200 {
            let mut updates = [alive_update(member, incarnation)];
            engine.handle_message(Time::ZERO, source(2), Message::Gossip(&mut updates), &mut out);
        }
        assert_eq!(engine.queue_len(), 200);
        while engine.queue_len() > 0 {
            engine.handle_timer(Time::ZERO, Timer::Gossip, &mut out);
        }
    };
    fill_and_drain(1);
    let info = measure(|| (2..10).for_each(&mut fill_and_drain));
    assert_eq!(info.count_total, 0);
}

#[test]
fn idle_member_allocates_nothing_in_hours() {
    let mut engine = joined(1..=MEMBERS, Options::default());
    live_until(&mut engine, Duration::from_secs(1_000));
    let probes = engine.stats().probes;
    let info = measure(|| live_until(&mut engine, Duration::from_secs(3 * 3_600)));
    assert!(engine.stats().probes > probes + 9_000, "the probes did not stop");
    assert_eq!(engine.stats().probes_failed, 0);
    assert!(engine.coordinate_of(MemberIdx(1)).is_some(), "coordinates are kept");
    assert_eq!(info.count_total, 0);
}

/// Runs an idle cluster: every ping is answered, and a member pings back.
fn live_until(engine: &mut Engine<()>, end: Duration) {
    let (mut out, end) = (Sent::default(), Time::ZERO + end);
    while let Some(now) = engine.next_timeout().filter(|now| *now < end) {
        engine.handle_timeout(now, &mut out);
        let Some((member, seq)) = out.ping.take() else { continue };
        let later = now + Duration::from_millis(1);
        let coordinate = (seq % 64 < 8).then(a_coordinate);
        let ack = Message::Ack { seq, member: Some(member), coordinate };
        engine.handle_message(later, source(member.0 as usize), ack, &mut out);
        let other = 1 + seq as usize % MEMBERS;
        engine.handle_message(later, source(other), Message::Ping { seq: 1 }, &mut out);
    }
}

#[test]
fn datagrams_allocate_nothing() {
    let operations = [
        ("encode a ping", encode(0)),
        ("encode a ping with 8 updates", encode(8)),
        ("decode a ping", decode(0)),
        ("decode a ping with 8 updates", decode(8)),
        ("answer a ping", datagram_known(0, MEMBERS)),
        ("answer a ping with 8 known updates", datagram_known(8, MEMBERS)),
        ("answer a ping with 8 fresh updates", datagram_fresh(MEMBERS)),
    ];
    for (name, operation) in operations {
        assert_eq!(allocations(operation), 0, "{name}");
    }
}

#[test]
fn short_updates_do_not_multiply_long_metadata() {
    let (mut protocol, _) = joined_protocol(3);
    let metadata = Some([("key".to_owned(), "x".repeat(60_000))].into());
    let updates = vec![MemberUpdate { metadata, ..alive(2, 1) }];
    protocol.handle_message(address(1), GossipMessage::Gossip { updates });
    let moved = MemberUpdate { address: Some(address(9)), metadata: None, ..alive(2, 2) };
    let gossip = GossipMessage::Gossip { updates: vec![moved; 100] };
    let peak = measure(|| drop(protocol.handle_message(address(1), gossip))).bytes_max;
    assert!(peak < 1_000_000, "{peak} bytes");
    assert_eq!(protocol.record_at(&address(9)).unwrap().member().metadata.len(), 1);
}

#[test]
fn new_member_causes_no_copies_of_known_ones() {
    let (mut protocol, _) = joined_protocol(MEMBERS);
    let view = view((1..=MEMBERS + 1).rev());
    let count = measure(|| drop(protocol.handle_message(address(1), view))).count_total;
    assert!(count < 50, "{count} allocations");
}
