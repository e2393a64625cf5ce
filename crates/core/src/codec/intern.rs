//! Interning of frequently repeated strings, such as the file path in each report about that file.
//!
//! A string that is too long to be stored inline shares its allocation with an earlier equal string. The module can be
//! used with `#[serde(with = "…")]`, and does not change the encoding.
//!
//! Each thread has a table of fixed size, in which a string's hash selects one slot. If the slot holds an equal string,
//! that string is shared. Otherwise the new string replaces it, so the table needs neither a lock nor any cleanup.

use std::cell::RefCell;
use std::fmt;

use serde::{Deserializer, Serializer, de};
use smol_str::SmolStr;

/// Size of each thread's table, which is enough for the strings of several hundred slaves.
const SLOTS: usize = 4_096;
/// Maximum length of a string that `SmolStr` stores inline.
const MAX_INLINE_BYTES: usize = 23;
/// Maximum length of an interned string. This keeps the table below a megabyte.
const MAX_INTERNED_BYTES: usize = 128;

/// Serializes a string.
///
/// # Errors
/// Returns the serializer's error.
pub fn serialize<S: Serializer>(text: &SmolStr, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(text)
}

/// Deserializes and interns a string.
///
/// # Errors
/// Returns the deserializer's error.
pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<SmolStr, D::Error> {
    struct Text;
    impl de::Visitor<'_> for Text {
        type Value = SmolStr;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("text")
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<SmolStr, E> {
            Ok(interned(text))
        }
    }
    from.deserialize_str(Text)
}

/// Interns a string. A short string is stored inline, and a longer one may share its allocation with equal strings.
#[must_use]
pub fn interned(text: &str) -> SmolStr {
    thread_local! {
        static TABLE: RefCell<Vec<SmolStr>> = RefCell::new(vec![SmolStr::default(); SLOTS]);
    }

    if text.len() <= MAX_INLINE_BYTES || text.len() > MAX_INTERNED_BYTES {
        return text.into();
    }
    TABLE.with_borrow_mut(|table| {
        let slot = &mut table[slot_index(text)];
        if *slot != *text {
            *slot = text.into();
        }
        slot.clone()
    })
}

/// Returns the slot of a string. Strings with the same slot evict each other.
fn slot_index(text: &str) -> usize {
    usize::try_from(text_hash(text) >> (u64::BITS - SLOTS.trailing_zeros())).unwrap_or_default()
}

/// Hashes a string for lookup tables. The result is the same on every machine, and its high bits have the best
/// distribution.
///
/// The output of [`super::dictionary`] depends on this function and is part of the hash chain, so changing the function
/// requires a new format number.
#[must_use]
pub fn text_hash(text: &str) -> u64 {
    // This is 2^64 divided by the golden ratio, the usual factor in multiplicative hashing.
    const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;
    let mix = |sum: u64, word: u64| (sum ^ word).wrapping_mul(SPREAD).rotate_left(29);
    let text = text.as_bytes();

    let (words, _) = text.as_chunks::<8>();
    let sum = words.iter().fold(text.len() as u64, |sum, word| mix(sum, u64::from_le_bytes(*word)));

    // Mix in the last 8 bytes (or the whole string if it is shorter), so that the final chunk needs no padding.
    let last = text.last_chunk::<8>().map(|last| u64::from_le_bytes(*last));
    let last = last.unwrap_or_else(|| text.iter().fold(0, |last, byte| last << 8 | u64::from(*byte)));
    mix(sum, last).wrapping_mul(SPREAD)
}
