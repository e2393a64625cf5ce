//! Short random identifiers, for idempotency keys and for the epochs in which a slave numbers its reports.
//!
//! The journal stores both with every usage report, and random text does not compress, so full UUIDs would waste disk
//! space. This module is not part of the crate's stable API.

use uuid::Uuid;

const ALPHABET: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// This many characters hold 65 bits. An id only has to be unique within one account or slave.
const LENGTH: u32 = 11;

/// Returns a new identifier.
#[must_use]
pub fn random() -> String {
    from_uuid(Uuid::new_v4())
}

/// Returns the lowest 11 digits of a random UUID in base 62. A UUID has a few fixed bits, but 62 is not a power of two,
/// so the digits depend on all of its bits, and every result remains possible.
#[must_use]
pub fn from_uuid(uuid: Uuid) -> String {
    let base = ALPHABET.len() as u128;
    (0..LENGTH).map(|place| char::from(ALPHABET[(uuid.as_u128() / base.pow(place) % base) as usize])).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn an_id_has_room_for_64_bits_and_depends_on_every_bit_of_its_uuid() {
        let letters: BTreeSet<_> = ALPHABET.iter().collect();
        assert!((letters.len() as u128).pow(LENGTH) >= 1 << 64);

        let ids: BTreeSet<_> = (0..128).map(|bit| from_uuid(Uuid::from_u128(1 << bit))).collect();
        assert_eq!(ids.len(), 128);
        assert_eq!(from_uuid(Uuid::from_u128(61 + 10 * 62)), "zA000000000");
    }
}
