//! One account's requests cannot affect the usage or views of others, and add a bounded amount to the journal.

use std::collections::BTreeSet;

use hyper::HeaderMap;
use quartermaster_api::Needs;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_core::domain::account::user::Right;
use quartermaster_replica::Page;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::PASSWORD;

async fn reporter(estate: &Estate, name: &str) {
    let user = json!({"name": name, "password": PASSWORD, "roles": ["reporter"], "slave": name});
    estate.ask(201, "POST users", user).await;
}

async fn send(estate: &Estate, user: &str, request: &str, body: &Value) -> (u16, Value) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let (status, text) = estate.cluster.ask_as(user, method, &format!("/api/v1/{path}"), &body.to_string()).await;
    (status, serde_json::from_str(&text).unwrap_or_default())
}

fn license(id: &str, label: &str, expires: &str) -> Value {
    let expires = format!("{expires}T00:00:00Z");
    json!({"id": id, "label": label, "kind": "gold", "expires": expires, "meter": "m", "amount": 5, "unit": "nodes"})
}

fn reading(licenses: &[Value]) -> Value {
    json!({"kind": "elastic", "licenses": licenses, "meters": [{"name": "m", "unit": "nodes", "daily": false}]})
}

/// A reading of about 450 KB, which differs for each `round`.
fn large_reading(round: u64) -> Value {
    let one = |number| license(&format!("{number:0200}"), &format!("{round:0200}"), "2099-01-01");
    reading(&(0..1_000).map(one).collect::<Vec<_>>())
}

fn audit_bytes(estate: &Estate) -> usize {
    let (records, _) = estate.cluster.in_memory.audit_records(Page { after: 0, limit: usize::MAX });
    records.iter().map(|stored| stored.bytes.len()).sum()
}

/// A request of the hostile reporter: its route, the value of the route's parameter, its body and the expected status.
type Attempt = (&'static str, String, Value, u16);

/// The first day of the cluster, which is final when the hostile reporter starts.
const FINAL_TIME: &str = "2026-11-22T12:00:00Z";

fn late_usage(slave: &str, sequence: u64) -> Value {
    let rows = [json!({"bytes": 5_u64 << 40, "index": "main"})];
    let report =
        |time: Option<&str>| json!({"report": {"slave": slave, "sequence": sequence, "time": time, "rows": rows}});
    json!({"reports": [report(Some(FINAL_TIME)), report(None)]})
}

fn closed_gate(name: &str) -> Value {
    let gate = json!({"pool": name, "slave": name, "state": "closed", "until": "2099-01-01T00:00:00Z"});
    json!({"host": name, "id": name, "gates": [gate]})
}

fn gap(slave: &str) -> Value {
    let notice = json!({"slave": slave, "kind": "gap", "subject": "/log", "from": "1970-01-01T00:00:00Z", "to": "9999-01-01T00:00:00Z"});
    json!({"notices": [notice]})
}

fn survey() -> Value {
    let meters = [json!({"name": "m", "unit": "seats", "daily": false, "used": 1})];
    let holders = json!({"interval_ms": 30_000, "hosts": {}});
    json!({"kind": "flexnet", "licenses": [], "meters": meters, "holders": holders, "survey": {"holders": {}}})
}

/// Returns requests about the account, token, slave, pool and source of `idx1`.
fn without_permission(round: u64, token: &Value) -> Vec<Attempt> {
    let none = String::new;
    let victim = || "idx1".to_owned();
    vec![
        ("POST usage", none(), json!({"slave": "idx1", "sequence": round + 1, "rows": [{"bytes": 9}]}), 422),
        ("POST usage/late", none(), late_usage("idx1", round + 1), 200),
        ("POST headroom", none(), json!({"slaves": ["idx1"]}), 200),
        ("POST agents", none(), closed_gate("idx1"), 204),
        ("POST notices", none(), gap("idx1"), 200),
        ("POST sources/{name}/readings", victim(), reading(&[]), 403),
        ("POST sources/{name}/readings", victim(), survey(), 403),
        ("DELETE sessions/{id}", round.to_string(), json!({}), 403),
        ("POST users/{user}/cancel-waiting", victim(), json!({}), 403),
        ("POST tokens", none(), json!({"user": "idx1"}), 403),
        ("DELETE tokens/{id}", token.to_string(), json!({}), 403),
        ("PUT users/{name}/password", victim(), json!({"password": "another long password", "end_tokens": false}), 403),
    ]
}

/// Returns requests that `idx7` may send, with absurd figures.
fn with_permission(round: u64) -> Vec<Attempt> {
    let none = String::new;
    let own = || "idx7".to_owned();
    let rows = vec![json!({"bytes": 1_u64 << 53}); if round.is_multiple_of(2) { 2_047 } else { 1 }];
    let mut attempts = vec![
        ("POST usage", none(), json!({"reports": [{"slave": "idx7", "sequence": round, "rows": rows}]}), 200),
        ("POST usage/late", none(), late_usage("idx7", round + 1_000), 200),
        ("POST agents", none(), closed_gate("idx7"), 204),
        ("POST notices", none(), gap("idx7"), 200),
    ];
    if round.is_multiple_of(20) {
        attempts.push(("POST sources/{name}/readings", own(), large_reading(round), 204));
        attempts.push(("POST sources/{name}/readings", own(), survey(), 204));
    }

    // Changes to an account's own credentials have a separate limit, which this test is too short to reach.
    if round == 1 {
        attempts.push(("POST tokens", none(), json!({"user": "idx7"}), 201));
        attempts.push(("PUT users/{name}/password", own(), json!({"password": PASSWORD, "end_tokens": false}), 204));
    }
    attempts
}

/// Sends the requests as `idx7`, and returns their routes.
async fn attempt(estate: &Estate, attempts: Vec<Attempt>) -> Vec<&'static str> {
    let mut routes = Vec::new();
    let mut unexpected = Vec::new();
    for (route, parameter, body, expected) in attempts {
        let request =
            ["{name}", "{id}", "{user}"].iter().fold(route.to_owned(), |path, name| path.replace(name, &parameter));
        let (status, response) = send(estate, "idx7", &request, &body).await;
        if status != expected {
            unexpected.push(format!("{request}: {status} {response}"));
        }
        routes.push(route);
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
    routes
}

/// Signs in as `idx7` and out again, which needs a token instead of the password. Returns the route of the logout.
async fn log_in_and_out(estate: &Estate) -> &'static str {
    let login = estate.ask_as("idx7", 200, "POST login", json!({"username": "idx7", "password": PASSWORD})).await;
    let bearer = format!("Bearer {}", login["token"].as_str().expect("a token"));

    let mut headers = HeaderMap::new();
    headers.insert("authorization", bearer.parse().expect("a header"));
    let (response, text) = estate.cluster.ask("POST", "/api/v1/logout", headers, "").await;
    assert!(response.status.is_success(), "{text}");
    "POST logout"
}

