//! The request and response bodies of `/api/v1`.
//!
//! New fields are optional, because nodes of the previous release do not send them. Unknown fields, states and events
//! from newer nodes are accepted.
//!
//! `docs/reference/glossary.md` defines the product's terms.

// The terms that the glossary lacks are defined in the `domain` and `projection` modules of `crates/core`.

#[macro_use]
mod macros;

mod account;
mod attention;
mod backup;
mod closing;
mod cluster;
mod correction;
mod error;
mod event;
mod gate;
mod headroom;
mod journal;
mod license;
mod missing_data;
mod oidc;
mod outlook;
mod period;
mod pool;
mod refusal;
mod renewal;
mod request;
mod seat;
mod seat_binding;
mod seat_proof;
mod settings;
mod source;
mod source_feature;
mod source_verdict;
mod statement;
mod time;
mod usage;

pub use account::*;
pub use attention::*;
pub use backup::*;
pub use closing::*;
pub use cluster::*;
pub use correction::*;
pub use error::*;
pub use event::*;
pub use gate::*;
pub use headroom::*;
pub use journal::*;
pub use license::*;
pub use missing_data::*;
pub use oidc::*;
pub use outlook::*;
pub use period::*;
pub use pool::*;
pub use refusal::*;
pub use renewal::*;
pub use request::*;
pub use seat::*;
pub use seat_binding::*;
pub use seat_proof::*;
use serde::{Deserialize, Deserializer, Serialize};
pub use settings::*;
pub use source::*;
pub use source_feature::*;
pub use source_verdict::*;
pub use statement::*;
pub use time::*;
pub use usage::*;

/// The response header that warns of a consequence of a successful request. Its value is UTF-8, and it can be repeated.
pub const WARNING_HEADER: &str = "quartermaster-warning";

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Page<T> {
    /// The items on this page, in list order.
    pub items: Vec<T>,
    /// The value to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<String>,
    /// Total number of items in the list; `None` if a filter was applied and the total is unknown.
    pub total: Option<usize>,
}

/// Deserializes a field that distinguishes `null` from absence.
///
/// # Errors
/// Fails if the value is invalid.
#[doc(hidden)]
pub fn nullable<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<Option<T>>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}
