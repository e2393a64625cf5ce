//! The HTTP APIs, and the code that they share with the console and the command line. This crate opens no sockets: it
//! turns a parsed request into a response.

pub mod api;
pub mod audit;
pub mod auth;
pub mod backup;
pub mod build_info;
pub mod csv;
pub mod fields;
pub mod health;
pub mod settings;
