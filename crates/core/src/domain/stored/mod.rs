//! The layouts of stored data.

pub mod intent;
