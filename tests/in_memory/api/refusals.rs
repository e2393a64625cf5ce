//! Tests for the messages and hints of refusals.

use quartermaster::client::types::Refusal;
use quartermaster_presentation::refusal_messages::describe;
use serde_json::{Value, json};

use super::fixture::{Cluster, PASSWORD};

async fn error(cluster: &Cluster, user: &str, method: &str, path: &str, body: &str) -> Value {
    let (_, text) = cluster.ask_as(user, method, &format!("/api/v1/{path}"), body).await;
    serde_json::from_str::<Value>(&text).expect("is JSON")["error"].take()
}

#[tokio::test]
async fn creating_a_pool_without_a_license_says_to_install_one() {
    let cluster = Cluster::new();
    cluster.begin();
    for (stack, command) in [("enterprise", "license add FILE"), ("other", "stack list")] {
        let pool = json!({"name": "web", "stack": stack, "quota": 1}).to_string();
        let error = error(&cluster, "admin", "POST", "pools", &pool).await;
        assert_eq!(error["code"], "no_such_stack");
        assert!(error["hint"].as_str().expect("a hint").starts_with("install a license"), "{error}");
        let refusal = Refusal::from_parts("no_such_stack", &error["numbers"]).expect("a known refusal");
        assert!(describe(&refusal).cli_hint().ends_with(&format!(": quartermaster {command}")));
    }
}

#[tokio::test]
async fn a_missing_right_is_named() {
    let cluster = Cluster::new();
    let user = json!({"name": "ann", "password": PASSWORD, "roles": ["reporter"]}).to_string();
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &user).await.0, 201);
    let error = error(&cluster, "ann", "GET", "pools", "").await;
    assert_eq!(error["message"], "this request requires the `view` permission");
    assert_eq!(error["numbers"], json!({"needs": "view"}));
}

#[tokio::test]
async fn an_error_that_ends_a_stream_is_a_sentence() {
    let cluster = Cluster::new();
    let credentials = super::fixture::basic("admin", PASSWORD);
    let headers = [("authorization", &*credentials), ("content-type", "application/x-ndjson")];
    let headers = headers.map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value")));
    let (_, text) = cluster.ask("POST", "/api/v1/usage", headers.into_iter().collect(), &"x".repeat(2 << 20)).await;
    assert!(text.contains("the request body is larger than 1048576 bytes"), "{text}");
}
