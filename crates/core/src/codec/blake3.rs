//! BLAKE3, the hash function of the journal's hash chain.

use super::sha256::Hash;

/// BLAKE3 over the parts, one after the other.
#[must_use]
pub fn blake3(parts: &[&[u8]]) -> Hash {
    // The parts are joined first: BLAKE3 hashes several chunks of one contiguous input at once, but separate parts one
    // after the other. That takes a third less time for a record of 5 kB.
    ::blake3::hash(&parts.concat()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_hashed_as_one() {
        // The first expected hash is from the algorithm's own test vectors (empty input). The other input is three
        // bytes that count up.
        let (nothing, three) = (blake3(&[]), blake3(&[&[0], &[], &[1, 2]]));
        assert_eq!(nothing[..4], [0xaf, 0x13, 0x49, 0xb9]);
        assert_eq!(three[..4], [0xe1, 0xbe, 0x4d, 0x7a]);
    }
}
