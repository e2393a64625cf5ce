//! The cluster's members: changes of the membership, the status of peers, cluster time and the calendar.

pub(super) mod calendar;
pub(super) mod clock;
pub(super) mod members;
pub(super) mod peer_status;
pub(super) mod settle;
pub(super) mod time;
pub(super) mod zone;
