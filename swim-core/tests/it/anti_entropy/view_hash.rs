//! The view hash, computed as `proto/swim/v1/swim.proto` specifies it.

use swim_core::{GossipProtocol, Options};

fn mix(x: u64) -> u64 {
    let a = (x ^ x >> 30).wrapping_add(0x9e37_79b9_7f4a_7c15).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let b = (a ^ a >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    b ^ b >> 31
}

/// FNV-1a.
fn fnv(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

#[test]
fn view_hash_matches_its_specification() {
    let metadata = [("role".to_owned(), "db".to_owned())].into();
    let node = GossipProtocol::builder("n1".into(), "10.0.0.1:7946".parse().unwrap())
        .metadata(metadata)
        .options(Options { boot_epoch: 1, ..Options::default() })
        .build()
        .unwrap();

    let identity = mix(fnv(b"n1"));
    let address = [&[10, 0, 0, 1][..], &7946_u16.to_be_bytes()].concat();
    let content = mix(fnv(&address)).wrapping_add(mix(fnv(b"role\xffdb")));
    let version = mix(mix(identity ^ mix(content)).wrapping_add(1 << 32));
    assert_eq!(node.view_hash(), version);
    // `.ci/sources/promises` compares this number with the specification.
    assert_eq!(version, 0x24f0_44f8_3faa_a7e9);
}
