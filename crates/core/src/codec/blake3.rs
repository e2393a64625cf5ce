//! BLAKE3, the hash function of the journal's hash chain.

use super::sha256::Hash;

/// Returns the BLAKE3 hash of the concatenated parts.
#[must_use]
pub fn blake3(parts: &[&[u8]]) -> Hash {
    // BLAKE3 hashes the chunks of one contiguous input in parallel, but hashes separate inputs sequentially.
    // Concatenating the parts first saves a third of the time for a 5 kB record.
    ::blake3::hash(&parts.concat()).into()
}
