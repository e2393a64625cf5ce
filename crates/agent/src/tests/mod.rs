//! Tests of whole agents, with real files and a simulated cluster.

mod age;
mod archives;
mod archives_and_links;
mod counters;
mod crash;
mod edits;
mod exporter;
mod exposition;
mod files;
pub(crate) mod fixture;
mod gate;
mod people;
pub(crate) mod power;
pub(crate) mod race;
mod restore;
mod rotated;
mod run;
mod sending;
mod spool;
mod status_programs;
mod tailer;
