//! Framing for the agent's files. Each frame has a length and a checksum, so that a reader can find the intact frames
//! in a truncated or damaged file.

use quartermaster_core::codec;
use quartermaster_core::codec::sha256::sha256;
use serde::Serialize;

/// Every frame begins with this, so that frames after a damaged one are found.
const MAGIC: [u8; 4] = *b"QmSp";
/// The size of a frame's header: the magic number (4 bytes), the body's length (4) and its checksum (8).
pub(crate) const HEADER: usize = 16;

/// Returns a frame with this value, encoded under a format number.
pub(crate) fn frame(format: u8, value: &impl Serialize) -> Vec<u8> {
    let body = codec::encode(format, value);
    let mut bytes = Vec::with_capacity(HEADER + body.len());
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes());
    bytes.extend_from_slice(&checksum(&body));
    bytes.extend_from_slice(&body);
    bytes
}

fn checksum(body: &[u8]) -> [u8; 8] {
    *sha256(&[body]).first_chunk().expect("a SHA-256 has 32 bytes")
}

/// Returns the body of the frame at `at`, if the frame is complete and its checksum matches.
pub(crate) fn body(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let head = bytes.get(at..at + HEADER)?;
    let length = u32::from_le_bytes(*head[4..].first_chunk::<4>()?) as usize;
    let body = bytes.get(at + HEADER..(at + HEADER).checked_add(length)?)?;
    (head[..4] == MAGIC && head[8..] == checksum(body)).then_some(body)
}

/// Returns the offset of the first intact frame after `at`.
pub(crate) fn next_after(bytes: &[u8], at: usize) -> Option<usize> {
    (at + 1..bytes.len()).find(|later| bytes[*later..].starts_with(&MAGIC) && body(bytes, *later).is_some())
}
