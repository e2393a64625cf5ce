//! `license issue`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use quartermaster_testkit::Output;
use serde_json::{Value, json};

use crate::harness::{ADMIN, Cluster, PASSWORD};
use crate::seat::example_program::{customer, license};

const KEY: &str = ".config/quartermaster/issuer.pem";

/// Runs `license issue` for a user whose home directory is `home`.
fn issue_as(cluster: &Cluster, user: &str, home: &str, flags: &str) -> Output {
    cluster.command(&format!("license issue -o json --user {user} {flags}")).env("HOME", cluster.path(home)).run()
}

fn issue(cluster: &Cluster, home: &str, flags: &str) -> Value {
    issue_as(cluster, ADMIN, home, flags).succeeds().json()
}

fn seats(cluster: &Cluster, seat_type: &str) -> Value {
    cluster.get(0, &format!("/api/v1/seats/{seat_type}"))["count"].clone()
}

/// Counts the items of a list, except for the built-in license that every new cluster has.
fn count(cluster: &Cluster, list: &str) -> usize {
    let page = cluster.get(0, &format!("/api/v1/{list}"));
    page["items"].as_array().expect("a list").iter().filter(|item| item["format"] != "builtin").count()
}

#[test]
fn sets_the_amount_instead_of_adding_to_it() {
    let cluster = Cluster::start(1);
    let first = issue(&cluster, "home", "--seats sim=4 --quota 100GB");
    assert_eq!(first["key"]["created"], true);
    assert_eq!(fs::metadata(cluster.path("home").join(KEY)).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(seats(&cluster, "sim"), 4);
    let session = cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim"}))["seat"].clone();

    let again = issue(&cluster, "home", "--seats sim=4");
    assert_eq!(again["items"][0]["action"], "unchanged");
    assert_eq!(again["items"][0]["license"]["id"], first["items"][1]["license"]["id"]);

    // An earlier amount can be set again, and other seat types and the quota are left alone.
    for (flags, expected) in [("--seats sim=6,cad=2", 6), ("--seats sim=4", 4), ("--quota 50GB", 4)] {
        assert_eq!(issue(&cluster, "home", flags)["items"][0]["action"], "replaced");
        assert_eq!(seats(&cluster, "sim"), expected);
    }
    assert_eq!(seats(&cluster, "cad"), 2);
    assert_eq!(cluster.get(0, "/api/v1/stacks/enterprise")["quota_bytes"], 50_u64 << 30);
    assert_eq!((count(&cluster, "licenses"), count(&cluster, "keys")), (3, 1));

    // Another machine has another key, and still replaces the license.
    issue(&cluster, "laptop", "--seats sim=5");
    assert_eq!(seats(&cluster, "sim"), 5);
    assert_eq!(cluster.get(0, &format!("/api/v1/sessions/{session}"))["state"], "held");

    cluster.run("license revoke local-seats-sim --series --yes").succeeds();
    issue(&cluster, "laptop", "--seats sim=3");
    assert_eq!(seats(&cluster, "sim"), 3);
}

#[test]
fn concurrent_runs_create_one_key_and_one_license() {
    let cluster = Cluster::start(1);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| issue(&cluster, "home", "--seats sim=4"));
        }
    });
    assert_eq!((count(&cluster, "licenses"), count(&cluster, "keys")), (1, 1));
}

#[test]
fn dry_runs_and_invalid_amounts_change_nothing() {
    let cluster = Cluster::start(1);
    assert_eq!(issue(&cluster, "home", "--seats sim=4 --dry-run")["items"][0]["action"], "created");
    assert!(!cluster.path("home").exists());
    for flags in ["", "--seats sim", "--seats sim=0", "--seats =4", "--seats a=1,a=2", "--quota 0", "--quota x"] {
        issue_as(&cluster, ADMIN, "home", flags).exits(2);
    }
    issue_as(&cluster, ADMIN, "home", "--quota 1GB --seats sim=9999999999").fails();
    assert!(!cluster.path("home").join(KEY).exists());
    assert_eq!((count(&cluster, "licenses"), count(&cluster, "keys")), (0, 0));

    issue(&cluster, "home", "--seats sim=4");
    let preview = issue(&cluster, "home", "--seats sim=6 --dry-run");
    assert_eq!(preview["items"][0]["license"]["terms"][0]["count"], 6);
    assert_eq!(seats(&cluster, "sim"), 4);
}

#[test]
fn a_distrusted_or_damaged_key_is_reported_and_kept() {
    let cluster = Cluster::start(1);
    let key = issue(&cluster, "home", "--seats sim=4")["key"]["id"].clone();
    cluster.run(&format!("key distrust {} --yes", key.as_str().unwrap())).succeeds();
    issue_as(&cluster, ADMIN, "home", "--seats sim=4").exits(6).prints_to_stderr("is no longer trusted");

    let file = cluster.path("home").join(KEY);
    fs::write(&file, "not a key").unwrap();
    issue_as(&cluster, ADMIN, "home", "--seats sim=4").exits(2).prints_to_stderr("issuer.pem");
    assert_eq!(fs::read_to_string(&file).unwrap(), "not a key");

    fs::remove_file(&file).unwrap();
    issue(&cluster, "home", "--seats sim=4");
    assert_eq!(seats(&cluster, "sim"), 4);
    assert_eq!(count(&cluster, "licenses"), 1);
}

