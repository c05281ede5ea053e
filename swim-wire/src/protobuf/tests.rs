//! Compares the primitives with prost, in which `u64` is a message with one varint field, and `()`
//! a message that skips all fields.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use prost::Message as _;

use super::reader::Fields;
use super::varint::{decode_varint, encode_varint, encoded_len_varint};

fn is_accepted(message: &[u8]) -> bool {
    Fields::of("test", message).all(|field| field.is_ok())
}

#[test]
fn varints_of_each_length_agree_with_prost() {
    for value in (0..64).flat_map(|bits| [1 << bits, u64::MAX >> bits]) {
        let mut bytes = Vec::new();
        encode_varint(value, &mut bytes);
        assert_eq!(bytes, value.encode_to_vec()[1..]);
        assert_eq!(encoded_len_varint(value), bytes.len());
        assert_eq!(decode_varint(&mut &bytes[..]), Some(value));
        assert_eq!(decode_varint(&mut &bytes[..bytes.len() - 1]), None);
    }
}

#[test]
fn overlong_varints_agree_with_prost() {
    for len in 0..12 {
        for last in 0..=u8::MAX {
            let field = [&[0x08][..], &vec![0x80; len], &[last]].concat();
            assert_eq!(decode_varint(&mut &field[1..]), u64::decode(&field[..]).ok());
        }
    }
}

#[test]
fn nesting_of_groups_is_limited() {
    let nested = |depth| [vec![0x0b; depth], vec![0x0c; depth]].concat();
    assert!(is_accepted(&nested(100)));
    assert!(!is_accepted(&nested(101)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn reader_accepts_the_same_fields_as_prost(
        bytes in vec(select(&[0, 1, 8, 9, 10, 11, 11, 12, 12, 13, 14, 19, 20, 0x88_u8][..]), 0..10),
    ) {
        prop_assert_eq!(is_accepted(&bytes), <()>::decode(&bytes[..]).is_ok());
    }
}
