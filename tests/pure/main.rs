//! Tests that start no process: the rules, the APIs in-process, and the architecture.

mod api;
mod architecture;
mod audit;
mod domain;
mod model;
