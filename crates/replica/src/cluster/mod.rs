//! The cluster's members: changes of the membership, the status of peers, cluster time and the calendar.

pub(crate) mod calendar;
pub(crate) mod clock;
pub(crate) mod history;
pub(crate) mod members;
pub(crate) mod outages;
pub(crate) mod peer_status;
pub(crate) mod settle;
pub(crate) mod time;
pub(crate) mod zone;
