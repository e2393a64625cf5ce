//! Dictionary encoding, for values that repeat the same texts: each text is written once, and after that only its
//! number. Fields are written one by one, for data that is too much for serde: reports by the hundred.

use std::ops::Deref;

use smallvec::SmallVec;

use super::intern::text_hash;

/// Code of the empty text.
const EMPTY: u64 = 0;
/// Code of a text that occurs for the first time. Its bytes follow.
const FRESH: u64 = 1;
/// Code of the first text in the dictionary.
const FIRST: u64 = 2;
/// Most slots in a writer's lookup table: enough for the texts in a thousand reports.
const MAX_SLOTS: usize = 4_096;
/// About the number of texts in a single report. So many are read without a heap allocation.
const INLINE_TEXTS: usize = 8;
/// From so many texts on, a writer looks for repeated ones. Stored bytes depend on it: another number needs a new format.
const MIN_TEXTS_FOR_TABLE: usize = 8;
/// Bits of a number that each of its bytes holds.
const NUMBER_BITS: u32 = 7;
/// Set in a byte when more bytes of the number follow.
const CONTINUATION: u8 = 1 << NUMBER_BITS;

/// A text that may occur repeatedly. One that was read carries its number in the dictionary, so code that has seen the
/// number before need not look at the text.
#[derive(Debug, Clone, Copy, Default)]
pub struct CodedText<'a> {
    text: &'a str,
    /// Its position in the dictionary that it was read from, counted from 1; 0 if it was not read.
    number: u16,
}

impl CodedText<'_> {
    /// Its position in the dictionary that it was read from, counted from 0, if it was read.
    #[must_use]
    pub fn number(self) -> Option<usize> {
        usize::from(self.number).checked_sub(1)
    }
}

impl<'a> CodedText<'a> {
    /// The text itself.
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

/// Writes fields one after the other.
pub struct Writer<'a, 'b> {
    to: &'b mut Vec<u8>,
    texts: Vec<&'a str>,
    /// The lookup table. For each hash: the number of the last text that had it.
    slots: Vec<u16>,
    /// For each text that was read from another dictionary, by its number there: its slot plus one, or 0 when the slot
    /// is not known yet.
    known_slots: Vec<u16>,
}

impl<'a, 'b> Writer<'a, 'b> {
    /// Appends to `to`. `expected` is about how many texts will be written: for fewer than `MIN_TEXTS_FOR_TABLE` there is no
    /// lookup table, and each text is written in full.
    pub fn new(to: &'b mut Vec<u8>, expected: usize) -> Writer<'a, 'b> {
        let slots = if expected < MIN_TEXTS_FOR_TABLE { 0 } else { (2 * expected).next_power_of_two().min(MAX_SLOTS) };
        Writer { to, texts: Vec::new(), slots: vec![0; slots], known_slots: Vec::new() }
    }

    /// One byte.
    pub fn byte(&mut self, byte: u8) {
        self.to.push(byte);
    }

    /// A number; small ones take a byte.
    pub fn number(&mut self, mut number: u64) {
        while number >= u64::from(CONTINUATION) {
            self.to.push(number as u8 | CONTINUATION);
            number >>= NUMBER_BITS;
        }
        self.to.push(number as u8);
    }

    /// Bytes, with their length.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.to.extend_from_slice(bytes);
    }

    /// A text. The writer's table finds most repeated ones, and then only the number is written.
    pub fn coded(&mut self, coded: CodedText<'a>) {
        if coded.is_empty() {
            return self.number(EMPTY);
        }
        if let Some(bits) = self.slots.len().checked_ilog2() {
            let index = self.slot_index(coded, bits);
            let slot = &mut self.slots[index];
            if self
                .texts
                .get(usize::from(*slot))
                .is_some_and(|known| std::ptr::eq(*known, coded.text) || **known == *coded)
            {
                let number = u64::from(*slot);
                return self.number(FIRST + number);
            }
            if let Ok(number) = u16::try_from(self.texts.len()) {
                *slot = number;
                self.texts.push(coded.text);
            }
        }
        self.number(FRESH);
        self.bytes(coded.as_bytes());
    }

    /// The slot of a text in the lookup table. It is computed only once for a text that was read.
    fn slot_index(&mut self, coded: CodedText<'a>, bits: u32) -> usize {
        let from_hash = || (text_hash(&coded) >> (u64::BITS - bits)) as usize;
        let Some(number) = coded.number() else { return from_hash() };
        if number >= self.known_slots.len() {
            self.known_slots.resize(number + INLINE_TEXTS, 0);
        }
        let known = &mut self.known_slots[number];
        if *known == 0 {
            *known = from_hash() as u16 + 1;
        }
        usize::from(*known - 1)
    }
}

/// Reads what a [`Writer`] wrote. Texts are borrowed from the input. `None` means that no writer wrote that.
pub struct Reader<'a> {
    rest: &'a [u8],
    texts: SmallVec<[&'a str; INLINE_TEXTS]>,
}

impl<'a> Reader<'a> {
    /// Starts at the beginning of `bytes`.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, texts: SmallVec::new() }
    }

    /// One byte.
    #[inline]
    pub fn byte(&mut self) -> Option<u8> {
        let (&byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(byte)
    }

    /// A number of 64 bits at most.
    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        let first = self.byte()?;
        if first & CONTINUATION == 0 {
            Some(u64::from(first))
        } else {
            self.long_number(u64::from(first & !CONTINUATION))
        }
    }

    /// The rest of a number that takes more than a byte.
    fn long_number(&mut self, mut number: u64) -> Option<u64> {
        for shift in (NUMBER_BITS..u64::BITS).step_by(NUMBER_BITS as usize) {
            let byte = self.byte()?;
            let part = u64::from(byte & !CONTINUATION);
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

    /// Bytes, with their length before them.
    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        let (bytes, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(bytes)
    }

    /// Bytes that are a text.
    #[inline]
    pub fn text(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// A text that [`Writer::coded`] wrote.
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

    /// The bytes that were not read yet.
    #[must_use]
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }
}
