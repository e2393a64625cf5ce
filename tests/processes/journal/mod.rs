//! Audits, and questions about the past.

mod audit;
mod past;
mod search;
