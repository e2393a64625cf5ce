//! The documented procedures for recovering from a lockout or a lost administrator password.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::harness::{ADMIN, Cluster, offline};
use super::node::wait_for;
use super::wire::exchange;

const NEW_PASSWORD: &str = "a quite different password";

/// The status of a login at a node, from a client behind a proxy on loopback.
fn login(cluster: &Cluster, index: usize, user: &str, password: &str, client: &str) -> u16 {
    let body = json!({"username": user, "password": password}).to_string();
    let headers = format!("Content-Type: application/json\r\nX-Forwarded-For: {client}\r\n");
    let answer = exchange(cluster.nodes[index].api, "POST", "/api/v1/login", &headers, body.as_bytes());
    answer.expect("an answer").status
}

fn text(output: &std::process::Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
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
    assert!(text(&cluster.cli(&["user", "show", "jane"])).contains("locked out from 192.0.2.7 between "));

    text(&cluster.cli(&["user", "unlock", "jane"]));
    for index in [0, 1, 2] {
        wait_for("unlocked on every node", || match login(&cluster, index, "jane", password, "192.0.2.7") {
            200 => Ok(()),
            status => Err(status.to_string()),
        });
    }
    assert!(!text(&cluster.cli(&["user", "show", "jane"])).contains("locked out"));
    let log = cluster.nodes[0].log_text();
    assert!(log.contains("login failed") && log.contains("jane") && log.contains("192.0.2.7"), "{log}");

    // More records than are shown without a filter.
    for number in 0..30 {
        cluster.write("PUT", &format!("/api/v1/roles/r{number}"), &json!({"rights": ["view"]}));
    }
    let rows = text(&cluster.cli(&["journal", "tail", "--kind", "unlock_user"]));
    let rows: Vec<Vec<&str>> = rows.lines().map(|row| row.split_whitespace().collect()).collect();
    assert_eq!(rows.len(), 2, "{rows:?}");
    assert_eq!(rows[1][4..7], [ADMIN, "unlock_user", "done"], "{rows:?}");
}

/// Makes a request to reset the administrator, signed by the authority in `operator`.
fn request(cluster: &Cluster, operator: &Path, to: &[&str]) {
    let (operator, file) = (operator.to_string_lossy().into_owned(), cluster.path("new.password"));
    fs::write(&file, NEW_PASSWORD).expect("a password file");
    let file = file.to_string_lossy().into_owned();
    let fixed = ["cluster", "reset-admin", "--operator-dir", &operator, "--new-password-file", &file];
    text(&offline(&[&fixed[..], to].concat()));
}

fn restart(cluster: &mut Cluster, index: usize) {
    assert!(cluster.nodes[index].stop().success());
    cluster.nodes[index].start();
    cluster.wait_ready(index);
}

/// How many resets the journal has.
fn resets(cluster: &Cluster, index: usize, token: &str) -> Value {
    let answer = cluster.nodes[index].ask("GET", "/api/v1/journal?before=1000000&kind=reset_admin", token, b"");
    let records = answer.expect("an answer").json()["records"].take();
    records.as_array().into_iter().flatten().map(|record| record["outcome"].clone()).collect()
}

#[test]
fn the_operator_key_alone_can_reset_the_administrator() {
    let mut cluster = Cluster::start(3);
    let jane = json!({"name": "jane", "password": "jane's own password", "roles": ["admin"]});
    cluster.write("POST", "/api/v1/users", &jane);
    // The old administrator is gone, and nobody knows the other one's password.
    let deleted = cluster.cli(&["user", "delete", ADMIN]);
    assert!(deleted.status.success(), "{deleted:?}");

    // Another cluster's operator has no say here.
    let copy = cluster.path("copy");
    let path = |name| cluster.path(name).to_string_lossy().into_owned();
    let (data, strange, password) = (path("other"), path("strange"), path("password"));
    let folders = ["--data-dir", &data, "--operator-dir", &strange, "--admin-password-file", &password];
    text(&offline(&[&["cluster", "init", "--name", "other"][..], &folders].concat()));
    let file = cluster.nodes[1].data.join("reset-admin.toml");
    request(&cluster, Path::new(&strange), &["--out", &file.to_string_lossy()]);
    restart(&mut cluster, 1);
    wait_for("the request is refused", || {
        let log = cluster.nodes[1].log_text();
        if log.contains("the request is not for this cluster") && !file.exists() { Ok(()) } else { Err(log) }
    });
    assert_eq!(login(&cluster, 1, ADMIN, NEW_PASSWORD, "192.0.2.1"), 401);

    let (operator, data) = (cluster.path("operator"), cluster.nodes[1].data.to_string_lossy().into_owned());
    request(&cluster, &operator, &["--data-dir", &data]);
    fs::copy(&file, &copy).expect("a copy of the request");
    restart(&mut cluster, 1);
    for index in [0, 1, 2] {
        wait_for("the administrator is back", || match login(&cluster, index, ADMIN, NEW_PASSWORD, "192.0.2.1") {
            200 => Ok(()),
            status => Err(format!("{status}: {}", cluster.nodes[1].log_text())),
        });
    }
    wait_for("the request is gone", || if file.exists() { Err("it is there".to_owned()) } else { Ok(()) });

    // The same request does nothing on another node.
    let body = json!({"username": ADMIN, "password": NEW_PASSWORD}).to_string();
    let answer = cluster.nodes[0].ask("POST", "/api/v1/login", "none", body.as_bytes()).expect("an answer");
    let token = answer.json()["token"].as_str().expect("a token").to_owned();
    fs::copy(&copy, cluster.nodes[2].data.join("reset-admin.toml")).expect("a copy of the request");
    restart(&mut cluster, 2);
    wait_for("the copy is refused", || {
        let log = cluster.nodes[2].log_text();
        if log.contains("has already been used; create a new one") { Ok(()) } else { Err(log) }
    });
    assert_eq!(resets(&cluster, 0, &token), json!(["done", "refused"]), "its tokens are still good");
}
