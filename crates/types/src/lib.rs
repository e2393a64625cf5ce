//! Types and parsers that are shared by Quartermaster's server and its clients.

#![warn(missing_docs)]

pub mod api;
pub mod duration;
#[doc(hidden)]
pub mod host;
pub mod license_name;
mod log_format;
pub mod quantity;
pub mod text;
pub mod whole_number;

pub use log_format::LogFormat;
