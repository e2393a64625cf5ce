//! What users read and type, in the same form in the APIs, the console and the command line: messages, reports, tables
//! and the syntax of their input. Nothing here needs a node, and nothing here makes a decision that is replicated.
//!
//! [`health`] defines attention items, and [`audit`] signed positions and true-up reports. The other terms are defined
//! in [`quartermaster_core::domain`].

pub mod address;
pub mod audit;
pub mod bill_changes;
pub mod borrow_proof;
pub mod build_info;
pub mod columns;
pub mod convert;
pub mod credentials;
pub mod csv;
pub mod daemons;
pub mod explanation;
pub mod fields;
pub mod health;
pub mod issuing;
pub mod license_grants;
pub mod losses;
pub mod refusal_messages;
pub mod settings;
pub mod times;
pub mod vendors;
