//! The event-sourcing engine, which turns log entries into records and records into state.
//!
//! Start with [`ledger::Ledger::apply`]. `docs/contributing/engine.md` states the contract between the engine and the
//! rules.
//!
//! A record's *position* (`seq`) is its number in the journal, starting at 1. Its *class* says how long it is kept.
//! *Audit records*, such as edits, logins and checkouts, are kept forever. *Bulk records*, also called usage records,
//! are the frequent ones, such as usage reports and heartbeats. They are deleted once they reach an age or size limit.
//!
//! Each class forms a hash *chain*: a record is hashed together with the previous hash, so that a later change can be
//! detected. There are two chains, so that bulk records can be deleted without breaking the audit chain. The latest
//! hash of a chain is its *head*, and the journal's *digest* combines both heads.
//!
//! A client can choose an *idempotency key* for a write, and send it again when it retries, so that the write is
//! applied only once.

pub mod deadline;
pub mod deduplication;
pub mod ledger;
mod observe;
pub mod origin;
pub mod record;
pub mod replies;