/// Returns the routes other than reads that a signed-in reporter may call.
fn routes_of_reporters() -> BTreeSet<String> {
    let is_allowed = |needs| matches!(needs, Needs::Authenticated | Needs::Job | Needs::Right(Right::ReportUsage));
    let routes = ROUTES.iter().filter(|route| route.method != "GET" && is_allowed(route.needs));
    routes.map(|route| format!("{} {}", route.method, route.path.trim_start_matches("/api/v1/"))).collect()
}

async fn figures(estate: &Estate) -> Vec<Value> {
    let mut views = Vec::new();
    for period in ["from=2026-11-22&to=2026-11-22", "from=2026-11-22&to=2026-12-02"] {
        for path in ["statement?", "statement?by=index&", "renewals?", "usage/days?"] {
            views.push(estate.get(&format!("{path}{period}")).await);
        }
    }
    for path in ["slaves", "pools", "stacks", "sources", "tokens?user=idx1", "users/idx1", "attention"] {
        views.push(estate.get(path).await);
    }
    views
}

#[tokio::test]
async fn one_hostile_reporter_changes_no_honest_total_and_adds_a_bounded_number_of_audit_bytes() {
    let estate = Estate::new();
    for name in ["idx1", "idx2", "idx7"] {
        reporter(&estate, name).await;
    }
    estate.pool("idx1", 500, "idx1").await;
    estate.pool("idx7", 1, "idx7").await;
    estate.report("idx1", 10).await;
    estate.run_until(10 * DAY);
    estate.ask_as("idx1", 204, "POST sources/idx1/readings", reading(&[license("id", "real", "2099-01-01")])).await;
    let token = estate.ask_as("idx1", 201, "POST tokens", json!({"user": "idx1"})).await["id"].clone();

    let (before, mut halfway) = (audit_bytes(&estate), 0);
    let mut routes = BTreeSet::from([log_in_and_out(&estate).await]);
    for round in 1..=240_u64 {
        // The first check comes before the account has reached any limit, and the last one after all of them.
        let unchanged = if round % 60 == 1 { Some(figures(&estate).await) } else { None };
        routes.extend(attempt(&estate, without_permission(round, &token)).await);
        if let Some(unchanged) = unchanged {
            for (found, expected) in figures(&estate).await.iter().zip(&unchanged) {
                assert_eq!(found, expected, "round {round}");
            }
        }

        routes.extend(attempt(&estate, with_permission(round)).await);
        for (slave, bytes) in [("idx1", 1), ("idx2", 3)] {
            let report = json!({"slave": slave, "sequence": round + 1, "rows": [{"bytes": bytes}]});
            assert_eq!(send(&estate, slave, "POST usage", &report).await.1["results"][0]["status"], "accepted");
        }
        if round == 120 {
            halfway = audit_bytes(&estate);
        }
    }
    assert_eq!(routes.into_iter().map(str::to_owned).collect::<BTreeSet<_>>(), routes_of_reporters());

    let bill = estate.get("statement?from=2026-11-22&to=2026-11-22").await;
    assert_eq!(bill["used_bytes"], 10);
    let used = lines(&estate.get("slaves").await["items"], &["slave", "used_bytes"]);
    assert_eq!(used, ["idx1 240", "idx2 720", "idx7 9007199254740992"]);
    assert_eq!(audit_bytes(&estate), halfway, "the second half adds nothing");
    assert!(halfway - before < 2 << 20);

    let attention = lines(&estate.get("attention").await["items"], &["text"]);
    assert!(
        attention.contains(&"user idx7 has reached the daily limit for reported bytes".to_owned()),
        "{attention:?}"
    );
    for (query, records) in [("", 100), ("&audit=false", 240)] {
        let page = estate.get(&format!("journal?kind=return_seat&limit=1000{query}")).await;
        assert_eq!(page["records"].as_array().map(Vec::len), Some(records));
    }
    estate.at(11 * DAY);
    let counted = &estate.get("journal?kind=count_refusals&object=idx7").await["records"][0]["events"];
    let counted = lines(counted, &["user", "command", "code", "count"]);
    assert!(counted.contains(&"idx7 return_seat not_allowed 140".to_owned()), "{counted:?}");
}

