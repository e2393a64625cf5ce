//! Encoding and decoding of values with a format number.

use std::assert_matches;

use quartermaster_core::codec::{Malformed, decode, encode};

#[test]
fn values_round_trip_and_malformed_input_is_rejected() {
    let bytes = encode(3, &(7_u64, "seven".to_owned()));
    assert_eq!(decode::<(u64, String)>(3, &bytes), Ok((7, "seven".to_owned())));
    assert_eq!(decode::<(u64, String)>(4, &bytes), Err(Malformed::Format { found: 3, known: 4 }));
    assert_eq!(decode::<(u64, String)>(3, &[]), Err(Malformed::Empty));
    assert_matches!(decode::<(u64, String)>(3, &bytes[..4]), Err(Malformed::Value(_)));
    let longer = [bytes.as_slice(), &[0]].concat();
    assert_eq!(decode::<(u64, String)>(3, &longer), Err(Malformed::Rest(1)));
}

#[test]
fn a_forged_length_is_rejected_without_allocating() {
    let hostile = [1, 253, 255, 255, 255, 255, 255, 255, 255, 127];
    assert_matches!(decode::<Vec<u8>>(1, &hostile), Err(Malformed::Value(_)));
}
