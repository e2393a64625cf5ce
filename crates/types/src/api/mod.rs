//! The responses of `/api/v1`.
//!
//! They are read from nodes of every version: fields that an older one does not send are optional, and fields, states
//! and events that only a newer one knows are accepted.

#[macro_use]
mod macros;

mod account;
mod attention;
mod backup;
mod cluster;
mod error;
mod event;
mod journal;
mod license;
mod outlook;
mod pool;
mod refusal;
mod seat;
mod seat_proof;
mod settings;
mod source;
mod time;
mod usage;

pub use account::*;
pub use attention::*;
pub use backup::*;
pub use cluster::*;
pub use error::*;
pub use event::*;
pub use journal::*;
pub use license::*;
pub use outlook::*;
pub use pool::*;
pub use refusal::*;
pub use seat::*;
pub use seat_proof::*;
use serde::{Deserialize, Deserializer, Serialize};
pub use settings::*;
pub use source::*;
pub use time::*;
pub use usage::*;

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Page<T> {
    /// The items, in the list's order.
    pub items: Vec<T>,
    /// The value of `after` for the next page; `None` on the last.
    pub next: Option<String>,
    /// How many items the list has; `None` if a filter makes that unknown.
    pub total: Option<usize>,
}

/// Reads a field for which `null` and absence mean different things.
///
/// # Errors
/// When the value itself is invalid.
#[doc(hidden)]
pub fn nullable<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<Option<T>>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}
