//! The request bodies of `/api/v1`.
//!
//! Nodes reject unknown fields, so fields that are unset or have their default value are not serialized. A request
//! that uses no new feature is therefore accepted by older nodes too.
//!
//! The structs are non-exhaustive, so that fields can be added. Create one with `new` or `default`, then set its
//! optional fields.

mod account;
mod cluster;
mod gate;
mod license;
mod notice;
mod oidc;
mod pool;
mod seat;

pub use account::*;
pub use cluster::*;
pub use gate::*;
pub use license::*;
pub use notice::*;
pub use oidc::*;
pub use pool::*;
pub use seat::*;

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
