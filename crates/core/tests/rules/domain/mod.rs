//! Tests of the data structures that the rules are built on.

mod holds;
mod sequence;
mod slave_cache;
mod slave_patterns;
mod slave_spelling;
mod slave_table;
mod time;