#[tokio::test]
async fn a_page_of_the_journal_ends_at_8_mib_and_the_next_one_continues_it() {
    let estate = Estate::new();
    for round in 0..20 {
        estate.ask(204, "POST sources/s/readings", large_reading(round)).await;
    }
    let all: Vec<String> = (1..=estate.cluster.in_memory.view().state.heads.seq).map(|seq| seq.to_string()).collect();
    for (first, parameter, cursor) in [("after=0", "after", "next"), ("before=999", "before", "previous")] {
        let one = estate.get(&format!("journal?limit=1000&{first}")).await;
        assert!((8 << 20..9 << 20).contains(&one.to_string().len()));
        let two = estate.get(&format!("journal?limit=1000&{parameter}={}", one[cursor])).await;
        let pages = if parameter == "after" { [one, two] } else { [two, one] };
        assert_eq!(pages.map(|page| lines(&page["records"], &["seq"])).concat(), all);
    }
    assert!(estate.get("journal?brief=true").await.to_string().len() < 20_000);
}

#[tokio::test]
async fn a_differing_copy_of_a_license_hides_no_expiry() {
    let estate = Estate::new();
    let copies = [("a", "forged", "2099-01-01"), ("eu", "real", "2026-11-27"), ("us", "real", "2026-11-27")];
    for (source, label, expires) in copies {
        estate.ask(204, &format!("POST sources/{source}/readings"), reading(&[license("id", label, expires)])).await;
    }
    let first = estate.get("source-licenses?limit=1").await;
    let second = estate.get(&format!("source-licenses?after={}", first["next"].as_str().expect("a cursor"))).await;
    let listed = [first, second].map(|page| lines(&page["items"], &["label", "expires", "sources"])).concat();
    assert_eq!(listed, [r#"forged 2099-01-01T00:00:00.000Z ["a"]"#, r#"real 2026-11-27T00:00:00.000Z ["eu","us"]"#]);
}

#[tokio::test]
async fn a_label_stays_on_one_line_in_the_attention_list() {
    let estate = Estate::new();
    estate.ask(204, "POST sources/s/readings", reading(&[license("id", "a\nERROR\tb", "2026-11-27")])).await;
    let attention = lines(&estate.get("attention").await["items"], &["text"]);
    assert!(attention.iter().any(|text| text.starts_with("source s: license a ERROR b expires")), "{attention:?}");
}

#[tokio::test]
async fn slaves_and_sources_have_bindings_of_their_own() {
    let estate = Estate::new();
    let user = json!({"name": "w", "password": PASSWORD, "roles": ["reporter"], "source": "lm"});
    let mut before = estate.ask(201, "POST users", user).await;
    assert_eq!(before["source"], "lm");
    estate.ask(400, "PATCH users/w", json!({"source": "a/b"})).await;
    let mut sequence = 0;
    for (change, slaves, sources) in [
        (json!({}), "", "lm"),
        (json!({"slave": "idx"}), "idx", "lm"),
        (json!({"source": null}), "idx", "idx"),
        (json!({"slave": null}), "idx lm", "idx lm"),
    ] {
        let after = estate.ask(200, "PATCH users/w", change.clone()).await;
        assert_eq!(after["etag"] == before["etag"], change == json!({}));
        (before, sequence) = (after, sequence + 1);
        for name in ["idx", "lm"] {
            let (_, usage) =
                send(&estate, "w", "POST usage", &json!({"slave": name, "sequence": sequence, "rows": []})).await;
            assert_eq!(usage["results"][0]["reason"] == "not_your_slave", !slaves.contains(name), "{change} {usage}");
            let (status, _) = send(&estate, "w", &format!("POST sources/{name}/readings"), &reading(&[])).await;
            assert_eq!(status, if sources.contains(name) { 204 } else { 403 }, "{change} {name}");
        }
    }
    assert_eq!(estate.get("journal?outcome=refused&actor=w").await["records"], json!([]), "nothing was proposed");
}
