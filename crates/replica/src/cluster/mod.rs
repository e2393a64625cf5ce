//! Coordination between nodes: bootstrap, membership, elections, upgrades, the peers' reports, cluster time and the
//! calendar.
//!
//! A *voter* is a member that counts toward majorities, whereas a *learner* only receives the log.
//!
//! *Cluster time* is the time that the leader writes into the stamps, and by which licenses and leases expire. It can
//! differ from the nodes' own clocks. To *slew* it is to correct it gradually by running faster or slower, and a *step*
//! is a jump forward. A *tick* is an empty batch that only carries a stamp.

pub(crate) mod bootstrap;
pub(crate) mod calendar;
pub(crate) mod clock;
pub(crate) mod clock_sync;
pub(crate) mod election;
pub(crate) mod history;
pub(crate) mod joint;
pub(crate) mod members;
pub(crate) mod outages;
pub(crate) mod peer_reports;
pub(crate) mod rescue_notice;
pub(crate) mod successor;
pub(crate) mod time;
pub(crate) mod timing;
pub(crate) mod upgrade;
pub(crate) mod zone;
