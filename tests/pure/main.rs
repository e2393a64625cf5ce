//! Tests that start no process: the APIs in-process, audits, the model and the architecture.

mod api;
mod architecture;
mod audit;
mod model;
