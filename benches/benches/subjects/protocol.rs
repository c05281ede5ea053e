//! Benchmarks of `GossipProtocol`: members by name, owned messages, no codec. There is no
//! comparison, because foca has no layer without a codec.

use criterion::{BatchSize, BenchmarkId, Criterion};
use swim_benches::protocol::{alive, drain, joined_protocol};
use swim_benches::{RandomMembers, SIZES, address, name};
use swim_compare::Suite;
use swim_core::coordination::{Ring, RingMember};
use swim_core::{GossipAction, GossipMessage, GossipProtocol, MemberId};

/// Benchmarks one operation at every size, with an input that is created before the clock runs.
fn at_all_sizes<I>(
    c: &mut Criterion,
    operation: &str,
    mut input: impl FnMut(&mut RandomMembers, usize) -> I,
    mut run: impl FnMut(&mut GossipProtocol, I) -> Vec<GossipAction>,
) {
    let mut group = c.benchmark_group(format!("protocol/{operation}"));
    for n in SIZES {
        let ((mut protocol, _), mut random) = (joined_protocol(n), RandomMembers::default());
        group.bench_function(BenchmarkId::from_parameter(n), |b| {
            b.iter_batched(
                || input(&mut random, n),
                |input| run(&mut protocol, input),
                BatchSize::SmallInput,
            );
        });
    }
}

fn gossip(members: [usize; 8], version: u32) -> GossipMessage {
    GossipMessage::Gossip { updates: members.map(|member| alive(member, version)).into() }
}

fn ping(c: &mut Criterion) {
    let input = |random: &mut RandomMembers, n| {
        let from = random.member(n);
        (address(from), GossipMessage::Ping { seq: 77, from: MemberId(name(from)) })
    };
    at_all_sizes(c, "ping", input, |protocol, (from, ping)| protocol.handle_message(from, ping));
}

fn known_updates(c: &mut Criterion) {
    let input = |random: &mut RandomMembers, n| gossip(random.members(n), 0);
    let run = |protocol: &mut GossipProtocol, updates| protocol.handle_message(address(1), updates);
    at_all_sizes(c, "8 known", input, run);
}

/// The queue fills up to its limit.
fn fresh_updates(c: &mut Criterion) {
    let mut version = 0;
    let input = |random: &mut RandomMembers, n| {
        version += 1;
        gossip(random.members(n), version)
    };
    let run = |protocol: &mut GossipProtocol, updates| protocol.handle_message(address(1), updates);
    at_all_sizes(c, "8 fresh", input, run);
}

fn period_and_ack(c: &mut Criterion) {
    let run = |protocol: &mut GossipProtocol, ()| {
        let sent = protocol.tick().into_iter().find_map(|action| match action {
            GossipAction::Send { to, message: GossipMessage::Ping { seq, .. } } => Some((to, seq)),
            _ => None,
        });
        let (to, seq) = sent.expect("a member is pinged");
        let from = protocol.record_at(&to).expect("a member").id.clone();
        protocol.handle_message(to, GossipMessage::Ack { seq, from })
    };
    at_all_sizes(c, "probe round and its ack", |_, _| (), run);
}

/// Eight updates are sent in some rounds. Then eight new ones arrive, and their time counts too.
fn gossip_round(c: &mut Criterion) {
    let mut version = 0;
    let input = |random: &mut RandomMembers, n| {
        version += 1;
        gossip(random.members(n), version)
    };
    let run = |protocol: &mut GossipProtocol, updates| {
        if protocol.queue_len() < 8 {
            drain(protocol);
            protocol.handle_message(address(1), updates);
        }
        protocol.handle_timer("gossip")
    };
    at_all_sizes(c, "gossip round, 8 pending", input, run);
}

fn owner_of_key(c: &mut Criterion) {
    let mut group = c.benchmark_group("protocol/owner of a key");
    for n in SIZES {
        let ring = Ring::new((0..n).map(|member| RingMember::new(name(member))));
        let mut key = 0_u64;
        group.bench_function(BenchmarkId::from_parameter(n), |b| {
            b.iter(|| {
                key += 1;
                ring.owner(key.to_le_bytes())
            });
        });
    }
}

pub(crate) fn benches(suite: &mut Suite) {
    ping(suite.criterion());
    known_updates(suite.criterion());
    fresh_updates(suite.criterion());
    period_and_ack(suite.criterion());
    gossip_round(suite.criterion());
    owner_of_key(suite.criterion());
}
