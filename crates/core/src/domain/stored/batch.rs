//! The stored layout of a batch, as an entry of the Raft log: the stamp, followed by the intents.
//!
//! An entry begins with one byte for its format. The stamp and each intent are then preceded by their length, in four
//! little-endian bytes.

use bytes::Bytes;

use crate::codec::{self, Malformed};
use crate::domain::command::Intent;
use crate::domain::time::Stamp;

/// The format number of a batch in the log.
pub const BATCH_FORMAT: u8 = 1;
/// The format number of a batch once cluster time has been corrected. The stamp is followed by [`Stamp::times_set`].
const SET_TIME_FORMAT: u8 = 2;
/// The format number of the first batch after an outage, since rules version 7. Its layout is that of
/// [`SET_TIME_FORMAT`].
const OUTAGE_FORMAT: u8 = 3;

/// Encodes a batch from its stamp and its already encoded intents.
///
/// # Panics
/// Panics if an encoded intent is 4 GiB or larger, which the request size limits make impossible.
#[must_use]
pub fn encode_batch(stamp: &Stamp, intents: &[Bytes]) -> Bytes {
    let (format, head) = match stamp.times_set {
        times if stamp.after_outage => (OUTAGE_FORMAT, codec::encode(OUTAGE_FORMAT, &(stamp, times))),
        0 => (BATCH_FORMAT, codec::encode(BATCH_FORMAT, stamp)),
        times => (SET_TIME_FORMAT, codec::encode(SET_TIME_FORMAT, &(stamp, times))),
    };

    // The 5 bytes are the format and the length of the stamp.
    let size = head.len() + 5 + intents.iter().map(|intent| intent.len() + 4).sum::<usize>();
    let mut batch = Vec::with_capacity(size);
    batch.push(format);
    for part in std::iter::once(head.as_slice()).chain(intents.iter().map(Bytes::as_ref)) {
        let length = u32::try_from(part.len()).expect("a part of a batch is far below 4 GiB");
        batch.extend_from_slice(&length.to_le_bytes());
        batch.extend_from_slice(part);
    }
    Bytes::from(batch)
}

/// Decodes a batch's stamp, and returns it with an iterator that decodes the intents lazily.
///
/// # Errors
/// Returns an error if the batch is malformed, which means that the log is damaged or was written by a newer build.
pub fn open_batch(bytes: &[u8]) -> Result<(Stamp, impl Iterator<Item = Result<Intent, Malformed>>), Malformed> {
    let (&found, mut rest) = bytes.split_first().ok_or(Malformed::Empty)?;
    let stamp = match found {
        BATCH_FORMAT => codec::decode(BATCH_FORMAT, take_part(&mut rest)?)?,
        SET_TIME_FORMAT | OUTAGE_FORMAT => {
            let (stamp, times_set): (Stamp, u32) = codec::decode(found, take_part(&mut rest)?)?;
            Stamp { times_set, after_outage: found == OUTAGE_FORMAT, ..stamp }
        }
        _unknown => return Err(Malformed::Format { found, known: OUTAGE_FORMAT }),
    };

    let intents = std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        Some(take_part(&mut rest).and_then(Intent::decode))
    });
    Ok((stamp, intents))
}

/// Splits one length-prefixed part off the front of `rest`.
fn take_part<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let truncated = || Malformed::Value("the batch is truncated".to_owned());
    let (length, after) = rest.split_first_chunk::<4>().ok_or_else(truncated)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).map_err(|_too_large| truncated())?;
    let (part, after) = after.split_at_checked(length).ok_or_else(truncated)?;
    *rest = after;
    Ok(part)
}
