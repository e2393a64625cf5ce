//! Usage that only the host knows to be missing, and how it reaches the statement.

use std::assert_matches;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::world::DAY_MS;
use serde_json::{Value, json};

use crate::scenarios::{daily, host};
use crate::site::Site;
use crate::styles::Style;

/// Returns a site whose agent's user may only report for `web-*`.
fn team_site(rules: Rules, name: &str, style: Style) -> Site {
    let mut site = Site::new(rules, 0);
    site.pass(DAY_MS / 2 + 1_000);
    site.create_pool("web", "web-*");
    site.create_pool("www", "www-*");
    site.ask("PATCH users/agent", json!({"slave": "web-*"}));
    site.add_host(host(name, style));
    site
}

/// Returns the slave, pool and path of each entry of missing data.
fn listed(site: &Site) -> Vec<Value> {
    let statement = site.ask("GET statement?period=recent", Value::Null);
    let entries = statement["missing_data"].as_array().into_iter().flatten();
    entries.map(|entry| json!([entry["slave"], entry["pool"], entry["path"]])).collect()
}

fn severities(site: &Site) -> Vec<Value> {
    let attention = site.ask("GET attention", Value::Null);
    let items = attention["items"].as_array().expect("a list").iter().filter(|item| item["kind"] == "missing_data");
    items.map(|item| item["severity"].clone()).collect()
}

#[test]
fn a_host_within_the_pattern_of_its_user_lacks_no_data() {
    let mut site = team_site(NEWEST_RULES, "web-3", Style::PLAIN);
    site.hosts[0].write(1_000);
    site.settle();
    assert_eq!((daily(&site), listed(&site)), (vec![1_000], vec![]));
}

#[test]
fn a_denied_host_without_usage_lacks_no_data() {
    let mut site = team_site(NEWEST_RULES, "www-3", Style::PLAIN);
    site.hosts[0].setup.is_service = true;
    site.hosts[0].run(30);
    assert_eq!(listed(&site), [Value::Null; 0]);
}

#[test]
fn a_denied_host_is_listed_in_the_pool_of_its_user_until_its_usage_is_billed() {
    for (rules, scope) in [(NEWEST_RULES, "www-*"), (NEWEST_RULES, "w*"), (OLDEST_SERVED_RULES, "w*")] {
        let mut site = team_site(rules, "www-3", Style::PLAIN);
        for _ in 0..3 {
            site.hosts[0].write(1_000);
            assert_matches!(site.hosts[0].run(60), Some(Err(_)));
            site.pass(DAY_MS);
        }
        assert_eq!(listed(&site), [json!(["web-*", "web", "the usage of www-3"])]);
        assert_eq!((site.gap_days("web-*").len(), severities(&site)), (3, vec![json!("WARN")]));

        site.ask("PATCH users/agent", json!({"slave": scope}));
        site.settle();
        assert_eq!((site.bills()["www"].values().sum::<u64>(), listed(&site)), (3_000, vec![]), "{scope}");
    }
}

#[test]
fn a_file_that_is_not_counted_is_a_doubt_until_it_is_excluded() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let mut site = team_site(rules, "web-1", Style { watch: "logs/app.log", ..Style::PLAIN });
        let (machine, other) = (site.hosts[0].machine.clone(), site.hosts[0].folder.path().join("0/logs/app.log.1"));
        machine.create(&other);
        // What it holds when the watch starts is taken for a rotation of the log.
        machine.append(&other, format!("{:099}\n", 0).as_bytes());
        site.pass(DAY_MS);
        site.hosts[0].write(1_000);
        site.settle();
        site.settle();
        assert_eq!(listed(&site), [Value::Null; 0], "an idle file lacks nothing");

        site.pass(DAY_MS);
        machine.append(&other, b"its second line\n");
        site.hosts[0].write(1_000);
        site.settle();
        let entry = [json!(["web-1", "web", format!("uncounted file {}", other.display())])];
        assert_eq!((listed(&site), severities(&site)), (entry.to_vec(), vec![json!("INFO")]));

        // The agent has tracked this file from the start, so a watch only counts what it gains from now on.
        let watches = site.hosts[0].settings["watch"].clone();
        site.hosts[0].settings["watch"].as_array_mut().unwrap().push(json!({"path": other}));
        site.settle();
        assert_eq!((daily(&site).iter().sum::<u64>(), listed(&site)), (2_100, entry.to_vec()));

        site.hosts[0].settings["watch"] = watches;
        site.hosts[0].settings["watch"][0]["exclude"] = json!(["app.log.1"]);
        site.settle();
        assert_eq!(listed(&site), [Value::Null; 0]);
    }
}

#[test]
fn watching_a_file_that_was_never_read_leaves_only_its_final_days_listed() {
    for (days, listed_days) in [(2, 0), (7, 4)] {
        let mut site = team_site(NEWEST_RULES, "web-1", Style { watch: "logs/app.log", ..Style::PLAIN });
        let machine = site.hosts[0].machine.clone();
        let other = site.hosts[0].folder.path().join("0/logs/app.1.log");
        site.hosts[0].write(1_000);
        site.settle();

        machine.create(&other);
        for day in 0..days {
            site.pass(DAY_MS / 2);
            machine.append(&other, format!("{day:0999}\n").as_bytes());
            site.hosts[0].write(1_000);
            site.settle();
            site.pass(DAY_MS / 2);
        }
        assert_eq!(site.gap_days("web-1").len(), days);

        site.hosts[0].settings["watch"].as_array_mut().unwrap().push(json!({"path": other}));
        site.settle();
        assert_eq!(site.gap_days("web-1").len(), listed_days);
        let has_everything = daily(&site).iter().sum::<u64>() == 1_000 + 2_000 * days as u64;
        assert_eq!(has_everything, listed_days == 0);
    }
}

#[test]
fn usage_that_waited_under_a_former_id_is_no_overlap() {
    let mut site = team_site(NEWEST_RULES, "www-3", Style::PLAIN);
    site.hosts[0].write(1_000);
    site.hosts[0].run(60);
    site.hosts[0].settings["slave"] = json!("web-3");
    site.hosts[0].run(60);

    site.ask("PATCH users/agent", json!({"slave": "w*"}));
    site.settle();
    let statement = site.ask("GET statement?period=recent", Value::Null);
    assert_eq!(
        json!([statement["used_bytes"], statement["possible_overlaps"], listed(&site)]),
        json!([1_000, null, []])
    );
}
