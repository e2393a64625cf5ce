//! Splunk's API with many editors at once, and with long lists.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread;

use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::vendors::splunk::{content, request};

/// The number of concurrent editors.
const EDITORS: usize = 200;
/// The number of times that each editor changes its own pool and the shared one.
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

/// The number of slaves in a long list.
const SLAVES: usize = 100_000;
/// The number of readers that stop in the middle of the list.
const STALLED: usize = 8;
/// The memory, in KB, that a node may use for all of those readers. A single list is larger than this.
const GROWTH_KB: u64 = 96 << 10;
/// The same limit for lists that must be sorted. Eight copies of all slaves and their sort keys would exceed it.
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

    // Read pages in descending order of label, for which the state has no index.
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

/// Requests all slaves, and reads only the beginning of the response.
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
