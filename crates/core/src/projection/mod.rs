//! Read-only views, implemented as pure functions of a frozen state. They never change the state, and store nothing
//! except the usage history, which is built from records.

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
