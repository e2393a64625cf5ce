//! Opens, identifies and measures watched files.

pub(crate) mod compressed;
pub(crate) mod file;
pub(crate) mod gzip;
pub(crate) mod holes;
pub(crate) mod open_files;
pub(crate) mod syncs;
pub(crate) mod tail;
pub(crate) mod watched;
