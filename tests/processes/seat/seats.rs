//! Seats while nodes die: none is granted twice or lost, a token is valid on all nodes or on none, and a queue keeps
//! its order.

use std::assert_matches;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use quartermaster_testkit::{exchange, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::{Node, quartermaster};
use crate::harness::retries::{Retries, json_headers};

const SEATS: usize = 7;
const CLIENTS: usize = 40;
/// The shortest lease that an operator may set.
const MIN_LEASE_MS: u64 = 5_000;

fn with_seats(count: usize) -> Cluster {
    let cluster = Cluster::start(3);
    let claims = json!({"label": "seats", "seats": [{"type": "review", "count": count, "workers": 2 * count}]});
    cluster.install(&cluster.signed(&claims));
    let rules = json!({"lease_ms": 3_600_000, "place_ms": 3_600_000});
    cluster.write("PATCH", "/api/v1/seats/review", &rules);
    cluster
}

/// Checks out seats without borrowing the cluster, so that a test can kill nodes meanwhile.
struct Client {
    nodes: Vec<SocketAddr>,
    headers: String,
    retries: Arc<Retries>,
}

impl Client {
    fn new(cluster: &Cluster) -> Client {
        Client { nodes: cluster.addresses(), headers: json_headers(&cluster.token), retries: cluster.retries.clone() }
    }

    /// Sends a checkout with an idempotency key, starting at the node `first`. Returns the status and the body.
    fn take(&self, first: usize, key: &str, queue: bool) -> (u16, Value) {
        let mut nodes = self.nodes.clone();
        nodes.rotate_left(first % self.nodes.len());
        let headers = format!("{}Idempotency-Key: {key}\r\n", self.headers);
        let body = json!({"type": "review", "token": true, "queue": queue, "client": key}).to_string();

        let response = self.retries.send(&nodes, "POST", "/api/v1/sessions", &headers, body.as_bytes());
        assert_matches!(response.status, 201 | 202 | 409, "{response:?}");
        (response.status, response.json())
    }
}

/// Asserts that every running node responds to the token with this status.
#[track_caller]
fn assert_token_status(cluster: &Cluster, token: &str, status: u16) {
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        assert_eq!(node.send("GET", "/api/v1/whoami", token, b"").status, status, "at {}", node.name);
    }
}

fn return_seat(node: &Node, token: &str, seat: u64) -> u16 {
    node.send("DELETE", &format!("/api/v1/sessions/{seat}"), token, b"").status
}

#[test]
fn many_logins_race_for_few_seats_while_the_leader_is_killed() {
    let mut cluster = with_seats(SEATS);
    let jobs = Client::new(&cluster);
    let answered = AtomicUsize::new(0);
    let leader = cluster.leader();
    let responses: Vec<(u16, Value)> = thread::scope(|scope| {
        let client = |number: usize| {
            let response = jobs.take(number, &format!("race {number}"), false);
            answered.fetch_add(1, Ordering::Relaxed);
            response
        };
        let first: Vec<_> = (0..CLIENTS / 2).map(|number| scope.spawn(move || client(number))).collect();
        let second: Vec<_> = (CLIENTS / 2..CLIENTS).map(|number| scope.spawn(move || client(number))).collect();
        wait_for("some are answered", || match answered.load(Ordering::Relaxed) {
            0 => Err("none".to_owned()),
            _ => Ok(()),
        });
        cluster.nodes[leader].kill();
        first.into_iter().chain(second).map(|thread| thread.join().expect("every client is answered")).collect()
    });
    let granted: Vec<&Value> = responses.iter().filter(|(status, _)| *status == 201).map(|(_, seat)| seat).collect();
    let ids: BTreeSet<u64> = granted.iter().filter_map(|seat| seat["seat"].as_u64()).collect();
    assert_eq!((granted.len(), ids.len()), (SEATS, SEATS), "exactly the seats there are: {responses:?}");
    for (_, refused) in responses.iter().filter(|(status, _)| *status == 409) {
        assert_eq!(refused["error"]["code"], "no_seat_left");
    }
    cluster.restart(leader);
    for index in 0..3 {
        let kind = cluster.get(index, "/api/v1/seats/review");
        assert_eq!((kind["used"].as_u64(), kind["free"].as_u64()), (Some(SEATS as u64), Some(0)), "at node {index}");
    }
    tokens_live_with_their_sessions(&cluster, &granted);
    let used = cluster.get(0, "/api/v1/seats/review")["used"].clone();
    assert_eq!(used, 0);
    cluster.wait_until_equal();
}

