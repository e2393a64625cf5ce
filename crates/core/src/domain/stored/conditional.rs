//! The encoding of the inner command of a *conditional* command, which is one with a precondition such as `If-Match`.
//!
//! The inner command is stored as a byte string, so that its variant can be checked before it is decoded. Damaged bytes
//! could otherwise nest conditional commands until the stack overflows.

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

use crate::codec;
use crate::domain::command::Command;

/// The format number of the inner command.
const FORMAT: u8 = 1;
/// The stored position of [`Command::Conditional`].
const CONDITIONAL: u32 = 30;

pub(in crate::domain) fn serialize<S: Serializer>(command: &Command, to: S) -> Result<S::Ok, S::Error> {
    codec::encode(FORMAT, command).serialize(to)
}

pub(in crate::domain) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Command, D::Error> {
    let bytes = Vec::<u8>::deserialize(from)?;
    match codec::decode_front::<u32>(FORMAT, &bytes).map_err(D::Error::custom)? {
        (CONDITIONAL, _) => Err(D::Error::custom("a condition inside a condition")),
        _ => codec::decode(FORMAT, &bytes).map_err(D::Error::custom),
    }
}
