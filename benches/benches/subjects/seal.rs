//! Benchmarks of encryption and decryption, next to encoding and decoding the same datagram.
//!
//! The ciphers are compared with those of `ring`. `aws-lc-rs` takes minutes to build, so it needs
//! `cargo bench -p swim-benches --bench seal --config 'build.rustflags=["--cfg=aws_lc"]'`.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use criterion::Criterion;
use swim_benches::packets;
use swim_compare::Suite;
use swim_wire::seal::{Algorithm, Carrier, Key, Keyring, Mode, OVERHEAD, Seal};
use swim_wire::{Codec as _, ProtobufCodec};

/// Sizes in bytes: a ping without and with updates, a full datagram, a packet on a stream.
const SIZES: [usize; 4] = [64, 200, 1_400, 64 * 1024];
/// Number of packets that are encrypted before they are decrypted together.
const BATCH: u64 = 256;

/// Creates two members with a common key.
fn pair(algorithm: Algorithm) -> (Seal, Seal) {
    let ring = Keyring::new(Key::generate(algorithm).expect("a random source"));
    let seal = || Seal::new("swim", ring.clone(), Mode::Require).expect("a valid cluster name");
    (seal(), seal())
}

/// Creates a packet with room for the bytes that encryption adds.
fn packet(len: usize) -> BytesMut {
    let mut packet = BytesMut::with_capacity(len + OVERHEAD);
    packet.resize(len, 8);
    packet
}

/// Measures decryption only. Each packet can be decrypted once, so new ones are encrypted before.
fn open(one: &Seal, other: &Seal, len: usize, times: u64, forge: bool) -> Duration {
    let (mut taken, mut left) = (Duration::ZERO, times);
    let mut packets: Vec<_> = (0..BATCH).map(|_| packet(len)).collect();
    while left > 0 {
        let batch = &mut packets[..left.min(BATCH) as usize];
        for packet in &mut *batch {
            packet.truncate(len);
            one.seal(Carrier::Datagram, packet).expect("a session that goes on");
            // Another session ID, so that the receiver has no record of the session.
            packet[5] ^= u8::from(forge);
        }
        let start = Instant::now();
        for packet in &mut *batch {
            let result = other.open(Carrier::Datagram, packet);
            assert_eq!(black_box(result).is_err(), forge);
        }
        taken += start.elapsed();
        left -= batch.len() as u64;
    }
    taken
}

fn seal_and_open(c: &mut Criterion) {
    for algorithm in Algorithm::ALL {
        let mut group = c.benchmark_group(format!("seal/{algorithm}"));
        let (one, other) = pair(algorithm);
        for len in SIZES {
            let mut packet = packet(len);
            group.bench_function(format!("seal {len}"), |b| {
                b.iter(|| {
                    packet.truncate(len);
                    one.seal(Carrier::Datagram, &mut packet).expect("a session that goes on");
                });
            });
            for (what, forge) in [("open", false), ("refuse forged", true)] {
                group.bench_function(format!("{what} {len}"), |b| {
                    b.iter_custom(|times| open(&one, &other, len, times, forge));
                });
            }
        }
    }
}

/// Measures the ciphers of a library with the API of `ring`.
macro_rules! seal_with {
    ($library:ident, $criterion:expr) => {{
        use $library::aead;
        for cipher in [&aead::AES_256_GCM, &aead::CHACHA20_POLY1305] {
            let mut group =
                $criterion.benchmark_group(format!("seal/{} {cipher:?}", stringify!($library)));
            let key = aead::UnboundKey::new(cipher, &[7; 32]).expect("a key of 32 bytes");
            let key = aead::LessSafeKey::new(key);
            for len in SIZES {
                let mut packet = packet(len);
                group.bench_function(format!("seal {len}"), |b| {
                    b.iter(|| {
                        let nonce = aead::Nonce::assume_unique_for_key([7; 12]);
                        let header = aead::Aad::from([7; OVERHEAD - 16]);
                        key.seal_in_place_separate_tag(nonce, header, &mut packet).expect("a tag")
                    });
                });
            }
        }
    }};
}

fn other_libraries(c: &mut Criterion) {
    seal_with!(ring, c);
    #[cfg(aws_lc)]
    seal_with!(aws_lc_rs, c);
}

/// Creates a ping with as many updates as fit an encrypted datagram of 1,400 bytes.
fn full_datagram() -> Vec<u8> {
    let updates: Vec<_> = (2..200).map(|member| (member, 1)).collect();
    let fits = |count: usize| {
        Some(packets::ping(1, &updates[..count])).filter(|it| it.len() + OVERHEAD <= 1_400)
    };
    (0..updates.len()).map_while(fits).last().expect("a ping alone fits")
}

fn the_same_datagram(c: &mut Criterion) {
    let codec = ProtobufCodec::new("swim").expect("a valid cluster name");
    let (datagram, mut messages) = (full_datagram(), Vec::new());
    let mut group = c.benchmark_group(format!("seal/codec, {} bytes", datagram.len()));
    group.bench_function("decode", |b| {
        b.iter(|| codec.decode(&datagram, &mut messages).expect("our own packet"));
    });
    codec.decode(&datagram, &mut messages).expect("our own packet");
    let mut buffer = BytesMut::new();
    group.bench_function("encode", |b| {
        b.iter(|| {
            codec.start(&mut buffer);
            messages.iter().for_each(|message| codec.append(message, &mut buffer));
        });
    });
}

pub(crate) fn benches(suite: &mut Suite) {
    seal_and_open(suite.criterion());
    other_libraries(suite.criterion());
    the_same_datagram(suite.criterion());
}
