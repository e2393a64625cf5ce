//! The rules: as scripts, as properties of any history, and as bytes that stay readable.

mod accounts;
mod admin_reset;
mod batches;
mod bounds;
mod checkpoints;
mod event_names;
mod fair_use;
mod golden;
mod issues;
mod projection_properties;
mod properties;
mod restored;
mod script;
mod scripts;
mod seat_outages;
mod seat_properties;
mod seat_tokens;
mod set_time;
mod tokens;
mod upgrade;
