//! Checks what a whole site tells its operator: nothing during five [`healthy`] weeks, and then each of the [`faults`].
//!
//! The agents, the API, the metrics and the alert rules are the real ones, with default settings and a simulated clock.

mod faults;
mod healthy;
mod host;
mod idle_inputs;
mod machine;
mod prometheus;
mod site;

use quartermaster_testkit::require;

use crate::site::Site;

#[test]
fn a_healthy_site_is_quiet_and_every_fault_is_named() {
    require!(Program("promtool"));

    let mut site = Site::new();
    site.phase = "five healthy weeks";
    healthy::five_weeks(&mut site);
    for (phase, simulate) in faults::ALL {
        site.phase = phase;
        simulate(&mut site);
        site.expect_recovery();
    }

    for ((phase, check), found) in &site.failures {
        eprintln!("{phase}: {check}: {found}");
    }
    assert!(site.failures.is_empty());
}