#[test]
fn missing_rights_are_named_and_an_administrator_can_trust_the_key() {
    let cluster = Cluster::start(1);
    for (name, rights) in [("reader", json!(["view"])), ("installer", json!(["view", "install_licenses"]))] {
        cluster.write("PUT", &format!("/api/v1/roles/{name}"), &json!({"rights": rights}));
        cluster.write("POST", "/api/v1/users", &json!({"name": name, "password": PASSWORD, "roles": [name]}));
    }
    let file = cluster.path("home").join(KEY);
    issue_as(&cluster, "reader", "home", "--seats sim=4").exits(4).prints_to_stderr("`install_licenses`");
    assert!(!file.exists());

    issue_as(&cluster, "installer", "home", "--seats sim=4").exits(4).prints_to_stderr("`manage_trust`");
    cluster.run(&format!("key trust {}.pub", file.display())).succeeds();
    issue_as(&cluster, "installer", "home", "--seats sim=4").succeeds();
    assert_eq!(seats(&cluster, "sim"), 4);
}

#[test]
fn licenses_of_other_issuers_are_left_alone() {
    let cluster = customer(1);
    cluster.install(&cluster.signed_license("10GB"));
    issue_as(&cluster, ADMIN, "home", "--quota 5GB").prints_to_stderr("the total is 15 GB per day");
    assert_eq!(cluster.get(0, "/api/v1/stacks/enterprise")["quota_bytes"], 15_u64 << 30);

    license(&cluster, &json!({}));
    issue_as(&cluster, ADMIN, "home", "--seats solver=4").exits(6).prints_to_stderr("a vendor licenses this seat type");
}

#[test]
fn a_replacement_starts_no_more_jobs_than_the_new_license_allows() {
    let cluster = Cluster::start(1);
    issue(&cluster, "home", "--seats sim=4");
    for _ in 0..12 {
        cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim", "queue": true}));
    }
    let expect_used = |expected: u64| {
        // The queue is served before any later write is decided.
        cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim", "queue": true}));
        assert_eq!(cluster.get(0, "/api/v1/seats/sim")["used"], expected);
    };

    issue(&cluster, "laptop", "--seats sim=6");
    expect_used(6);

    let file = cluster.path("seven.lic");
    fs::write(&file, cluster.signed(&json!({"seats": [{"type": "sim", "count": 7}]}))).unwrap();
    let add = format!("license add {} --instead-of local-seats-sim", file.display());
    cluster.run(&format!("{add} --dry-run")).succeeds();
    expect_used(6);
    cluster.run(&add).succeeds();
    expect_used(7);
}

#[test]
fn an_expiry_is_kept_until_it_is_changed() {
    let cluster = Cluster::start(1);
    for (flags, action, expires) in [
        ("sim=4 --expires 2099-03-31", "created", json!("2099-03-31T23:59:59.000Z")),
        ("sim=4 --expires 2099-03-31", "unchanged", json!("2099-03-31T23:59:59.000Z")),
        ("sim=6", "replaced", json!("2099-03-31T23:59:59.000Z")),
        ("sim=6 --expires never", "replaced", Value::Null),
    ] {
        let output = issue(&cluster, "home", &format!("--seats {flags}"));
        assert_eq!(output["items"][0]["action"], action, "{flags}");
        assert_eq!(output["items"][0]["license"]["expires"], expires, "{flags}");
    }

    issue_as(&cluster, ADMIN, "home", "--seats sim=2 --expires 2001-01-01").exits(2);
    assert_eq!(seats(&cluster, "sim"), 6);
}

#[test]
fn likely_mistakes_are_explained() {
    let cluster = Cluster::start(1);
    let run = |flags: &str| issue_as(&cluster, ADMIN, "home", flags);
    run("--quota 1400GB").succeeds().prints_to_stderr("1400 GB per day");
    assert_eq!(cluster.get(0, "/api/v1/keys")["items"][0]["label"], format!("license issue by {ADMIN}"));
    cluster.run("pool create web --quota 40GB").succeeds();

    run("--seats sim=+2").exits(2).prints_to_stderr("without a sign");
    run("--quota 10GB").succeeds().prints_to_stderr("pool web drops from 40 GB to 10 GB");
    run("--quota 200").exits(2).prints_to_stderr("write 200B, 200MB or 200GB");

    let key = cluster.path("home").join(KEY);
    run(&format!("--quota 1GB --key {}.pub", key.display())).exits(2).prints_to_stderr("needs the private key");
}
