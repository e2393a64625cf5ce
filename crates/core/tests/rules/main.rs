//! All tests of the core crate. The library has no unit tests, because they would need a second optimized build of it.

mod accounting;
mod accounts;
mod admin_reset;
mod batches;
mod bounds;
mod checkpoints;
mod codec;
mod domain;
mod event_names;
mod fair_use;
mod gates;
mod golden;
mod issues;
mod oidc;
mod projection;
mod properties;
mod restored;
mod script;
mod scripts;
mod seat_outages;
mod seat_properties;
mod seat_tokens;
mod set_time;
mod signing;
mod tokens;
mod upgrade;
