//! The HTTP APIs. This crate opens no sockets: it turns a parsed request into a response.

pub mod api;
pub mod auth;
pub mod backup;

pub use quartermaster_common::{audit, build_info, csv, fields, health, settings};
