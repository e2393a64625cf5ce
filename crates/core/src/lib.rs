//! The licensing rules and what readers see of them: pure functions, without a runtime, a clock or a disk.

pub mod codec;
pub mod domain;
pub mod projection;
pub mod signing;
