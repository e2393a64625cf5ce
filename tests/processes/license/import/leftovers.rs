//! The warning about copies of licenses that a server no longer has.

use std::fmt::Display;

use quartermaster_testkit::{require, wait_for};
use serde_json::{Value, json};

use super::samples::*;
use super::{import, quota_gb};
use crate::harness::Cluster;

const WARNING: &str = "is not among the server's current licenses";

fn volume(gb: u64) -> Value {
    with(splunk(), json!({"label": format!("Order {gb}"), "license_hash": format!("{gb:064}"), "quota": gb << 30}))
}

fn key(seats: u64) -> Value {
    with(immuta(), json!({"uuid": format!("key-{seats}"), "seats": seats}))
}

/// Imports the inputs, and returns the warnings about leftover licenses.
#[track_caller]
fn leftovers(cluster: &Cluster, inputs: &[&dyn Display], flags: &str) -> Vec<String> {
    let output = import(cluster, inputs, &format!("--limit-accounts {flags}"));
    output.succeeds().stderr().lines().filter(|line| line.contains(WARNING)).map(str::to_owned).collect()
}

#[test]
fn exchanged_licenses_are_named_until_they_are_removed() {
    let cluster = Cluster::start(1);
    import(&cluster, &[&splunk_list(&[60, 40, 50].map(volume))], "").succeeds();
    let exchanged = splunk_list(&[volume(200)]);

    let warnings = leftovers(&cluster, &[&exchanged], "--dry-run");
    assert_eq!(warnings.len(), 3);
    for gb in [60, 40, 50] {
        let warning = warnings.iter().find(|line| line.starts_with(&format!("warning: Splunk Order {gb} ("))).unwrap();
        assert!(warning.contains(&format!("adds {gb} GB a day")) && warning.contains("add its file"), "{warning}");
    }
    for _night in 0..2 {
        assert_eq!(leftovers(&cluster, &[&exchanged], ""), warnings);
        assert_eq!(quota_gb(&cluster), 350);
    }

    for warning in warnings {
        let advice = warning.split('`').nth(1).unwrap().strip_prefix("quartermaster ").unwrap();
        cluster.run(&format!("{advice} --yes")).succeeds();
    }
    import(&cluster, &[&exchanged], "").succeeds().does_not_print("warning");
    assert_eq!(quota_gb(&cluster), 200);
}

#[test]
fn a_server_names_only_the_leftovers_of_its_own_format() {
    let cluster = Cluster::start(1);
    cluster.run("license issue --quota 7GB --seats cad=3").succeeds();
    import(&cluster, &[&splunk_file(), &key(20), &nuix(), &elastic(json!({})), &redis()], "--limit-accounts")
        .succeeds();

    let cases: [(&dyn Display, &str); 8] = [
        (&splunk_list(&[]), "Splunk Web logs"),
        (&"<feed><totalResults>0</totalResults></feed>", "Splunk Web logs"),
        (&json!([key(30)]), "Immuta 20 seats"),
        (&json!([with(key(20), json!({"deleted": true}))]), "Immuta 20 seats"),
        (&json!([with(nuix(), json!({"shortname": "export"}))]), "12 seats of review"),
        (&json!([with(nuix(), json!({"configuredCount": 0}))]), "12 seats of review"),
        (&elastic(json!({"status": "active", "type": "basic"})), "Elasticsearch enterprise"),
        (&with(redis(), json!({"expiration_date": "2025-01-01T00:00:00Z"})), "Redis Enterprise for Acme"),
    ];
    for (input, name) in cases {
        let warnings = leftovers(&cluster, &[input], "--dry-run");
        assert!(warnings.len() == 1 && warnings[0].contains(name), "{input}: {warnings:?}");
    }
}

#[test]
fn partial_inputs_and_replacements_cause_no_warning() {
    let cluster = Cluster::start(1);
    let [east, west] = [60, 40].map(|gb| splunk_list(&[volume(gb)]));
    let renewal = splunk_file()
        .replace(&END.to_string(), &LATER_END.to_string())
        .replace(&START.to_string(), &END.to_string())
        .replace(GUID, &GUID.replace('7', "8"));

    let runs: [&[&dyn Display]; 8] = [
        &[&east, &west, &json!([key(20)]), &json!([nuix()]), &redis(), &elastic(json!({}))],
        &[&renewal],
        &[&east, &west, &renewal],
        &[&splunk_file(), &key(30), &with(nuix(), json!({"shortname": "export"}))],
        &[&east, &west, &splunk_file(), &renewal, &json!([key(20)]), &key(30)],
        &[&json!({"licenses": [elastic(json!({"type": "basic"}))["license"]]})],
        &[&with(redis(), json!({"activation_date": "2089-01-01T00:00:00Z"}))],
        &[&elastic(json!({"status": "active", "uid": "search-2"}))],
    ];
    for (number, inputs) in runs.into_iter().enumerate() {
        assert_eq!(leftovers(&cluster, inputs, ""), [""; 0], "run {number}");
    }

    let warnings = leftovers(&cluster, &[&east, &west, &splunk_file()], "");
    assert!(warnings.len() == 1 && warnings[0].contains("but will add 100 GB"), "{warnings:?}");

    let licenses = cluster.get(0, "/api/v1/licenses");
    let old = licenses["items"].as_array().unwrap().iter().find(|license| license["label"] == "Order 40").unwrap();
    let flags = format!("--instead-of {}", old["id"].as_str().unwrap());
    assert_eq!(leftovers(&cluster, &[&east, &splunk_list(&[volume(45)]), &splunk_file(), &renewal], &flags), [""; 0]);
}

#[test]
fn an_expired_copy_is_named_once_the_server_has_deleted_its_original() {
    require!(Faketime);
    let mut cluster = Cluster::start(1);
    cluster.set_clock_offset("+0");
    cluster.restart(0);

    let expires = jiff::Timestamp::now().as_second() + 1_800;
    let old = with(volume(60), json!({"expiration_time": expires}));
    let both = splunk_list(&[old, volume(40)]);
    import(&cluster, &[&both], "").succeeds();
    let current = splunk_list(&[volume(40)]);
    assert_eq!(leftovers(&cluster, &[&current], "").len(), 1);

    cluster.set_clock_offset("+40m");
    wait_for("the copy expires", || {
        let licenses = cluster.get(0, "/api/v1/licenses").to_string();
        if licenses.contains(r#""state":"expired""#) { Ok(()) } else { Err(licenses) }
    });
    assert_eq!(leftovers(&cluster, &[&both], ""), [""; 0]);
    let warnings = leftovers(&cluster, &[&current], "");
    assert!(warnings.len() == 1 && warnings[0].contains("but is still installed"), "{warnings:?}");
}
