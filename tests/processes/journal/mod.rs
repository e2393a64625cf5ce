//! Audits, and questions about the past.

mod audit;
mod export;
mod members;
mod past;
mod search;
