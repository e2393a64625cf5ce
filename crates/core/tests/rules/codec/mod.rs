//! Tests of the binary encodings and hash functions.

mod blake3;
mod dictionary;
mod intern;
mod sha256;
mod values;
