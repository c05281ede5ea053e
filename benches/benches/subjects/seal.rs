//! Benchmarks of encryption and decryption, next to encoding and decoding the same datagram.
//!
//! The ciphers are compared with those of `ring`, and requests with HTTP/2 over rustls. The feature
//! `ring` selects that backend of swim. `aws-lc-rs` takes minutes to build, so it needs
//! `cargo bench -p swim-benches --bench seal --config 'build.rustflags=["--cfg=aws_lc"]'`.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use criterion::{BenchmarkId, Criterion};
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use swim_benches::packets;
use swim_compare::{Cell, Suite};
use swim_wire::seal::{Algorithm, Carrier, Key, Keyring, Mode, OVERHEAD, Seal};
use swim_wire::{Codec as _, ProtobufCodec};

/// Sizes in bytes: a ping without and with updates, a full datagram, a packet on a stream.
const SIZES: [usize; 4] = [64, 200, 1_400, 64 * 1024];
/// Bytes that are encrypted before they are decrypted together. They stay in the processor's cache.
const BATCH_BYTES: usize = 16 * 1024;

/// Creates a receiver and some senders with a common key.
fn members(algorithm: Algorithm, senders: usize) -> (Seal, Vec<Seal>) {
    let ring = Keyring::new(Key::generate(algorithm).expect("a random source"));
    let seal = || Seal::new("swim", ring.clone(), Mode::Require).expect("a valid cluster name");
    (seal(), (0..senders).map(|_| seal()).collect())
}

/// Creates a packet with room for the bytes that encryption adds.
fn packet(len: usize) -> BytesMut {
    let mut packet = BytesMut::with_capacity(len + OVERHEAD);
    packet.resize(len, 8);
    packet
}

/// Measures `open` only. Each packet can be decrypted once, so `seal` encrypts new ones before.
fn time_opening(
    len: usize,
    times: u64,
    mut seal: impl FnMut(&mut BytesMut),
    mut open: impl FnMut(&mut BytesMut),
) -> Duration {
    let (mut taken, mut left) = (Duration::ZERO, times as usize);
    let mut packets: Vec<_> = (0..BATCH_BYTES.div_ceil(len)).map(|_| packet(len)).collect();
    while left > 0 {
        packets.truncate(left);
        for packet in &mut packets {
            packet.truncate(len);
            seal(packet);
        }
        let start = Instant::now();
        packets.iter_mut().for_each(&mut open);
        taken += start.elapsed();
        left -= packets.len();
    }
    taken
}

/// Measures the decryption of packets from the senders in turn.
fn open(receiver: &Seal, senders: &[Seal], len: usize, times: u64, forge: bool) -> Duration {
    let mut senders = senders.iter().cycle();
    let seal = |packet: &mut BytesMut| {
        let sender = senders.next().expect("a sender");
        sender.seal(Carrier::Datagram, packet).expect("a session that goes on");
        // Another session ID, so that the receiver has no record of the session.
        packet[5] ^= u8::from(forge);
    };
    time_opening(len, times, seal, |packet| {
        assert_eq!(black_box(receiver.open(Carrier::Datagram, packet)).is_err(), forge);
    })
}

/// Measures the bare cipher of `ring`, which has no header, no sessions and no replay window.
fn open_with_ring(key: &LessSafeKey, len: usize, times: u64) -> Duration {
    let (nonce, header) = (|| Nonce::assume_unique_for_key([7; 12]), Aad::from([7; OVERHEAD - 16]));
    time_opening(
        len,
        times,
        |packet| key.seal_in_place_append_tag(nonce(), header, packet).expect("a tag"),
        |packet| assert!(black_box(key.open_in_place(nonce(), header, packet)).is_ok()),
    )
}

fn open_beside_ring(suite: &mut Suite) {
    let rows = [
        ("ping", SIZES[0], 1),
        ("ping, 100 senders", SIZES[0], 100),
        ("full datagram", SIZES[2], 1),
        ("64 KiB", SIZES[3], 1),
    ];
    for (algorithm, peer) in Algorithm::ALL.into_iter().zip([&AES_256_GCM, &CHACHA20_POLY1305]) {
        let mut group = suite.group(&format!("seal/{algorithm} beside ring"));
        let key = LessSafeKey::new(UnboundKey::new(peer, &[7; 32]).expect("a key of 32 bytes"));
        for (what, len, senders) in rows {
            let (receiver, senders) = members(algorithm, senders);
            let cell = |column| Cell::new("DECRYPTION", &format!("{algorithm}: {what}"), column);
            group.measure_in_turns(
                BenchmarkId::from_parameter(what),
                (cell("swim"), |times| open(&receiver, &senders, len, times, false)),
                (cell("ring").peer(false), |times| open_with_ring(&key, len, times)),
            );
        }
    }
}

fn seal_and_refuse(c: &mut Criterion) {
    for algorithm in Algorithm::ALL {
        let mut group = c.benchmark_group(format!("seal/{algorithm}"));
        let (receiver, senders) = members(algorithm, 1);
        for len in SIZES {
            let mut packet = packet(len);
            group.bench_function(format!("seal {len}"), |b| {
                b.iter(|| {
                    packet.truncate(len);
                    senders[0].seal(Carrier::Datagram, &mut packet).expect("a session");
                });
            });
            group.bench_function(format!("refuse forged {len}"), |b| {
                b.iter_custom(|times| open(&receiver, &senders, len, times, true));
            });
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
    open_beside_ring(suite);
    suite.encrypted_requests();
    seal_and_refuse(suite.criterion());
    other_libraries(suite.criterion());
    the_same_datagram(suite.criterion());
}
