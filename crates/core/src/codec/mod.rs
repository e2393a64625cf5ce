//! The binary encoding of values on disk and on the wire. No other module uses bincode directly.
//!
//! Every encoded value starts with a format number. Decoding uses bounded memory and must consume the whole input.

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

/// Maximum size of a decoded value. The limit is high enough for a batch of the largest requests, but stops a forged
/// length from exhausting memory.
pub const MAX_VALUE_BYTES: usize = 256 << 20;

/// Maximum size of the scratch buffer that a thread keeps between calls.
const MAX_SCRATCH_BYTES: usize = 64 << 10;

const CONFIG: Configuration<LittleEndian, Varint, Limit<MAX_VALUE_BYTES>> =
    config::standard().with_limit::<MAX_VALUE_BYTES>();

/// An error that occurred while decoding.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("unexpected empty input")]
    Empty,
    /// The format number is not supported by this build.
    #[error("unsupported format {found} (expected {known})")]
    Format { found: u8, known: u8 },
    /// The value is invalid.
    #[error("{0}")]
    Value(String),
    /// The value is followed by unexpected bytes.
    #[error("{0} unexpected trailing bytes")]
    Rest(usize),
}

/// Encodes the format number, then `value`.
///
/// # Panics
/// Does not panic in practice, because encoding plain data into memory cannot fail.
#[must_use]
pub fn encode<T: Serialize>(format: u8, value: &T) -> Vec<u8> {
    with_encoded(format, value, <[u8]>::to_vec)
}

/// Like [`encode`], but passes the bytes to `consume` instead of allocating a vector for them.
///
/// # Panics
/// Does not panic in practice, because encoding plain data into memory cannot fail.
pub fn with_encoded<T: Serialize, R>(format: u8, value: &T, consume: impl FnOnce(&[u8]) -> R) -> R {
    with_written(|to| encode_into(format, value, to), consume)
}

/// Calls `write` with a thread-local scratch buffer, and passes the written bytes to `consume`. This lets `consume`
/// allocate exactly once, even though the length is not known in advance.
pub fn with_written<R>(write: impl FnOnce(&mut Vec<u8>), consume: impl FnOnce(&[u8]) -> R) -> R {
    thread_local! {
        static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    }

    // Take the buffer out of the cell, because `write` and `consume` may call this function recursively.
    let mut scratch = SCRATCH.take();
    scratch.clear();
    write(&mut scratch);
    let result = consume(&scratch);

    if scratch.capacity() <= MAX_SCRATCH_BYTES {
        SCRATCH.set(scratch);
    }
    result
}

/// Appends the format number, then the encoded value.
///
/// # Panics
/// Does not panic in practice, because encoding plain data into memory cannot fail.
pub fn encode_into<T: Serialize>(format: u8, value: &T, to: &mut impl std::io::Write) {
    to.write_all(&[format]).expect("memory takes all");
    bincode::serde::encode_into_std_write(value, to, config::standard()).expect("plain data always encodes");
}

/// Decodes a value whose format number is `known`. The value must span all of `bytes`.
///
/// # Errors
/// Returns an error if the bytes are malformed or have a different format number.
pub fn decode<T: DeserializeOwned>(known: u8, bytes: &[u8]) -> Result<T, Malformed> {
    match decode_front(known, bytes)? {
        (value, []) => Ok(value),
        (_, rest) => Err(Malformed::Rest(rest.len())),
    }
}

/// Decodes a value with the format number `known`, and returns it with the remaining bytes.
///
/// # Errors
/// Returns an error if the bytes are malformed or have a different format number.
pub fn decode_front<T: DeserializeOwned>(known: u8, bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    let (&found, value) = bytes.split_first().ok_or(Malformed::Empty)?;
    if found != known {
        return Err(Malformed::Format { found, known });
    }
    let (decoded, read) =
        bincode::serde::borrow_decode_from_slice(value, CONFIG).map_err(|error| Malformed::Value(error.to_string()))?;
    Ok((decoded, &value[read..]))
}
