//! Splunk's API on real nodes: the vendor's own library, and its Ansible role's calls.

use quartermaster_testkit::{Response, exchange, require};
use serde_json::{Value, json};

use crate::harness::vendor_client;
use crate::harness::{ADMIN, Cluster, PASSWORD};

/// The vendor's command-line tool and its Ansible role send a password with every request.
fn basic() -> String {
    use base64::Engine as _;
    let secret = base64::engine::general_purpose::STANDARD.encode(format!("{ADMIN}:{PASSWORD}"));
    format!("Authorization: Basic {secret}\r\n")
}

/// Sends a form to one node, as the administrator.
pub(crate) fn request(cluster: &Cluster, node: usize, method: &str, path: &str, form: &str) -> Response {
    let headers = format!("Authorization: Splunk {}\r\n", cluster.token);
    request_with(cluster, node, &headers, (method, path, form))
}

fn request_with(cluster: &Cluster, node: usize, headers: &str, (method, path, form): (&str, &str, &str)) -> Response {
    cluster.retries.send(&[cluster.nodes[node].api], method, path, headers, form.as_bytes())
}

pub(crate) fn content(response: &Response) -> Value {
    response.expect_ok("an entry")["entry"][0]["content"].clone()
}

fn library(package: &'static str) {
    require!(Library(package));

    let cluster = Cluster::start(3);
    let license = cluster.signed_as("splunk", &json!({"label": "Example Corp production", "quota": "10GB"}));
    vendor_client::run(package, "splunk.py", &cluster, &[("QM_LICENSE", &license)]);
    cluster.wait_until_equal();
}

#[test]
fn python_sdk_2_1_1_works_across_nodes() {
    library("splunk-sdk-2.1.1");
}

#[test]
fn python_sdk_3_0_1_works_across_nodes() {
    library("splunk-sdk-3.0.1");
}

#[test]
fn the_vendors_javascript_library_works_with_every_node() {
    require!(Library("js-splunk-sdk-2.0.2"));

    let cluster = Cluster::start(3);
    cluster.install(&cluster.signed_license("1GB"));
    vendor_client::run("js-splunk-sdk-2.0.2", "splunk.js", &cluster, &[]);
}

/// `library/splunk_api.py` and `roles/splunk_common/tasks/licenses` of splunk-ansible: Basic on every call, a form that
/// says it is JSON, exactly 200.
#[test]
fn the_vendors_ansible_role_activates_free_through_any_node() {
    let cluster = Cluster::start(2);
    let headers = format!("{}Content-Type: application/json\r\n", basic());
    let group = "/services/licenser/groups/Free";
    let before = request_with(&cluster, 0, &headers, ("GET", &format!("{group}?output_mode=json"), ""));
    assert_eq!((before.status, &content(&before)["is_active"]), (200, &Value::Bool(false)), "{before:?}");
    let done = request_with(&cluster, 1, &headers, ("POST", group, "is_active=1"));
    assert_eq!(done.status, 200, "{done:?}");
    let after = request_with(&cluster, 0, &headers, ("GET", &format!("{group}?output_mode=json"), ""));
    assert_eq!(content(&after)["is_active"], Value::Bool(true), "{after:?}");
    let info = request_with(&cluster, 1, &headers, ("GET", "/services/server/info?output_mode=json", ""));
    let roles = content(&info)["server_roles"].to_string();
    assert!(roles.contains("license_master") && content(&info)["isFree"] == Value::Bool(true), "{info:?}");
}

/// The retries of the other tests depend on this.
#[test]
fn a_write_that_is_repeated_with_its_idempotency_key_is_applied_once() {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed_license("1GB"));
    let post = |key: &str, path: &str, form: &str| {
        let headers = format!("Authorization: Splunk {}\r\nIdempotency-Key: {key}\r\n", cluster.token);
        exchange(cluster.nodes[0].api, "POST", path, &headers, form.as_bytes()).expect("a response").status
    };
    let create = |key| post(key, "/services/licenser/pools", "name=web&quota=1MB&stack_id=enterprise");
    let pool = "/services/licenser/pools/web?output_mode=json";

    assert_eq!([create("create"), create("create")], [201, 201]);
    let edits = [("first", "quota=1KB"), ("second", "quota=2KB"), ("first", "quota=1KB")];
    assert_eq!(edits.map(|(key, form)| post(key, pool, form)), [200; 3]);
    assert_eq!(content(&request(&cluster, 0, "GET", pool, ""))["quota"], 2048);
}