/// A token is valid on every node once it is issued, and on none after its session. No seat is returned twice.
fn tokens_live_with_their_sessions(cluster: &Cluster, granted: &[&Value]) {
    let mut tokens = Vec::new();
    for (number, seat) in granted.iter().enumerate() {
        let key = seat["client"].as_str().expect("the client's name is its key");
        let (status, again) = Client::new(cluster).take(number, key, false);
        assert_eq!((status, &again["seat"]), (201, &seat["seat"]), "the same key, the same seat");
        tokens.push((seat["seat"].as_u64().expect("an id"), again["token"].as_str().expect("a token").to_owned()));
        let first = seat["token"].as_str().expect("a token");
        assert_token_status(cluster, first, 401);
    }
    for (_, token) in &tokens {
        assert_token_status(cluster, token, 200);
    }
    for (number, (seat, seat_token)) in tokens.iter().enumerate() {
        assert_eq!(return_seat(&cluster.nodes[number % 3], seat_token, *seat), 204);
        assert_token_status(cluster, seat_token, 401);
        assert_eq!(return_seat(&cluster.nodes[(number + 1) % 3], &cluster.token, *seat), 404, "given back once");
    }
}

#[test]
fn a_queue_keeps_its_order_when_the_leader_is_killed() {
    let mut cluster = with_seats(1);
    let jobs = Client::new(&cluster);
    let (_, mut holder) = jobs.take(0, "first", true);
    let waiting: Vec<u64> = (0..4)
        .map(|number| {
            let (status, entry) = jobs.take(number, &format!("waits {number}"), true);
            assert_eq!((status, entry["position"].as_u64()), (202, Some(number as u64 + 1)), "{entry}");
            entry["seat"].as_u64().expect("an id")
        })
        .collect();
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    for (number, id) in waiting.iter().enumerate() {
        let rest: Vec<u64> = waiting[number..].to_vec();
        for index in (0..3).filter(|index| *index != leader) {
            let queue = cluster.get(index, "/api/v1/seats/review/queue");
            let entries = queue["items"].as_array().expect("places").iter().filter_map(|entry| entry["seat"].as_u64());
            assert_eq!(entries.collect::<Vec<_>>(), rest, "the queue at node {index}");
        }
        let held = holder["seat"].as_u64().expect("an id");
        cluster.request_any("DELETE", &format!("/api/v1/sessions/{held}"), b"").expect_ok("returning the seat");
        let granted = wait_for("the next one in the queue has the seat", || {
            let (status, seat) = jobs.take(number, &format!("waits {number}"), true);
            if status == 201 { Ok(seat) } else { Err(seat.to_string()) }
        });
        assert_eq!((granted["seat"].as_u64(), granted["state"].as_str()), (Some(*id), Some("held")));
        let seat_token = granted["token"].as_str().expect("a token").to_owned();
        assert_token_status(&cluster, &seat_token, 200);
        holder = granted;
    }
    cluster.restart(leader);
    cluster.wait_until_equal();
    let day = cluster.get(leader, "/api/v1/seats/review/history")["items"][0].clone();
    assert_eq!(
        (day["queued"].as_u64(), day["served"].as_u64(), day["true_denials"].as_u64()),
        (Some(4), Some(4), Some(0))
    );
}

#[test]
fn a_long_poll_is_answered_when_its_turn_comes() {
    let cluster = with_seats(1);
    let held = cluster.write("POST", "/api/v1/sessions", &json!({"type": "review"}));
    let seat = held["seat"].as_u64().expect("an id");
    let granted = thread::scope(|scope| {
        let waits = scope.spawn(|| {
            let request = json!({"type": "review", "queue": true, "token": true, "wait_ms": 20_000});
            wait_for("the seat is granted", || {
                let response = cluster.write("POST", "/api/v1/sessions", &request);
                if response["state"] == "held" { Ok(response) } else { Err(response.to_string()) }
            })
        });
        wait_for("somebody is in the queue", || match cluster.get(1, "/api/v1/seats/review")["waiting"].as_u64() {
            Some(1) => Ok(()),
            other => Err(format!("{other:?}")),
        });
        cluster.request_any("DELETE", &format!("/api/v1/sessions/{seat}"), b"").expect_ok("returning the seat");
        waits.join().expect("the long poll is answered")
    });
    let token = granted["token"].as_str().expect("a token");
    assert_token_status(&cluster, token, 200);
}

