//! The licensing rules and read-only views of their state. All functions are pure, and use no runtime, clock or disk.

pub mod codec;
pub mod domain;
pub mod projection;
