//! A node with more clients than connections.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;

use quartermaster_testkit::{assert_contains, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

/// Starts a cluster with one seat each of `sim` and `cad`. The file `token` belongs to an account for jobs.
fn with_connections(nodes: usize, connections: usize) -> (Cluster, String) {
    let mut cluster = Cluster::start(nodes);
    let seats = json!([{"type": "sim", "count": 1}, {"type": "cad", "count": 1}]);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": seats})));
    cluster.write(
        "POST",
        "/api/v1/users",
        &json!({"name": "batch", "password": "long enough", "roles": ["seat_holder"]}),
    );
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "batch", "label": "jobs"}));
    let token = token["token"].as_str().expect("the token is a string").to_owned();
    fs::write(cluster.path("token"), &token).expect("the token is saved");

    cluster.nodes[0].arguments.push(format!("--connections={connections}"));
    cluster.restart(0);
    (cluster, token)
}

fn sessions(cluster: &Cluster) -> Result<Vec<Value>, String> {
    let page = cluster.request_any("GET", "/api/v1/sessions?type=sim&limit=1000", b"").json();
    page["items"].as_array().cloned().ok_or_else(|| page.to_string())
}

#[test]
fn a_queue_longer_than_the_connection_limit_harms_nobody() {
    let (cluster, _) = with_connections(1, 64);
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"place_ms": 15_000}));
    cluster.write("PATCH", "/api/v1/seats/cad", &json!({"lease_ms": 10_000}));
    let fleet = quartermaster("bench fleet --jobs 100 --type sim --warm-up 4s --measure 1h");
    let _fleet = cluster.with_token("token", fleet).spawn();
    let ids = || {
        let all = wait_for("all jobs are queued", || {
            let all = sessions(&cluster)?;
            if all.len() == 100 { Ok(all) } else { Err(format!("{} sessions", all.len())) }
        });
        all.iter().map(|session| session["seat"].clone()).collect::<Vec<_>>()
    };
    let before = ids();

    // The job outlasts both its own lease and those of the queue entries.
    cluster.with_token("token", quartermaster("seat run cad --wait 1m -- sleep 17")).run().succeeds();
    assert_eq!(ids(), before);
    cluster.run("status").prints("is overloaded");
    assert_contains(&cluster.nodes[0].log_text(), "this node is overloaded");
    assert!(!cluster.nodes[0].log_text().contains("Overloaded {"), "each request was logged");
}

#[test]
fn the_last_connections_are_for_seats_and_administrators() {
    let (cluster, token) = with_connections(2, 64);
    let node = &cluster.nodes[0];
    let as_job = |method, path: &str, body: &str| {
        node.request(method, &format!("/api/v1/{path}"), &token, body.as_bytes()).unwrap()
    };
    let [held, waiting] =
        [(); 2].map(|()| as_job("POST", "sessions", r#"{"type": "sim", "queue": true}"#).json()["seat"].clone());

    // Streams of usage reports keep their connections for as long as they are admitted.
    let head =
        "POST /api/v1/usage HTTP/1.1\r\nHost: q\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked";
    let open_stream = || {
        let mut stream = TcpStream::connect(node.api).unwrap();
        write!(stream, "{head}\r\nAuthorization: Bearer {}\r\n\r\n", cluster.token).unwrap();
        stream
    };
    let mut streams: Vec<_> = (0..55).map(|_| open_stream()).collect();
    let rejected = wait_for("usage is turned away", || {
        streams.push(open_stream());
        let response = node.request("POST", "/api/v1/usage", &cluster.token, b"{}")?;
        if response.status == 503 { Ok(response) } else { Err(response.text()) }
    });
    assert_eq!(rejected.json()["error"]["code"], "overloaded");
    assert_eq!(rejected.header("retry-after"), Some("30"));
    assert_eq!(as_job("POST", "sessions", r#"{"type": "cad"}"#).status, 503);

    assert_eq!(as_job("POST", &format!("sessions/{held}/beat"), "{}").status, 200);
    assert_eq!(as_job("POST", &format!("sessions/{waiting}/beat"), "{}").json()["position"], 1);
    let long_poll = || as_job("POST", &format!("sessions/{waiting}/beat"), r#"{"wait_ms": 20000}"#);
    assert_eq!(long_poll().header("retry-after"), Some("1"));
    assert_eq!(as_job("DELETE", &format!("sessions/{held}"), "").status, 204);
    assert_eq!(long_poll().json()["state"], "held");
    assert_eq!(cluster.get(0, "/api/v1/cluster")["members"][0]["overloaded"], true);

    wait_for_text("is overloaded", || cluster.run_at(&cluster.nodes[1], "status").text());
}
