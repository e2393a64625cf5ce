//! Simulates hosts whose agents report usage.
//!
//! On each [`host`], programs write real [`logs`], and a [`shipper`] counts bytes. The real agent reports them with its
//! default settings, while the [`site`] causes faults and outages. The [`books`] know what was written and when the agent
//! has looked, and the [`invariants`] compare the cluster with them.

mod books;
mod files;
mod fleet;
mod host;
mod invariants;
mod known_losses;
mod labels;
mod layouts;
mod lines;
mod logs;
mod lost_state;
mod machine;
mod scenarios;
mod shared_watches;
mod shipper;
mod since_last_report;
mod site;
mod styles;
mod watches;

use quartermaster_testkit::for_each_seed;

use crate::site::Site;

#[test]
fn every_seed_bills_each_byte_once_and_on_its_day() {
    for_each_seed("--test hosts", 0..50, |seed| drop(Site::random(seed).run()));
}

#[test]
fn a_simulation_of_hosts_can_be_replayed() {
    for seed in 0..3 {
        assert_eq!(Site::random(seed).run(), Site::random(seed).run());
    }
}
