//! Forming a cluster, changing its members, and surviving the faults of nodes, links and clocks.

mod addresses;
mod certificate_hosts;
mod certificates;
pub(crate) mod clocks;
mod dev;
mod failover;
mod health;
mod logs;
mod membership;
pub(crate) mod name_lookups;
mod one_name;
pub(crate) mod outages;
mod prepared;
mod replacement;
mod serve_form;
mod site_loss;
mod standby;
mod twins;
