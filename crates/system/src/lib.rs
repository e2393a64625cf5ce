//! What nodes and commands need from the machine that they run on: files, disk space, certificates, time zones and logs.

pub mod durable;
pub mod identity;
pub mod logging;
pub mod open_files;
pub mod room;
pub mod space;
pub mod stderr;
pub mod systemd;
pub mod zone;
