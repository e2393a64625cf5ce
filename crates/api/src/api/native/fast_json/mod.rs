//! Reads and writes the JSON of the usage route without serde, because JSON is most of the cost of a batch. Anything
//! unusual is left to serde, like all other requests.

pub(super) mod read;
pub(super) mod write;
