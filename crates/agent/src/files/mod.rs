//! Opens, identifies and measures watched files.
//!
//! A file's *mark* is the offset up to which it is counted, with two *fingerprints*, or hashes of a range of bytes,
//! that recognize it later. The *head* covers its first kilobyte, and the *tail* its last counted record.

pub(crate) mod binary;
pub(crate) mod compressed;
pub(crate) mod file;
pub(crate) mod gzip;
pub(crate) mod holes;
pub(crate) mod open_files;
pub(crate) mod syncs;
pub(crate) mod tail;
pub(crate) mod watched;
