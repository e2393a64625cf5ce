//! Tests for restricted tokens, last-use tracking, and the messages before and after a token expires.

use std::time::Duration;

use hyper::HeaderMap;
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::estate::{DAY, Estate, HOUR, lines};
use super::fixture::PASSWORD;

pub(super) async fn create(estate: &Estate, body: Value) -> String {
    estate.ask(201, "POST tokens", body).await["token"].as_str().expect("a token").to_owned()
}

pub(super) async fn ask(estate: &Estate, token: &str, request: &str, body: Value) -> (u16, Value) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let mut headers = HeaderMap::new();
    headers.insert("authorization", format!("Bearer {token}").parse().expect("a value"));
    headers.insert("content-type", "application/json".parse().expect("a value"));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (response, text) = estate.cluster.ask(method, path, headers, &body).await;
    (response.status.as_u16(), serde_json::from_str(&text).unwrap_or_default())
}

pub(super) async fn use_token(estate: &Estate, token: &str) {
    assert_eq!(ask(estate, token, "GET /api/v1/whoami", Value::Null).await.0, 200);
}

/// Does what a node does every few seconds.
pub(super) async fn record(estate: &Estate) {
    let deadline = Instant::now() + Duration::from_secs(300);
    estate.cluster.context.access.record_token_use(deadline).await.expect("it is recorded");
}

#[tokio::test]
async fn a_restricted_token_creates_no_credential() {
    let estate = Estate::new();
    let token = create(&estate, json!({"restricted": true})).await;
    for (request, body) in [
        ("POST /api/v1/tokens", json!({})),
        ("POST /api/v1/tokens?dry_run=true", json!({"restricted": true})),
        ("PUT /api/v1/users/admin/password", json!({"password": PASSWORD})),
        ("POST /api/v1/users", json!({"name": "ann", "password": PASSWORD})),
        ("POST /api/v1/cluster/tickets", json!({"secret_hash": "ab".repeat(32), "ttl_ms": HOUR})),
    ] {
        let (status, response) = ask(&estate, &token, request, body).await;
        assert_eq!((status, &response["error"]["code"]), (403, &json!("restricted_token")), "{request}");
    }
    let (status, login) = ask(&estate, &token, "POST /bim/apikey/authenticate", json!({"apikey": token})).await;
    assert_eq!((status, &login["token"]), (200, &json!(token)), "Immuta's clients go on with the same token");
    create(&estate, json!({})).await;
    assert_eq!(lines(&estate.get("tokens").await["items"], &["kind", "restricted"]), ["api true", "api false"]);
}

#[tokio::test]
async fn many_requests_of_many_tokens_take_one_record() {
    let estate = Estate::new();
    let tokens = [create(&estate, json!({})).await, create(&estate, json!({})).await];
    create(&estate, json!({})).await;
    for (at, records, shown) in [(0, 1, "10:00"), (HOUR - 1, 0, "10:00"), (HOUR, 1, "11:00")] {
        estate.at(at);
        let seq = estate.cluster.in_memory.view().state.heads.seq;
        for token in tokens.iter().cycle().take(50) {
            use_token(&estate, token).await;
        }
        record(&estate).await;
        record(&estate).await;
        assert_eq!(estate.cluster.in_memory.view().state.heads.seq - seq, records);
        let (used, shown) =
            (lines(&estate.get("tokens").await["items"], &["last_used"]), format!("2026-11-22T{shown}:00"));
        assert!(used[0].starts_with(&shown) && used[1] == used[0] && used[2] == "null", "{used:?}");
    }
}

#[tokio::test]
async fn the_fixed_token_of_a_program_is_replaced_by_one_that_renews() {
    let estate = Estate::new();
    let none = format!("{}1234567890", quartermaster_presentation::credentials::DISCARDED);
    for (name, password) in [("agent", none.as_str()), ("short", &none), ("web", PASSWORD)] {
        estate.ask(201, "POST users", json!({"name": name, "password": password, "roles": ["reporter"]})).await;
    }
    let fixed =
        async |user, days| create(&estate, json!({"user": user, "restricted": true, "ttl_ms": days * DAY})).await;
    let tokens = [fixed("agent", 365).await, fixed("short", 350).await, fixed("web", 365).await];

    estate.at(340 * DAY);
    for token in &tokens {
        use_token(&estate, token).await;
    }
    record(&estate).await;

    for (user, command, step) in [
        ("agent", "--of agent --out FILE", "Once is enough"),
        ("short", "--of short --ttl 350d --out FILE", "add --renewing"),
        ("web", "--of web --ttl 365d --out FILE", "add --renewing"),
    ] {
        let item = estate.get(&format!("attention?name={user}")).await["items"][0].clone();
        assert_eq!(item["command"], format!("quartermaster token create {command}"));
        assert!(item["next_step"].as_str().is_some_and(|text| text.contains(step)), "{item}");
    }
}

