//! Tests of the read models.

mod properties;
mod sources;
