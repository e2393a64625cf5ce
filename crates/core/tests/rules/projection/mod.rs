//! Tests of the read models.

mod consequences;
mod properties;
mod sources;
