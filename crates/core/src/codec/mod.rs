//! The binary encoding of stored and sent values. No other module names the encoding.
//!
//! Every stored or sent value starts with a format number; decoding is bounded and takes the whole input.

pub mod archive;
pub mod blake3;
pub mod collections;
pub mod dictionary;
pub mod intern;
pub mod sha256;

use std::cell::Cell;

use bincode::config::{self, Configuration, Limit, LittleEndian, Varint};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Largest single value that is decoded, in bytes: a batch of the largest requests fits, a hostile length does not.
pub const MAX_VALUE_BYTES: usize = 256 << 20;

/// Largest scratch buffer that a thread keeps, in bytes. A larger one is freed.
const MAX_SCRATCH_BYTES: usize = 64 << 10;

const CONFIG: Configuration<LittleEndian, Varint, Limit<MAX_VALUE_BYTES>> =
    config::standard().with_limit::<MAX_VALUE_BYTES>();

/// Why bytes cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// There are no bytes.
    #[error("no bytes")]
    Empty,
    /// A format number that this binary does not read.
    #[error("format {found}, this binary reads {known}")]
    Format {
        /// The number found.
        found: u8,
        /// The number known.
        known: u8,
    },
    /// The value itself does not decode.
    #[error("{0}")]
    Value(String),
    /// Bytes are left over.
    #[error("{0} bytes left over")]
    Rest(usize),
}

/// Encodes the format number, then `value`.
///
/// # Panics
/// Never: encoding plain data into memory cannot fail.
#[must_use]
pub fn encode<T: Serialize>(format: u8, value: &T) -> Vec<u8> {
    with_encoded(format, value, <[u8]>::to_vec)
}

/// As [`encode`], into a scratch buffer: returns what `with` makes of the bytes.
///
/// # Panics
/// Never: encoding plain data into memory cannot fail.
pub fn with_encoded<T: Serialize, R>(format: u8, value: &T, with: impl FnOnce(&[u8]) -> R) -> R {
    with_written(|to| encode_into(format, value, to), with)
}

/// Returns what `with` makes of the bytes that `write` writes. Their length is known only once they are written, so
/// they go to a scratch buffer that the thread keeps, and `with` allocates only once.
pub fn with_written<R>(write: impl FnOnce(&mut Vec<u8>), with: impl FnOnce(&[u8]) -> R) -> R {
    thread_local! {
        static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    }
    // The buffer is taken out of the cell meanwhile, because `write` and `with` may call this function, too.
    let mut scratch = SCRATCH.take();
    scratch.clear();
    write(&mut scratch);
    let result = with(&scratch);
    if scratch.capacity() <= MAX_SCRATCH_BYTES {
        SCRATCH.set(scratch);
    }
    result
}

/// Appends the format number, then the encoded value.
///
/// # Panics
/// Never: encoding plain data into memory cannot fail.
pub fn encode_into<T: Serialize>(format: u8, value: &T, to: &mut impl std::io::Write) {
    to.write_all(&[format]).expect("memory takes all");
    bincode::serde::encode_into_std_write(value, to, config::standard()).expect("plain data always encodes");
}

/// Decodes the value after the format number `known`. It must take all of `bytes`.
///
/// # Errors
/// When the bytes are of another format or malformed.
pub fn decode<T: DeserializeOwned>(known: u8, bytes: &[u8]) -> Result<T, Malformed> {
    match decode_front(known, bytes)? {
        (value, []) => Ok(value),
        (_, rest) => Err(Malformed::Rest(rest.len())),
    }
}

/// Decodes the value after the format number `known`. Also returns the bytes that follow it.
///
/// # Errors
/// When the bytes are of another format or malformed.
pub fn decode_front<T: DeserializeOwned>(known: u8, bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    let (&found, value) = bytes.split_first().ok_or(Malformed::Empty)?;
    if found != known {
        return Err(Malformed::Format { found, known });
    }
    let (decoded, read) =
        bincode::serde::borrow_decode_from_slice(value, CONFIG).map_err(|error| Malformed::Value(error.to_string()))?;
    Ok((decoded, &value[read..]))
}
