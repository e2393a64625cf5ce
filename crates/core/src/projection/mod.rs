//! Read-only views, implemented as pure functions of a frozen state. They never change the state, and store nothing
//! except the usage history, which is built from records.
//!
//! A day is *observed* if the cluster has all of its data, and *unknown* if some or all of it is missing. An observed
//! day is *provisional* while its figures can still grow.
//!
//! A *replay* shows how past usage would have fared after a change, and a *forecast* extends current trends into the
//! future. For renewals, a *verdict* says whether an amount would have been enough for the demand of a past period. It
//! is unrelated to the verdict of a source. The module `expiry` explains losses, and `source_sharing` contracts.
//!
//! [`crate::domain`] says where the other terms are defined.

pub mod about;
pub mod allowance;
pub mod breakdown;
pub mod changes;
pub mod consequences;
pub mod day_state;
pub mod demand;
pub mod expiry;
pub mod forecast;
pub mod groups;
pub mod headroom;
pub mod host_name;
pub mod hours;
pub mod license_name;
pub mod licensed_use;
pub mod messages;
pub mod missing_data;
pub mod pool_hours;
pub mod pool_usage;
pub mod pools;
pub mod seats;
pub mod select;
pub mod slave_search;
pub mod slave_usage;
pub mod slaves;
pub mod source_sharing;
pub mod sources;
pub mod statement;
pub mod subject;
pub mod top;
pub mod totals;
pub mod trail;
pub mod usage;
pub mod verdict;
pub mod what_if;
