//! The documented procedures for recovering from a lockout or a lost administrator password.

use std::fs;

use quartermaster_testkit::{exchange, wait_for};
use serde_json::{Value, json};

use crate::harness::{ADMIN, Cluster};

const NEW_PASSWORD: &str = "a quite different password";

/// The status of a login at a node, from a client behind a proxy on loopback.
fn login(cluster: &Cluster, index: usize, user: &str, password: &str, client: &str) -> u16 {
    let body = json!({"username": user, "password": password}).to_string();
    let headers = format!("Content-Type: application/json\r\nX-Forwarded-For: {client}\r\n");
    let response = exchange(cluster.nodes[index].api, "POST", "/api/v1/login", &headers, body.as_bytes());
    response.expect("a response").status
}

#[test]
fn a_lockout_is_visible_journaled_and_can_be_lifted() {
    let cluster = Cluster::start(3);
    let password = "jane's own password";
    cluster.write("POST", "/api/v1/users", &json!({"name": "jane", "password": password, "roles": ["viewer"]}));
    for index in [0, 1, 2] {
        wait_for("jane is known everywhere", || match login(&cluster, index, "jane", password, "192.0.2.1") {
            200 => Ok(()),
            status => Err(status.to_string()),
        });
    }
    for index in [0, 0, 0, 0, 1, 1, 1, 1, 0] {
        assert_eq!(login(&cluster, index, "jane", "a typing error", "192.0.2.7"), 401);
    }
    for index in [0, 1, 2] {
        wait_for("locked out on every node", || match login(&cluster, index, "jane", password, "192.0.2.7") {
            429 => Ok(()),
            status => Err(status.to_string()),
        });
    }
    assert_eq!(login(&cluster, 2, "jane", password, "192.0.2.1"), 200, "clients behind a trusted proxy are told apart");
    cluster.run("user show jane").succeeds().prints_to_stdout("locked out from 192.0.2.7 between ");
    cluster.run("user unlock jane").succeeds();
    for index in [0, 1, 2] {
        wait_for("unlocked on every node", || match login(&cluster, index, "jane", password, "192.0.2.7") {
            200 => Ok(()),
            status => Err(status.to_string()),
        });
    }
    assert!(!cluster.run("user show jane").succeeds().stdout().contains("locked out"));
    let log = cluster.nodes[0].log_text();
    assert!(log.contains("login failed") && log.contains("jane") && log.contains("192.0.2.7"), "{log}");

    // More records than are shown without a filter.
    for number in 0..30 {
        cluster.write("PUT", &format!("/api/v1/roles/r{number}"), &json!({"rights": ["view"]}));
    }
    let rows = cluster.run("journal tail --kind unlock_user").succeeds().stdout();
    let rows: Vec<Vec<&str>> = rows.lines().map(|row| row.split_whitespace().collect()).collect();
    assert_eq!(rows.len(), 2, "{rows:?}");
    assert_eq!(rows[1][4..7], [ADMIN, "unlock_user", "done"], "{rows:?}");
}

/// Creates a request to reset the administrator, signed by the CA in `operator`.
fn request_reset(cluster: &Cluster, operator: &str, destination: &str) {
    fs::write(cluster.path("new.password"), NEW_PASSWORD).expect("a password file");
    let line = format!("cluster reset-admin --operator-dir {operator} --new-password-file new.password {destination}");
    cluster.anonymous(&line).run().succeeds();
}

/// Returns the number of resets in the journal.
fn resets(cluster: &Cluster, index: usize, token: &str) -> Value {
    let response = cluster.nodes[index].request("GET", "/api/v1/journal?before=1000000&kind=reset_admin", token, b"");
    let records = response.expect("a response").json()["records"].take();
    records.as_array().into_iter().flatten().map(|record| record["outcome"].clone()).collect()
}

#[test]
fn the_operator_key_alone_can_reset_the_administrator() {
    let mut cluster = Cluster::start(3);
    let jane = json!({"name": "jane", "password": "jane's own password", "roles": ["admin"]});
    cluster.write("POST", "/api/v1/users", &jane);
    // The old administrator is gone, and nobody knows the other one's password.
    cluster.run(&format!("user delete {ADMIN}")).succeeds();

    // Another cluster's operator has no say here.
    let copy = cluster.path("copy");
    let init = "cluster init --name other --data-dir other --operator-dir foreign --admin-password-file password";
    cluster.anonymous(init).run().succeeds();
    let file = cluster.nodes[1].data.join("reset-admin.toml");
    request_reset(&cluster, "foreign", "--out n2/reset-admin.toml");
    cluster.restart(1);
    wait_for("the request is refused", || {
        let log = cluster.nodes[1].log_text();
        if log.contains("the request is not for this cluster") && !file.exists() { Ok(()) } else { Err(log) }
    });
    assert_eq!(login(&cluster, 1, ADMIN, NEW_PASSWORD, "192.0.2.1"), 401);

    request_reset(&cluster, "operator", "--data-dir n2");
    fs::copy(&file, &copy).expect("a copy of the request");
    cluster.restart(1);
    for index in [0, 1, 2] {
        wait_for("the administrator is back", || match login(&cluster, index, ADMIN, NEW_PASSWORD, "192.0.2.1") {
            200 => Ok(()),
            status => Err(format!("{status}: {}", cluster.nodes[1].log_text())),
        });
    }
    wait_for("the request is gone", || if file.exists() { Err("it is there".to_owned()) } else { Ok(()) });

    // The same request does nothing on another node.
    let body = json!({"username": ADMIN, "password": NEW_PASSWORD}).to_string();
    let response = cluster.nodes[0].request("POST", "/api/v1/login", "none", body.as_bytes()).expect("a response");
    let token = response.json()["token"].as_str().expect("a token").to_owned();
    fs::copy(&copy, cluster.nodes[2].data.join("reset-admin.toml")).expect("a copy of the request");
    cluster.restart(2);
    cluster.nodes[2].wait_for_log("has already been used; create a new one");
    assert_eq!(resets(&cluster, 0, &token), json!(["done", "refused"]), "its tokens are still good");
}
