//! Seats, the jobs that hold them, and their proofs.

mod borrowing;
pub(crate) mod example_program;
mod hangups;
mod outages;
mod passwords;
mod proofs;
mod seat_bindings;
mod seat_run;
mod seats;
mod shared_queue;
