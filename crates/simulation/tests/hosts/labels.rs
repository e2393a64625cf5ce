//! The labels of slaves whose ids are GUIDs.

use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::world::DAY_MS;
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::scenarios::{daily, host, site};
use crate::site::Site;
use crate::styles::Style;

const GUID: &str = "6A4D2A0C-5F0E-4B1B-9C3E-000000000001";

fn label(site: &Site) -> Value {
    site.ask(&format!("GET slaves/{GUID}"), Value::Null)["label"].clone()
}

/// Reports that the indexer has received 700 bytes from a firewall, and lets a day pass.
fn index_firewall(site: &mut Site) {
    let time = Timestamp::from_millis(site.cluster.now_ms()).0.format("%m-%d-%Y %H:%M:%S%.3f %z");
    let line = format!("{time} INFO  LicenseUsage - type=Usage h=\"fw-1\" idx=\"main\" i=\"{GUID}\" b=700\n");
    let host = &site.hosts[0];
    host.machine.append(&host.folder.path().join("0/logs/app.log"), line.as_bytes());
    site.settle();
    site.pass(DAY_MS);
}

#[test]
fn an_indexer_is_named_by_a_person_and_never_after_a_sender() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let mut site = site(rules, host("web-1", Style::SPLUNK));
        for _ in 0..2 {
            index_firewall(&mut site);
            assert_eq!(label(&site), GUID);
        }

        site.ask(&format!("PATCH slaves/{GUID}"), json!({"label": "indexer-1"}));
        index_firewall(&mut site);
        assert_eq!(label(&site), "indexer-1");
        assert_eq!(daily(&site), [700, 700, 700, 0]);
    }
}

#[test]
fn a_script_with_a_guid_is_named_after_its_host() {
    let site = Site::new(NEWEST_RULES, 0);
    site.ask("POST usage", json!({"slave": GUID, "sequence": 1, "rows": [{"bytes": 700, "host": "db-1"}]}));
    assert_eq!(label(&site), "db-1");
}

#[test]
fn an_agent_with_a_guid_is_named_after_its_host() {
    let mut site = site(NEWEST_RULES, host("db-1", Style::PLAIN));
    site.hosts[0].settings["slave"] = json!(GUID);
    site.hosts[0].write(700);
    site.settle();
    assert_eq!(label(&site), "db-1");
}
