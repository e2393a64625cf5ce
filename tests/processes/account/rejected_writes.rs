//! Forbidden writes and rejected licenses are logged with the user and the address, whichever API they came through.

use std::fs;

use quartermaster_testkit::{Response, assert_contains, exchange};
use serde_json::{Value, json};

use crate::harness::retries::json_headers;
use crate::harness::{ADMIN, Cluster, PASSWORD};

/// The client's address, as reported by a trusted proxy.
const ADDRESS: &str = "192.0.2.7";
const VIEWER: &str = "watcher";

/// Returns a cluster with a viewer, and the viewer's request headers.
fn with_viewer() -> (Cluster, String) {
    let cluster = Cluster::start(1);
    cluster.write("POST", "/api/v1/users", &json!({"name": VIEWER, "password": PASSWORD, "roles": ["viewer"]}));
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": VIEWER, "label": "test"}));
    let headers = json_headers(token["token"].as_str().expect("a token"));
    (cluster, headers)
}

/// Sends a request such as `GET /about`, and returns the response and the log lines about rejected writes.
fn send(cluster: &Cluster, headers: &str, request: &str, body: &str) -> (Response, Vec<Value>) {
    let node = &cluster.nodes[0];
    let start = node.log_length();
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let headers = format!("{headers}X-Forwarded-For: {ADDRESS}\r\n");
    let response = exchange(node.api, method, path, &headers, body.as_bytes()).expect("no response");

    let log = node.log_text();
    let lines = log[start..].lines().filter(|line| line.contains("rejected_writes"));
    (response, lines.map(|line| serde_json::from_str(line).expect("the log is JSON")).collect())
}

#[track_caller]
fn assert_logged(lines: &[Value], message: &str, user: &str, request: &str) {
    let [line] = lines else { panic!("expected one line for {request}: {lines:?}") };
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let fields = ["message", "user", "address", "method", "path"].map(|name| line[name].as_str().unwrap_or_default());
    assert_eq!(fields, [message, user, ADDRESS, method, path], "{line}");
}

#[test]
fn a_forbidden_write_is_logged_once_through_every_api() {
    let (cluster, viewer) = with_viewer();
    let login = json!({"username": VIEWER, "password": PASSWORD}).to_string();
    for (request, body) in [
        ("DELETE /api/v1/pools/web", ""),
        ("POST /services/licenser/pools", "name=web"),
        ("PUT /_license", "{}"),
        ("PUT /v1/license", "{}"),
        ("DELETE /admin/license/1", ""),
        ("PUT /authenticatedUsers/login", login.as_str()),
        ("DELETE /authenticatedUsers/admin", ""),
    ] {
        let (response, lines) = send(&cluster, &viewer, request, body);
        assert_eq!(response.status, 403, "{request}: {response:?}");
        assert_logged(&lines, "write forbidden", VIEWER, request);
    }

    let (response, lines) = send(&cluster, &viewer, "GET /_license/trial_status", "");
    assert_eq!((response.status, lines), (403, Vec::new()), "a read is not logged");

    // The console checks the permission itself, before it calls the API.
    let browser = "Sec-Fetch-Site: same-origin\r\nContent-Type: application/x-www-form-urlencoded\r\n";
    let form = format!("_user={VIEWER}&_password={}", PASSWORD.replace(' ', "+"));
    let (signed_in, _) = send(&cluster, browser, "POST /ui/", &form);
    let cookie = signed_in.header("set-cookie").and_then(|cookie| cookie.split(';').next()).expect("a cookie");
    let request = "POST /ui/do/create-user";
    let (_, lines) = send(&cluster, &format!("{browser}Cookie: {cookie}\r\n"), request, "name=x");
    assert_logged(&lines, "write forbidden", VIEWER, request);
}

#[test]
fn forbidden_writes_have_a_limit_of_their_own() {
    let (cluster, viewer) = with_viewer();
    let logged: usize = (0..120).map(|_| send(&cluster, &viewer, "DELETE /api/v1/pools/web", "").1.len()).sum();
    assert_eq!(logged, 100);

    let login = json!({"username": VIEWER, "password": "a typing error"}).to_string();
    send(&cluster, &json_headers("none"), "POST /api/v1/login", &login);
    cluster.nodes[0].wait_for_log("login failed");
}

#[test]
fn a_license_from_an_untrusted_key_is_logged_and_leads_to_the_signing_command() {
    let cluster = Cluster::start(1);
    let admin = json_headers(&cluster.token);
    cluster.anonymous("license keygen --out ed25519").run().succeeds();
    cluster.anonymous("license keygen --algorithm rsa --out rsa").run().succeeds();

    let elastic = "type = 'basic'\nmax_nodes = 1\nissued_to = 'a'\nissuer = 'b'";
    for (format, key, claims, request, status) in [
        ("native", "ed25519", "quota = 1", "POST /api/v1/licenses", 400),
        ("splunk", "ed25519", "quota = 1", "POST /services/licenser/licenses", 400),
        ("elastic", "rsa", elastic, "PUT /_license", 200),
        ("redis", "ed25519", "expiration_date = 2199-12-31", "PUT /v1/license", 400),
        ("immuta", "ed25519", "seats = 1", "POST /admin/license", 422),
    ] {
        fs::write(cluster.path("claims"), claims).unwrap();
        let sign = format!("license sign --format {format} --key {key} --claims claims --request-body");
        let body = cluster.anonymous(&sign).run().succeeds().prints_to_stderr(request).stdout();

        let (response, lines) = send(&cluster, &admin, request, &body);
        assert_eq!(response.status, status, "{request}: {response:?}");
        assert_logged(&lines, "license rejected", ADMIN, request);
        assert_contains(&lines[0]["reason"].to_string(), "untrusted key");
        if format != "native" {
            let advice = response.header("warning").map_or_else(|| response.text(), str::to_owned);
            assert_contains(&advice, &format!("license sign --format {format} --key KEY --claims FILE --request-body"));
        }
    }

    // Splunk's API has its own error for a form that was not encoded.
    let request = "POST /services/licenser/licenses";
    assert_logged(&send(&cluster, &admin, request, "payload=@acme.lic").1, "license rejected", ADMIN, request);
}
