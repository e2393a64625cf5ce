//! The event-sourcing engine, which turns log entries into records and records into state.
//!
//! Start with [`ledger::Ledger::apply`]. `docs/contributing/engine.md` states the contract between the engine and the
//! rules.

pub mod deadline;
pub mod deduplication;
pub mod ledger;
mod observe;
pub mod origin;
pub mod record;
pub mod replies;
