//! Tests with many clients. Each runs alone, because it would starve the nodes of other tests.

mod logins;
mod overload;
mod seat_differential;
mod seat_jobs;
mod splunk;
