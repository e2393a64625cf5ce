//! Splunk's API on real nodes: the vendor's own library, its Ansible role's calls, many editors at once, long lists.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use quartermaster_testkit::{Response, exchange, wait_for};
use serde_json::{Value, json};

use crate::harness::{ADMIN, Cluster, PASSWORD};
use crate::vendor;

/// What the vendor's command-line tool and its Ansible role send: a password on every request.
fn basic() -> String {
    use base64::Engine as _;
    let secret = base64::engine::general_purpose::STANDARD.encode(format!("{ADMIN}:{PASSWORD}"));
    format!("Authorization: Basic {secret}\r\n")
}

/// Sends a request to one node, and retries it while the node is unavailable or times out.
fn request(cluster: &Cluster, node: usize, method: &str, path: &str, form: &str) -> Response {
    let headers = format!("Authorization: Splunk {}\r\n", cluster.token);
    request_with(cluster, node, &headers, (method, path, form))
}

fn request_with(cluster: &Cluster, node: usize, headers: &str, (method, path, form): (&str, &str, &str)) -> Response {
    // A write that has timed out may still be applied, so only a key makes it safe to retry.
    static NEXT_KEY: AtomicUsize = AtomicUsize::new(0);
    let headers = format!("{headers}Idempotency-Key: {}\r\n", NEXT_KEY.fetch_add(1, Ordering::Relaxed));

    wait_for(&format!("{method} {path}"), || {
        let response = exchange(cluster.nodes[node].api, method, path, &headers, form.as_bytes());
        let response = response.map_err(|error| error.to_string())?;
        if matches!(response.status, 503 | 504) { Err(format!("{response:?}")) } else { Ok(response) }
    })
}

fn content(response: &Response) -> Value {
    response.expect_ok("an entry")["entry"][0]["content"].clone()
}

fn library(version: &str) {
    let cluster = Cluster::start(3);
    let license = cluster.signed_as("splunk", &json!({"label": "Example Corp production", "quota": "10GB"}));
    vendor::run(&format!("splunk-sdk-{version}"), "splunk.py", &cluster, &[("QM_LICENSE", &license)]);
    cluster.wait_until_equal();
}

#[test]
fn python_sdk_2_1_1_works_across_nodes() {
    library("2.1.1");
}

#[test]
fn python_sdk_3_0_1_works_across_nodes() {
    library("3.0.1");
}

