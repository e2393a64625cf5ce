//! The event-sourcing engine.

pub mod checkpoint;
pub mod deadline;
pub mod deduplication;
pub mod ledger;
pub mod origin;
pub mod record;
pub mod replies;
