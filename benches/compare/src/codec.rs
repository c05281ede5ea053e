//! Benchmarks of codecs: each encodes and decodes the same messages.

use std::hint::black_box;
use std::time::Instant;

use bytes::BytesMut;
use criterion::{BenchmarkId, Criterion, Throughput};
use swim_benches::{packets, protocol};
use swim_core::GossipMessage;
use swim_wire::proto::{Packet, prost::Message as _};
use swim_wire::{Codec, Messages};

use crate::group::Group;
use crate::table::{Cell, Figure, Table};

pub(crate) const PROST: &str = "prost";
const SECTION: &str = "CODEC";
const REJECTED: &str = "a codec decodes its own packet";

/// The messages of one packet.
struct Content {
    /// Its name in the names of benchmarks.
    id: &'static str,
    /// Its name in the table.
    label: &'static str,
    messages: Vec<GossipMessage>,
}

fn contents() -> [Content; 3] {
    let updates: Vec<_> = (1..=8).map(|member| (member, 1)).collect();
    let ping = |updates| packets::decode(&packets::ping(1, updates));
    let view = vec![protocol::view(1..=1_000)];
    [
        Content { id: "ping", label: "ping", messages: ping(&[]) },
        Content { id: "ping with 8 updates", label: "ping + 8 updates", messages: ping(&updates) },
        Content { id: "whole view", label: "1000 members", messages: view },
    ]
}

pub(crate) fn bench(criterion: &mut Criterion, table: &mut Table, name: &str, codec: &impl Codec) {
    for content in &contents() {
        let encode = |packet: &mut BytesMut| {
            codec.start(packet);
            black_box(&content.messages).iter().for_each(|message| codec.append(message, packet));
        };
        let mut packet = BytesMut::new();
        encode(&mut packet);
        let mut benches = PacketBenches { criterion, table, name, content, len: packet.len() };

        let mut buffer = BytesMut::new();
        benches.encode(|| encode(black_box(&mut buffer)));
        let mut owned = Vec::new();
        benches.measure(&format!("{name}, owned"), "decode", || {
            codec.decode(black_box(&packet), &mut owned).expect(REJECTED)
        });
        let (mut spare, mut copies) = (Messages::default(), Vec::new());
        benches.measure(&format!("{name}, borrowed"), "decode borrowed", || {
            let mut messages = std::mem::take(&mut spare);
            codec.decode_ref(black_box(&packet), &mut copies, &mut messages).expect(REJECTED);
            spare = black_box(messages).recycle();
        });
    }
}

/// Measures prost's types with the packets of swim's codec. They do less work: they check no limit,
/// and leave addresses and states packed.
pub(crate) fn bench_prost(criterion: &mut Criterion, table: &mut Table) {
    for content in &contents() {
        let packet = packets::encode(&content.messages);
        let decode = || Packet::decode(black_box(&packet[..])).expect(REJECTED);
        let decoded = decode();
        let len = decoded.encoded_len();
        let mut benches = PacketBenches { criterion, table, name: PROST, content, len };

        let mut buffer = Vec::new();
        benches.encode(|| {
            buffer.clear();
            black_box(&decoded).encode(black_box(&mut buffer)).expect("a vector grows");
        });
        benches.measure(PROST, "decode", decode);
    }
}

/// The benchmarks of one codec with one packet of `len` bytes.
struct PacketBenches<'a> {
    criterion: &'a mut Criterion,
    table: &'a mut Table,
    name: &'a str,
    content: &'a Content,
    len: usize,
}

impl PacketBenches<'_> {
    /// Measures the encoding. If it has run, the table also gets the size of the packet.
    fn encode(&mut self, encode: impl FnMut()) {
        self.measure(&format!("{}, encode", self.name), "encode", encode);
        if self.table.get(&self.cell("encode")).is_some() {
            self.table.set(self.cell("size"), Figure::Bytes(self.len));
        }
    }

    fn measure<R>(&mut self, id: &str, row: &str, mut operation: impl FnMut() -> R) {
        let (cell, name) = (self.cell(row), format!("codec/beside prost/{}", self.content.id));
        let cell = if self.name == PROST { cell.peer(false) } else { cell };
        let mut group = Group::new(self.criterion, self.table, &name);
        group.criterion().throughput(Throughput::Bytes(self.len as u64));
        group.measure(BenchmarkId::from_parameter(id), cell, |times| {
            let start = Instant::now();
            (0..times).for_each(|_| drop(black_box(operation())));
            start.elapsed()
        });
    }

    fn cell(&self, row: &str) -> Cell {
        Cell::new(SECTION, &format!("{}: {row}", self.content.label), self.name)
    }
}
