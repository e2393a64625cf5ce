//! What the installed licenses grant, how much of that is in use, and what an expiry or a change takes away.

pub mod changes;
pub mod consequences;
pub mod expiry;
pub mod licensed_use;
pub mod name;
pub mod recent_use;
pub mod timeline;
