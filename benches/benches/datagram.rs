//! Benchmarks of frequent operations, next to foca: the codec, whole datagrams from received to
//! sent bytes, and the growth by cluster size. The kernel's time to send and receive the same
//! datagram is measured too.
#![allow(missing_docs, reason = "criterion's macros make public items")]

mod common;

use bytes::BytesMut;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use swim_benches::loopback::Loopback;
use swim_benches::member::Agent;
use swim_benches::{Harness, Node as _, Operation, SIZES, packets, protocol};
use swim_wire::proto::{Packet, prost::Message as _};
use swim_wire::{Codec as _, Messages, ProtobufCodec};

/// Number of members where the size does not matter.
const N: usize = 1_000;

fn ping_with_updates(c: &mut Criterion) {
    for operation in [Operation::Encode, Operation::Decode] {
        let mut group = common::group(c, &format!("codec/{}", operation.name()));
        common::compare(&mut group, operation, N);
    }
}

/// Benchmarks a packet on a stream with all members.
fn whole_view(c: &mut Criterion) {
    let codec = ProtobufCodec::new("swim").expect("a valid cluster name");
    let mut group = common::group(c, "codec/whole view");
    let (view, packet) = (protocol::view(1..=N), packets::encode(&[protocol::view(1..=N)]));
    group.throughput(Throughput::Bytes(packet.len() as u64));
    let mut buffer = BytesMut::new();
    group.bench_function("encode", |b| {
        b.iter(|| {
            codec.start(&mut buffer);
            codec.append(&view, &mut buffer);
        });
    });
    let mut decoded = Vec::new();
    group.bench_function("decode", |b| {
        b.iter(|| codec.decode(&packet, &mut decoded).expect("our own packet"));
    });
}

/// Decodes the same packets with the codec and with prost's types. These do less work: they check
/// no limit, and leave addresses and states packed.
fn beside_prost(c: &mut Criterion) {
    let codec = packets::codec();
    let updates: Vec<_> = (1..=8).map(|member| (member, 1)).collect();
    for (name, packet) in [
        ("ping", packets::ping(1, &[])),
        ("ping with 8 updates", packets::ping(1, &updates)),
        ("whole view", packets::encode(&[protocol::view(1..=N)])),
    ] {
        let mut group = common::group(c, &format!("codec/beside prost/{name}"));
        group.throughput(Throughput::Bytes(packet.len() as u64));
        let (mut spare, mut copies) = (Messages::default(), Vec::new());
        group.bench_function("swim, borrowed", |b| {
            b.iter(|| {
                let mut messages = std::mem::take(&mut spare);
                codec.decode_ref(&packet, &mut copies, &mut messages).expect("our own packet");
                spare = std::hint::black_box(messages).recycle();
            });
        });
        let mut owned = Vec::new();
        group.bench_function("swim, owned", |b| {
            b.iter(|| codec.decode(&packet, &mut owned).expect("our own packet"));
        });
        group.bench_function("prost", |b| {
            b.iter(|| Packet::decode(&packet[..]).expect("our own packet"));
        });
    }
}

/// Operations, with the number of updates in their datagram.
const OPERATIONS: [(Operation, usize); 6] = [
    (Operation::Ping, 0),
    (Operation::PingKnown, 8),
    (Operation::PingFresh, 8),
    (Operation::PingFreshBusy, 8),
    (Operation::Probe, 0),
    (Operation::FailedProbe, 0),
];

fn bytes_to_bytes(c: &mut Criterion) {
    let mut loopback = Loopback::default();
    for (operation, updates) in OPERATIONS {
        let mut group = common::group(c, &format!("datagram/{}", operation.name()));
        common::compare(&mut group, operation, N);
        let ping = packets::ping(1, &[(1, 1); 8][..updates]);
        group.bench_function("kernel, one datagram", |b| {
            b.iter(|| loopback.send_and_receive(&ping));
        });
    }
}

const HOT: [Operation; 8] = [
    Operation::Ping,
    Operation::PingKnown,
    Operation::PingFresh,
    Operation::PingFreshBusy,
    Operation::Probe,
    Operation::FailedProbe,
    Operation::Gossip,
    Operation::IdleSecond,
];

fn growth(c: &mut Criterion) {
    for operation in HOT {
        let mut group = common::group(c, &format!("scale/{}", operation.name()));
        for n in SIZES {
            common::compare(&mut group, operation, n);
        }
    }
}

fn change_of_one_member(c: &mut Criterion) {
    let mut group = common::group(c, "scale/one member changes");
    for n in SIZES {
        let mut harness = None;
        group.bench_function(BenchmarkId::new(Agent::NAME, n), |b| {
            let harness = harness.get_or_insert_with(|| Harness::<Agent>::new(n));
            b.iter_custom(|times| harness.change_members(times));
        });
    }
}

criterion_group!(
    benches,
    ping_with_updates,
    whole_view,
    beside_prost,
    bytes_to_bytes,
    growth,
    change_of_one_member
);
criterion_main!(benches);
