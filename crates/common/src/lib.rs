//! The texts, tables and formats that the APIs, the console and the command line share. Nothing here needs a node.

pub mod address;
pub mod audit;
pub mod borrow_proof;
pub mod build_info;
pub mod convert;
pub mod credentials;
pub mod csv;
pub mod fields;
pub mod health;
pub mod refusal_messages;
pub mod settings;
