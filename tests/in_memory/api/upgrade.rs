//! The origin of a request in its record, and the choice of a seat type at a login.

use hyper::HeaderMap;
use hyper::header::USER_AGENT;
use quartermaster_core::domain::state::FIRST_RULES;
use serde_json::{Value, json};

use super::fixture::{Cluster, PASSWORD, basic};
use super::transcripts::{license, public_key};

fn headers(reason: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a value"));
    headers.insert("quartermaster-reason", reason.as_bytes().try_into().expect("a value"));
    headers.insert("x-request-id", "r7".parse().expect("a value"));
    headers.insert(USER_AGENT, "curl/8".parse().expect("a value"));
    headers
}

#[tokio::test]
async fn a_response_names_its_record_and_the_record_holds_the_origin() {
    let cluster = Cluster::new();
    for (days, status) in [("40", 200), ("5000", 422)] {
        let body = format!("{{\"retention_days\":{days}}}");
        let (response, text) = cluster.ask("PATCH", "/api/v1/settings", headers("order 4711 für Köln"), &body).await;
        assert_eq!(response.status.as_u16() / 100, status / 100, "{text}");
        let record = response.headers.iter().find(|(name, _)| *name == "quartermaster-record").expect("it is named");
        let path = format!("/api/v1/journal/{}", record.1.to_str().expect("a number"));
        let (_, text) = cluster.ask("GET", &path, headers(""), "").await;
        let record: Value = serde_json::from_str(&text).expect("JSON");
        let origin =
            json!({"request_id": "r7", "address": "127.0.0.1", "client": "curl/8", "reason": "order 4711 für Köln"});
        assert_eq!(record["origin"], origin, "{text}");
        let asked =
            if status == 200 { Value::Null } else { json!({"object": "", "numbers": {"retention_days": 5000}}) };
        assert_eq!(record["asked"], asked);
    }
    let (response, _) = cluster.ask("GET", "/api/v1/settings", headers("order 4711"), "").await;
    assert!(response.headers.iter().all(|(name, _)| *name != "quartermaster-record"), "a read has no record");
}

#[tokio::test]
async fn a_reason_is_one_short_line() {
    let cluster = Cluster::new();
    let long: &'static str = "x".repeat(501).leak();
    let (response, text) = cluster.ask("PATCH", "/api/v1/settings", headers(long), "{\"retention_days\":40}").await;
    assert_eq!(response.status, 400, "{text}");
}

#[tokio::test]
async fn a_login_without_a_type_takes_the_first_one_with_a_free_seat() {
    for (cluster, wanted) in
        [(Cluster::under(FIRST_RULES), ["desktop", "", ""]), (Cluster::new(), ["desktop", "review", ""])]
    {
        let key = json!({"public_key": public_key(), "label": "issuer"}).to_string();
        let user = json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]}).to_string();
        let (desktop, review) = (license("seats desktop 1 0"), license("seats review 1 0"));
        for (path, body) in [("keys", &key), ("users", &user), ("licenses", &desktop), ("licenses", &review)] {
            let (status, text) = cluster.ask_as("admin", "POST", &format!("/api/v1/{path}"), body).await;
            assert_eq!(status, 201, "{text}");
        }
        for wanted in wanted {
            let login = json!({"username": "ann", "password": PASSWORD}).to_string();
            let (response, text) = cluster.ask("PUT", "/svc/authenticatedUsers/login", HeaderMap::new(), &login).await;
            let answer: Value = serde_json::from_str(&text).expect("JSON");
            let granted = answer["licenseShortName"].as_str().unwrap_or_default();
            assert_eq!(
                (granted, response.status.as_u16()),
                (wanted, if wanted.is_empty() { 409 } else { 201 }),
                "{text}"
            );
        }
    }
}