#[test]
fn the_vendors_javascript_library_works_with_every_node() {
    let cluster = Cluster::start(3);
    cluster.install(&cluster.signed_license("1GB"));
    vendor::run("js-splunk-sdk-2.0.2", "splunk.js", &cluster, &[]);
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

/// How many edit at once.
const EDITORS: usize = 200;
/// How often each edits its pool, and the one that all share.
const EDITS: usize = 5;

/// Every editor writes quota, description and slaves of its own pool together, reads them at another node, and adds
/// itself to a shared pool: no edit is torn, none vanishes.
#[test]
fn concurrent_pool_edits_are_atomic_and_never_lost() {
    let cluster = Cluster::start(3);
    let license = cluster.signed_license("1TB");
    cluster.install(&license);
    let shared = request(&cluster, 0, "POST", "/services/licenser/pools", "name=shared&quota=1MB&stack_id=enterprise");
    assert_eq!(shared.status, 201, "{shared:?}");
    thread::scope(|scope| {
        for editor in 0..EDITORS {
            let cluster = &cluster;
            scope.spawn(move || edit(cluster, editor));
        }
    });
    let path = "/services/licenser/pools/shared?output_mode=json";
    for node in 0..3 {
        let found = content(&request(&cluster, node, "GET", path, ""));
        let slaves: BTreeSet<&str> =
            found["slaves"].as_array().expect("a list").iter().filter_map(Value::as_str).collect();
        assert_eq!(slaves.len(), EDITORS * EDITS, "an edit vanished at node {node}");
    }
    cluster.wait_until_equal();
}

fn edit(cluster: &Cluster, editor: usize) {
    let name = format!("pool{editor}");
    let target = format!("/services/licenser/pools/{name}?output_mode=json");
    let made = format!("name={name}&quota=1&stack_id=enterprise&output_mode=json");
    let made = request(cluster, editor % 3, "POST", "/services/licenser/pools", &made);
    assert_eq!(made.status, 201, "{made:?}");
    for round in 1..=EDITS {
        let form = format!("quota={round}KB&description=turn+{round}&slaves=own{editor}-{round}");
        let edited = request(cluster, (editor + round) % 3, "POST", &target, &form);
        assert_eq!(edited.status, 200, "{edited:?}");
        let found = content(&request(cluster, (editor + round + 1) % 3, "GET", &target, ""));
        let seen = (&found["quota"], &found["description"], &found["slaves"][0]);
        let expected =
            (Value::from(round << 10), format!("turn {round}").into(), format!("own{editor}-{round}").into());
        assert_eq!(seen, (&expected.0, &expected.1, &expected.2), "torn or vanished at turn {round}: {found}");
        let form = format!("append_slaves=1&slaves=shared{editor}-{round}");
        let shared = request(cluster, (editor + round) % 3, "POST", "/services/licenser/pools/shared", &form);
        assert_eq!(shared.status, 200, "{shared:?}");
    }
}

/// How many slaves a long list has.
const SLAVES: usize = 100_000;
/// How many readers stop in the middle of it.
const STALLED: usize = 8;
/// How many KB a node may take for all of them: each list alone is longer than this.
const GROWTH_KB: u64 = 96 << 10;
/// The same in another order than the state's: eight times all slaves with their keys would be more.
const SORTED_GROWTH_KB: u64 = 56 << 10;

#[test]
fn lists_of_a_hundred_thousand_slaves_page_and_stream_in_bounded_memory() {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed_license("1TB"));
    for batch in 0..SLAVES / 2_000 {
        let reports: Vec<Value> = (0..2_000)
            .map(|at| json!({"slave": format!("{:08X}", batch * 2_000 + at), "sequence": 1, "rows": [{"bytes": 1}]}))
            .collect();
        cluster.write("POST", "/api/v1/usage", &json!({"reports": reports}));
    }
    let mut names = BTreeSet::new();
    for page in 0..10 {
        let path = format!("/services/licenser/slaves?output_mode=json&f=label&count=10001&offset={}", page * 10_001);
        let response = request(&cluster, 0, "GET", &path, "").json();
        assert_eq!(response["paging"]["total"], Value::from(SLAVES + 1), "the master lists itself, too");
        names.extend(response["entry"].as_array().expect("a page").iter().map(|entry| entry["name"].to_string()));
    }
    assert_eq!(names.len(), SLAVES + 1, "a slave is on no page, or on two");

    // the same pages from the end, in an order that the state does not keep
    let mut sorted = Vec::new();
    for offset in [0, 49_999, 99_991] {
        let order = "sort_key=label&sort_dir=desc&search=label=0*";
        let path = format!("/services/licenser/slaves?output_mode=json&f=label&count=10&offset={offset}&{order}");
        let response = request(&cluster, 0, "GET", &path, "").json();
        assert_eq!(response["paging"]["total"], Value::from(SLAVES), "the master has another label");
        let page = response["entry"].as_array().expect("a page");
        sorted.push((page.len(), page.first().map(|entry| entry["name"].clone())));
    }
    let name = |at: usize| Some(Value::from(format!("{at:08X}")));
    assert_eq!(sorted, [(10, name(SLAVES - 1)), (10, name(SLAVES - 50_000)), (9, name(8))]);

    for (query, most) in [("sort_key=label&sort_dir=desc&count=-1", SORTED_GROWTH_KB), ("count=-1", GROWTH_KB)] {
        let before = cluster.nodes[0].memory_kb("VmRSS");
        let readers: Vec<TcpStream> = (0..STALLED).map(|_| begin(&cluster, query)).collect();
        let after = cluster.nodes[0].memory_kb("VmRSS");
        eprintln!("{query}: {before} KB, and {after} KB while {STALLED} readers stopped");
        assert!(after.saturating_sub(before) < most, "{query}: {before} KB grew to {after} KB");
        drop(readers);
    }
    let all = request(&cluster, 0, "GET", "/services/licenser/slaves?count=-1", "");
    let entries = memchr::memmem::find_iter(&all.body, b"<entry>").count();
    assert_eq!(entries, SLAVES + 1);
    assert!(all.body.len() as u64 > GROWTH_KB << 10, "a list of {} bytes shows nothing", all.body.len());
}

/// Asks for all slaves and reads the beginning of the answer only.
fn begin(cluster: &Cluster, query: &str) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.nodes[0].api).expect("the node listens");
    let request = format!(
        "GET /services/licenser/slaves?{query} HTTP/1.1\r\nHost: q\r\nAuthorization: Splunk {}\r\n\r\n",
        cluster.token
    );
    stream.write_all(request.as_bytes()).expect("the node reads");
    stream.read_exact(&mut vec![0; 1 << 20]).expect("the list is longer than this");
    stream
}
