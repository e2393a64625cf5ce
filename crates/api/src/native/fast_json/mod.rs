//! Reads and writes the JSON of the usage route without serde, because JSON is most of the cost of a batch.
//! Unusual input and all other routes use serde.

pub(super) mod read;
pub(super) mod write;