#[tokio::test]
async fn an_expiring_token_is_named_only_to_users_who_may_list_it() {
    let estate = Estate::new();
    estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["viewer"]})).await;
    let token = create(&estate, json!({"label": "ci"})).await;
    estate.at(362 * DAY);
    let listed = async |user| {
        let (_, text) = estate.cluster.ask_as(user, "GET", "/api/v1/attention", "").await;
        let mut all = lines(&serde_json::from_str::<Value>(&text).expect("JSON")["items"], &["kind", "text"]);
        all.retain(|line| line.starts_with("token_expiring"));
        all
    };
    assert_eq!(listed("admin").await, [""; 0]);
    use_token(&estate, &token).await;
    record(&estate).await;
    assert_eq!(
        listed("admin").await,
        ["token_expiring token 1 (ci) of admin is in use and expires in 3d (2027-11-22T10:00:00.000Z)"]
    );
    assert_eq!(listed("ann").await, ["token_expiring API tokens in use that expire soon: 1"]);

    let commands = lines(&estate.get("attention?name=admin").await["items"], &["command"]);
    assert_eq!(commands, ["quartermaster token create --of admin --unrestricted --label ci --ttl 365d --out FILE"]);

    let deadline = async |user, query: &str| {
        let list = estate.ask_as(user, 200, &format!("GET attention?{query}"), json!({})).await;
        lines(&list["items"], &["kind", "due_at"]).into_iter().find(|line| line.starts_with("token_expiring"))
    };
    assert_eq!(deadline("ann", "per_kind=1000").await.unwrap(), deadline("admin", "name=admin").await.unwrap());
    assert_eq!(deadline("ann", "name=admin").await, None);
}

#[tokio::test]
async fn an_expired_token_is_distinguished_from_a_revoked_one() {
    let estate = Estate::new();
    let (expired, revoked) = (create(&estate, json!({"ttl_ms": HOUR})).await, create(&estate, json!({})).await);
    assert_eq!(ask(&estate, &revoked, "POST /api/v1/logout", Value::Null).await.0, 204);
    estate.at(100 * DAY);
    for request in
        ["GET /api/v1/pools", "POST /api/v1/tokens", "GET /_license", "GET /v1/license", "GET /admin/license"]
    {
        for (token, has_expired) in [(&expired, true), (&revoked, false)] {
            let (status, response) = ask(&estate, token, request, Value::Null).await;
            let says_so = response.to_string().contains("the token expired at 2026-11-22T11:00:00Z");
            assert_eq!((status, says_so), (401, has_expired), "{request}: {response}");
        }
    }
}

#[tokio::test]
async fn a_lapsed_seat_token_lists_only_its_users_sessions() {
    let estate = Estate::new();
    estate.install(seats("seats", "sim", 2, 0));
    estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    estate.ask_as("ann", 201, "POST sessions", json!({"type": "sim"})).await;
    let source = create(&estate, json!({"restricted": true})).await;
    let (_, seat) = ask(&estate, &source, "POST /api/v1/sessions", json!({"type": "sim", "token": true})).await;
    let token = seat["token"].as_str().unwrap();
    assert_eq!(ask(&estate, &source, "POST /api/v1/logout", Value::Null).await.0, 204);

    for request in ["GET /api/v1/sessions", "GET /api/v1/sessions?user=ann"] {
        let (status, page) = ask(&estate, token, request, Value::Null).await;
        assert_eq!(status, 200, "{page}");
        assert_eq!(lines(&page["items"], &["user"]), ["admin"]);
    }
    assert_eq!(ask(&estate, token, "GET /api/v1/whoami", Value::Null).await.1["seat"], seat["seat"]);
    assert_eq!(ask(&estate, token, "GET /api/v1/seats", Value::Null).await.0, 401);
}
