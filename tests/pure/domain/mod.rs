//! The rules: as scripts, as properties of any history, and as bytes that stay readable.

mod accounts;
mod admin_reset;
mod batches;
mod bounds;
mod checkpoints;
pub(crate) mod golden;
mod invariants;
mod projection_properties;
pub(crate) mod properties;
mod restored;
mod script;
mod scripts;
mod seat_invariants;
pub(crate) mod seat_properties;
mod set_time;
mod upgrade;
pub(crate) mod world;
