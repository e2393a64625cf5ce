//! What is billed and what the statement lists after a watch has been corrected or added.

use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::Day;
use quartermaster_testkit::world::{DAY_MS, START};
use serde_json::{Value, json};

use crate::books::day;
use crate::host::paused_runtime;
use crate::scenarios::{daily, host, site, write_daily};
use crate::site::Site;
use crate::styles::Style;

/// Returns a site whose agent has watched `other.log` instead of the host's log for some days.
fn misspelled(style: Style, days: u32) -> Site {
    let mut site = site(NEWEST_RULES, host("web-1", style));
    site.hosts[0].settings["watch"][0]["path"] = json!(site.hosts[0].folder.path().join("other.log"));
    site.settle();
    write_daily(&mut site, days);
    site.settle();
    assert_eq!(listed_days(&site), Vec::from_iter(0..=days));
    site
}

fn correct(site: &mut Site) {
    site.hosts[0].settings["watch"][0] = site.hosts[0].logs[0].watch();
    site.settle();
}

fn add_watch(site: &mut Site, watch: Value) {
    site.hosts[0].settings["watch"].as_array_mut().expect("a list").push(watch);
    site.settle();
}

/// Returns the days that may lack data, counted from the host's first.
fn listed_days(site: &Site) -> Vec<u32> {
    site.gap_days("web-1").iter().map(|listed| listed - day(START) - 1).collect()
}

#[test]
fn a_corrected_watch_leaves_the_unbilled_days_listed() {
    // Without a plain file from the day before, the first billed day may be incomplete too.
    for (style, existing, unbilled, listed) in [
        (Style::PLAIN, None, 7, 7),
        (Style::SPLUNK, None, 7, 7),
        (Style { kept: 1, ..Style::PLAIN }, None, 9, 10),
        (Style::PLAIN, Some("skip"), 10, 11),
    ] {
        let mut site = misspelled(style, 10);
        site.hosts[0].settings["existing"] = json!(existing);
        correct(&mut site);
        assert_eq!(daily(&site)[..10], [vec![0; unbilled], vec![1_000; 10 - unbilled]].concat(), "{style:?}");
        assert_eq!(listed_days(&site), Vec::from_iter(0..listed), "{style:?}, {existing:?}");
    }
}

#[test]
fn the_days_before_a_corrected_watch_stay_listed_until_they_are_settled() {
    let mut site = misspelled(Style::PLAIN, 5);
    correct(&mut site);
    let adjustment = json!({"day": Day(day(START) + 1).to_string(), "pool": "web-1", "bytes": 1_000});
    paused_runtime().block_on(site.cluster.ask_with_reason("PUT usage/adjustments", adjustment, Some("estimate")));

    for days in [1, 36, 1] {
        site.pass(days * DAY_MS);
        site.settle();
        assert_eq!(listed_days(&site), [1]);
        assert_eq!(site.missing_data("web-1"), ["unreadable"]);
    }
}

#[test]
fn a_watch_that_is_corrected_in_time_leaves_no_note() {
    for style in [Style::PLAIN, Style::SPLUNK] {
        let mut site = misspelled(style, 3);
        correct(&mut site);
        assert_eq!((daily(&site), listed_days(&site)), (vec![1_000, 1_000, 1_000, 0], vec![]), "{style:?}");
    }
}

#[test]
fn a_first_log_ends_the_note_of_a_spare_host_although_its_watches_have_changed() {
    let mut site = misspelled(Style::PLAIN, 10);
    let [unused, log] = ["unused.log", "other.log"].map(|name| site.hosts[0].folder.path().join(name));
    add_watch(&mut site, json!({"path": unused}));

    site.hosts[0].machine.create(&log);
    site.settle();
    assert_eq!(listed_days(&site), [0_u32; 0]);
}

#[test]
fn an_added_watch_bills_no_final_days_and_lists_them_only_if_nothing_matched_before() {
    for (was_working, listed) in [(true, vec![]), (false, vec![0, 1])] {
        let mut site = site(NEWEST_RULES, host("web-1", Style::PLAIN));
        let other = site.hosts[0].folder.path().join("other.log");
        if was_working {
            site.hosts[0].machine.create(&other);
        }
        let watch = std::mem::replace(&mut site.hosts[0].settings["watch"][0], json!({"path": other}));
        site.settle();
        write_daily(&mut site, 5);

        add_watch(&mut site, watch);
        assert_eq!((daily(&site), listed_days(&site)), (vec![0, 0, 1_000, 1_000, 1_000, 0], listed));
    }
}
