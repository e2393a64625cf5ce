//! Interning of texts that repeat, such as a file's path in each of its reports: a text that does not fit into the
//! value itself shares the allocation of an earlier equal one. For `#[serde(with = "…")]`; written like any text.

use std::cell::RefCell;
use std::fmt;

use serde::{Deserializer, Serializer, de};
use smol_str::SmolStr;

/// Slots in each thread's table: enough for the texts in the reports of some hundred slaves.
const SLOTS: usize = 4_096;
/// Longest text that is stored in the value itself, in bytes.
const MAX_INLINE_BYTES: usize = 23;
/// Longest text that is interned, in bytes. This keeps the table below a megabyte.
const MAX_INTERNED_BYTES: usize = 128;

/// Writes a text.
///
/// # Errors
/// The serializer's error.
pub fn serialize<S: Serializer>(text: &SmolStr, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(text)
}

/// Reads a text.
///
/// # Errors
/// The deserializer's error.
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

/// Interns a text: a short one is stored in the value itself, a longer one in an allocation that equal texts may share.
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

/// The slot of a text. Texts with the same slot replace each other.
fn slot_index(text: &str) -> usize {
    usize::try_from(text_hash(text) >> (u64::BITS - SLOTS.trailing_zeros())).unwrap_or_default()
}

/// A hash for lookup tables of texts, the same on every machine. Its highest bits are the best ones. What
/// [`super::dictionary`] writes depends on it, and that is stored and part of the hash chain: another hash function
/// needs a new format number.
#[must_use]
pub fn text_hash(text: &str) -> u64 {
    const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;
    let mix = |sum: u64, word: u64| (sum ^ word).wrapping_mul(SPREAD).rotate_left(29);
    let text = text.as_bytes();
    let sum = text.as_chunks::<8>().0.iter().fold(text.len() as u64, |sum, word| mix(sum, u64::from_le_bytes(*word)));
    // The last 8 bytes again, or all of a shorter text: this avoids padding.
    let last = text.last_chunk::<8>().map(|last| u64::from_le_bytes(*last));
    let last = last.unwrap_or_else(|| text.iter().fold(0, |last, byte| last << 8 | u64::from(*byte)));
    mix(sum, last).wrapping_mul(SPREAD)
}
