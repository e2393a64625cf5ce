//! Coordination between nodes: bootstrap, membership, elections, the peers' reports, cluster time and the calendar.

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
pub(crate) mod successor;
pub(crate) mod time;
pub(crate) mod timing;
pub(crate) mod zone;
