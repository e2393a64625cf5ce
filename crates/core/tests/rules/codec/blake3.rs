//! BLAKE3 against its test vectors.

use quartermaster_core::codec::blake3::blake3;

#[test]
fn parts_are_concatenated() {
    // The first expected hash is from the algorithm's own test vectors (empty input). The other input is three
    // bytes that count up.
    let (nothing, three) = (blake3(&[]), blake3(&[&[0], &[], &[1, 2]]));
    assert_eq!(nothing[..4], [0xaf, 0x13, 0x49, 0xb9]);
    assert_eq!(three[..4], [0xe1, 0xbe, 0x4d, 0x7a]);
}
