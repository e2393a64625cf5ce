//! Reads and writes the JSON of the usage route without serde, to save CPU time. For the measured gain, see
//! `docs/contributing/design.md`. Unusual input and all other routes use serde.

pub(super) mod read;
pub(super) mod write;
