//! Dictionary encoding for data with repeated strings: each string is written once and then referred to by number.
//!
//! For example, with a lookup table the strings `web`, `db`, the empty string and `web` are written as:
//!
//! ```text
//! 1 3 w e b   FRESH, the length and the bytes. This becomes entry 0.
//! 1 2 d b     This becomes entry 1.
//! 0           EMPTY
//! 2           FIRST + 0, which refers to entry 0.
//! ```
//!
//! The writer's table has one string per slot. After a collision, a string is simply written in full again.
//!
//! Fields are written by hand, because serde is too slow for batches of hundreds of reports.

use std::ops::Deref;

use smallvec::SmallVec;

use super::intern::text_hash;

/// Code for the empty string.
const EMPTY: u64 = 0;
/// Code for the first occurrence of a string, which is followed by its bytes.
const FRESH: u64 = 1;
/// Code for the first dictionary entry. Later entries have consecutive codes.
const FIRST: u64 = 2;
/// Maximum size of a writer's lookup table, which is enough for the strings in a thousand reports.
const MAX_SLOTS: usize = 4_096;
/// Number of strings that a reader can store without allocating. A typical report has about this many.
const INLINE_TEXTS: usize = 8;
/// A writer only looks for repeats if it expects at least this many strings. The stored bytes depend on this value, so
/// changing it requires a new format number.
const MIN_TEXTS_FOR_TABLE: usize = 8;
/// Number of payload bits in each byte of a variable-length integer.
const NUMBER_BITS: u32 = 7;
/// Set in a byte when more bytes of the number follow.
const CONTINUATION: u8 = 1 << NUMBER_BITS;

/// A string that may occur repeatedly. Once decoded, it carries its dictionary index, which lets callers avoid
/// hashing the same string twice.
#[derive(Debug, Clone, Copy, Default)]
pub struct CodedText<'a> {
    text: &'a str,
    /// One-based index in the dictionary that the string was decoded from, or 0 if it was not decoded.
    number: u16,
}

impl CodedText<'_> {
    /// Returns the zero-based index in the dictionary that the string was decoded from, if any.
    #[must_use]
    pub fn number(self) -> Option<usize> {
        usize::from(self.number).checked_sub(1)
    }
}

impl<'a> CodedText<'a> {
    #[must_use]
    pub const fn text(self) -> &'a str {
        self.text
    }
}

impl<'a> From<&'a str> for CodedText<'a> {
    fn from(text: &'a str) -> CodedText<'a> {
        CodedText { text, number: 0 }
    }
}

impl Deref for CodedText<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        self.text
    }
}

impl PartialEq for CodedText<'_> {
    fn eq(&self, other: &CodedText<'_>) -> bool {
        self.text == other.text
    }
}

impl Eq for CodedText<'_> {}

/// Writes fields sequentially.
pub struct Writer<'a, 'b> {
    to: &'b mut Vec<u8>,
    /// The dictionary: the strings that were written in full, in order.
    texts: Vec<&'a str>,
    /// Maps a hash to the index of the most recent string with that hash.
    slots: Vec<u16>,
    /// Caches the slots of strings that were decoded from another dictionary, keyed by their index in that dictionary.
    /// Each entry is the slot plus one, or 0 if the slot has not been computed yet.
    cached_slots: Vec<u16>,
}

impl<'a, 'b> Writer<'a, 'b> {
    /// Creates a writer that appends to `to`. `expected` estimates the number of strings. If it is small, no lookup
    /// table is built and every string is written in full.
    pub fn new(to: &'b mut Vec<u8>, expected: usize) -> Writer<'a, 'b> {
        let slots = if expected < MIN_TEXTS_FOR_TABLE { 0 } else { (2 * expected).next_power_of_two().min(MAX_SLOTS) };
        Writer { to, texts: Vec::new(), slots: vec![0; slots], cached_slots: Vec::new() }
    }

    /// Writes one byte.
    pub fn byte(&mut self, byte: u8) {
        self.to.push(byte);
    }

