//! Benchmarks of frequent operations, next to foca: the codec, whole datagrams from received to
//! sent bytes, and the growth by cluster size. The kernel's time to send and receive the same
//! datagram is measured too.

use bytes::BytesMut;
use criterion::{BenchmarkId, Criterion, Throughput};
use swim_benches::loopback::Loopback;
use swim_benches::member::Agent;
use swim_benches::{Harness, Node as _, Operation, SIZES, packets, protocol};
use swim_compare::Suite;
use swim_wire::{Codec as _, ProtobufCodec};

use crate::common;

/// Number of members where the size does not matter.
const N: usize = 1_000;

fn ping_with_updates(suite: &mut Suite) {
    for operation in [Operation::Encode, Operation::Decode] {
        let mut group = suite.group(&format!("codec/{}", operation.name()));
        common::compare(&mut group, operation, N);
    }
}

/// Benchmarks a packet on a stream with all members.
fn whole_view(c: &mut Criterion) {
    let codec = ProtobufCodec::new("swim").expect("a valid cluster name");
    let mut group = c.benchmark_group("codec/whole view");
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

/// Operations, with the number of updates in their datagram.
const OPERATIONS: [(Operation, usize); 6] = [
    (Operation::Ping, 0),
    (Operation::PingKnown, 8),
    (Operation::PingFresh, 8),
    (Operation::PingFreshBusy, 8),
    (Operation::Probe, 0),
    (Operation::FailedProbe, 0),
];

fn bytes_to_bytes(suite: &mut Suite) {
    let mut loopback = Loopback::default();
    for (operation, updates) in OPERATIONS {
        let mut group = suite.group(&format!("datagram/{}", operation.name()));
        common::compare(&mut group, operation, N);
        let ping = packets::ping(1, &[(1, 1); 8][..updates]);
        group.criterion().bench_function("kernel, one datagram", |b| {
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

fn growth(suite: &mut Suite) {
    for operation in HOT {
        let mut group = suite.group(&format!("scale/{}", operation.name()));
        for n in SIZES {
            common::compare(&mut group, operation, n);
        }
    }
}

fn change_of_one_member(c: &mut Criterion) {
    let mut group = c.benchmark_group("scale/one member changes");
    for n in SIZES {
        let mut harness = None;
        group.bench_function(BenchmarkId::new(Agent::NAME, n), |b| {
            let harness = harness.get_or_insert_with(|| Harness::<Agent>::new(n));
            b.iter_custom(|times| harness.change_members(times));
        });
    }
}

pub(crate) fn benches(suite: &mut Suite) {
    ping_with_updates(suite);
    whole_view(suite.criterion());
    suite.shipped_codecs();
    bytes_to_bytes(suite);
    growth(suite);
    change_of_one_member(suite.criterion());
}