/// A seat that is granted to a client that has disconnected is not claimed: it would be held for a whole lease, and
/// nobody would have its token.
#[test]
fn no_seat_is_claimed_for_a_client_that_went_away() {
    let cluster = with_seats(1);
    let held = cluster.write("POST", "/api/v1/sessions", &json!({"type": "review"}));
    let (node, token) = (&cluster.nodes[0], &cluster.token);
    let request = json!({"type": "review", "queue": true, "token": true, "wait_ms": 20_000}).to_string();
    let head = format!("Host: q\r\nAuthorization: Bearer {token}\r\nContent-Length: {}\r\n", request.len());
    let mut waits = TcpStream::connect(node.api).expect("connects");
    write!(waits, "POST /api/v1/sessions HTTP/1.1\r\n{head}\r\n{request}").expect("is sent");
    wait_for("somebody is in the queue", || match cluster.get(0, "/api/v1/seats/review")["waiting"].as_u64() {
        Some(1) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    drop(waits);
    cluster.request_any("DELETE", &format!("/api/v1/sessions/{}", held["seat"]), b"").expect_ok("returning the seat");
    wait_for_text("quartermaster_http_requests_in_flight 1\n", || node.scrape());
    let kind = cluster.get(0, "/api/v1/seats/review");
    assert_eq!((kind["used"].as_u64(), kind["waiting"].as_u64()), (Some(1), Some(0)), "the seat was granted: {kind}");
    let journal = cluster.get(0, "/api/v1/journal?after=0&limit=1000");
    let records = journal["records"].as_array().expect("records");
    assert!(records.iter().all(|record| record["command"] != "claim_seat"), "{journal}");
}

/// The seat of a dead client becomes free when its lease ends. A waiting client gets it in the same long poll, although
/// the leader was killed meanwhile.
#[test]
fn an_expired_seat_is_granted_to_a_long_poll_across_a_failover() {
    let mut cluster = with_seats(1);
    cluster.write("PATCH", "/api/v1/seats/review", &json!({"lease_ms": MIN_LEASE_MS}));
    let (leader, token) = (cluster.leader(), cluster.token.clone());
    let alive: Vec<SocketAddr> =
        (0..3).filter(|index| *index != leader).map(|index| cluster.nodes[index].api).collect();
    let (_, dead) = Client::new(&cluster).take(0, "dies", false);
    let headers =
        format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\nIdempotency-Key: waits\r\n");
    let granted = thread::scope(|scope| {
        let waits = scope.spawn(|| {
            let request = json!({"type": "review", "queue": true, "token": true, "wait_ms": 20_000}).to_string();
            exchange(alive[0], "POST", "/api/v1/sessions", &headers, request.as_bytes())
        });
        let follower = cluster.follower();
        wait_for("somebody is in the queue", || {
            match cluster.get(follower, "/api/v1/seats/review")["waiting"].as_u64() {
                Some(1) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        cluster.nodes[leader].kill();
        waits.join().expect("the client does not panic").expect("the long poll is answered")
    });
    let seat = granted.json();
    assert_eq!((granted.status, seat["state"].as_str()), (201, Some("held")), "{seat}");
    let seat_token = seat["token"].as_str().expect("a token");
    assert_token_status(&cluster, seat_token, 200);
    let ended_token = dead["token"].as_str().expect("a token");
    assert_token_status(&cluster, ended_token, 401);
    cluster.restart(leader);
    assert_token_status(&cluster, ended_token, 401);
    cluster.wait_until_equal();
}

#[test]
fn a_borrowed_seat_has_a_proof_that_needs_no_cluster() {
    let cluster = with_seats(2);
    let (proof, seat_token) = (cluster.path("laptop.proof"), cluster.path("seat.token"));
    let [proof, seat_token] = [proof, seat_token].map(|path| path.to_string_lossy().into_owned());
    let taken =
        cluster.run(&format!("seat take review --workers 2 --token-out {seat_token} -o json")).succeeds().json();
    assert!(taken.get("token").is_none(), "a token goes into its file only");
    let id = taken["seat"].to_string();
    cluster.run(&format!("seat borrow {id} --for 48h --out {proof}")).exits(6);
    cluster.run("seat rules review --borrow-seats 1").succeeds();
    let tried = cluster.run(&format!("--dry-run seat borrow {id} --for 48h --out {proof} -o json")).succeeds().json();
    assert_eq!((&tried["state"], tried.get("proof")), (&json!("borrowed"), Some(&Value::Null)));
    assert!(!std::path::Path::new(&proof).exists(), "a dry run gives no proof");
    cluster.run(&format!("seat borrow {id} --for 48h --out {proof}")).succeeds();
    let authority = cluster.path("operator/ca.pem").to_string_lossy().into_owned();
    let check = |file: &str| quartermaster(&format!("seat verify {file} --ca {authority} -o json")).run();
    let good = check(&proof).succeeds().json();
    assert_eq!((&good["type"], &good["workers"], &good["user"]), (&json!("review"), &json!(2), &json!("admin")));

    let text = std::fs::read_to_string(&proof).expect("a proof");
    let mut document: Value = serde_json::from_str(&text).expect("JSON");
    let payload = document["payload"].as_str().expect("a payload").to_owned();
    document["payload"] = json!(format!("{}{}", &payload[1..], &payload[..1]));
    let bent = cluster.path("bent.proof").to_string_lossy().into_owned();
    std::fs::write(&bent, document.to_string()).expect("written");
    check(&bent).exits(6);

    cluster.run("seat list").prints_to_stdout("review").prints_to_stdout("BORROWED");
    cluster.run(&format!("seat release {id}")).fails();
    cluster.run(&format!("seat release {id} --even-borrowed")).succeeds();
    cluster.run(&format!("seat return {id}")).exits(7);
}