    /// Writes a variable-length integer.
    pub fn number(&mut self, mut number: u64) {
        while number >= u64::from(CONTINUATION) {
            self.to.push(number as u8 | CONTINUATION);
            number >>= NUMBER_BITS;
        }
        self.to.push(number as u8);
    }

    /// Writes length-prefixed bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.to.extend_from_slice(bytes);
    }

    /// Writes a string, or only its index if the lookup table finds an earlier occurrence.
    pub fn coded(&mut self, coded: CodedText<'a>) {
        if coded.is_empty() {
            return self.number(EMPTY);
        }

        // The table has 2^bits slots. A writer without a table skips this step.
        if let Some(bits) = self.slots.len().checked_ilog2() {
            let index = self.slot_index(coded, bits);
            let slot = &mut self.slots[index];
            // The slot may be unused or belong to another string, so the text must be compared.
            let candidate = self.texts.get(usize::from(*slot));
            if candidate.is_some_and(|known| std::ptr::eq(*known, coded.text) || **known == *coded) {
                let number = u64::from(*slot);
                return self.number(FIRST + number);
            }

            // A slot holds a 16-bit index. Once those run out, further strings are always written in full.
            if let Ok(number) = u16::try_from(self.texts.len()) {
                *slot = number;
                self.texts.push(coded.text);
            }
        }

        self.number(FRESH);
        self.bytes(coded.as_bytes());
    }

    /// Returns the slot of a string in the lookup table. A decoded string is hashed only once.
    fn slot_index(&mut self, coded: CodedText<'a>, bits: u32) -> usize {
        let from_hash = || (text_hash(&coded) >> (u64::BITS - bits)) as usize;
        let Some(number) = coded.number() else { return from_hash() };

        if number >= self.cached_slots.len() {
            // Add a few spare entries, so that the next strings need no resize.
            self.cached_slots.resize(number + INLINE_TEXTS, 0);
        }
        let known = &mut self.cached_slots[number];
        if *known == 0 {
            *known = from_hash() as u16 + 1;
        }
        usize::from(*known - 1)
    }
}

/// Reads the output of a [`Writer`], borrowing strings from the input. Methods return `None` for malformed input.
pub struct Reader<'a> {
    rest: &'a [u8],
    texts: SmallVec<&'a str, INLINE_TEXTS>,
}

impl<'a> Reader<'a> {
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, texts: SmallVec::new() }
    }

    /// Reads one byte.
    #[inline]
    pub fn byte(&mut self) -> Option<u8> {
        let (&byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(byte)
    }

    /// Reads a variable-length integer of at most 64 bits.
    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        let first = self.byte()?;
        if first & CONTINUATION == 0 {
            Some(u64::from(first))
        } else {
            self.long_number(u64::from(first & !CONTINUATION))
        }
    }

    /// Reads the remaining bytes of a multi-byte integer.
    fn long_number(&mut self, mut number: u64) -> Option<u64> {
        for shift in (NUMBER_BITS..u64::BITS).step_by(NUMBER_BITS as usize) {
            let byte = self.byte()?;
            let part = u64::from(byte & !CONTINUATION);
            // Bits that the shift would lose mean that the number has more than 64 bits.
            if part << shift >> shift != part {
                return None;
            }
            number |= part << shift;
            if byte & CONTINUATION == 0 {
                return Some(number);
            }
        }
        None
    }

    /// Reads length-prefixed bytes.
    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        let (bytes, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(bytes)
    }

    /// Reads a length-prefixed UTF-8 string.
    #[inline]
    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// Reads a string that was written by [`Writer::coded`].
    #[inline]
    pub fn coded(&mut self) -> Option<CodedText<'a>> {
        match self.number()? {
            EMPTY => Some(CodedText::default()),
            FRESH => {
                let text = self.text()?;
                self.texts.push(text);
                Some(CodedText { text, number: u16::try_from(self.texts.len()).unwrap_or_default() })
            }
            number => {
                let index = usize::try_from(number - FIRST).ok()?;
                Some(CodedText { text: self.texts.get(index)?, number: u16::try_from(index + 1).unwrap_or_default() })
            }
        }
    }

    /// Returns the unread input.
    #[must_use]
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }
}
