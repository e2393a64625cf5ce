//! No password, token, hash of one, or license text comes back out.

use std::assert_matches;

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_api::native::journal_view;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_testkit::history;

use super::fixture::{Cluster, PASSWORD};
use super::transcripts::{license, public_key, signed};

/// The paths that a user without the `read_license_text` permission can read.
const PATHS: [&str; 12] = [
    "journal?limit=0",
    "users",
    "tokens",
    "licenses",
    "keys",
    "cluster",
    "settings",
    "whoami",
    "roles",
    "seats",
    "sessions",
    "openapi.json",
];

#[tokio::test(flavor = "multi_thread")]
async fn no_secret_appears_in_any_response() {
    let cluster = Cluster::new();
    let key = serde_json::json!({"public_key": public_key()}).to_string();
    let document = license("enterprise");
    let secret = "a secret that nobody may see";
    let user = serde_json::json!({"name": "ann", "password": secret, "roles": ["viewer"]}).to_string();
    let ticket = hex::encode(sha256(&[b"ticket"]));
    let ticket_request = serde_json::json!({"secret_hash": ticket}).to_string();
    for (path, body) in
        [("keys", &key), ("licenses", &document), ("users", &user), ("cluster/tickets", &ticket_request)]
    {
        let (status, text) = cluster.ask_as("admin", "POST", &format!("/api/v1/{path}"), body).await;
        assert_eq!(status, 201, "{path}: {text}");
    }
    let (status, text) = cluster.ask_as("admin", "POST", "/api/v1/tokens", "{\"label\": \"agent\"}").await;
    assert_eq!(status, 201, "{text}");
    let answer: serde_json::Value = serde_json::from_str(&text).expect("is JSON");
    let token = answer["token"].as_str().expect("has a token").to_owned();
    let wrong = cluster
        .ask_as("admin", "POST", "/api/v1/login", "{\"username\": \"ann\", \"password\": \"guessed wrong\"}")
        .await;
    assert_eq!(wrong.0, 401);

    let armor = document.lines().nth(4).expect("has a payload");
    let hashes = [hex::encode(sha256(&[token.as_bytes()])), ticket];
    let mut secrets = vec![secret, PASSWORD, "guessed wrong", "$argon2id$", &token, armor];
    secrets.extend(hashes.iter().map(String::as_str));
    for path in PATHS {
        let (status, text) = cluster.ask_as("admin", "GET", &format!("/api/v1/{path}"), "").await;
        assert_eq!(status, 200, "{path}: {text}");
        for secret in &secrets {
            assert!(!text.contains(secret), "{path} shows {secret}");
        }
    }
    let (_, text) = cluster.ask_as("admin", "GET", "/api/v1/licenses?limit=1", "").await;
    let listed: serde_json::Value = serde_json::from_str(&text).expect("is JSON");
    let id = listed["items"][0]["id"].as_str().expect("is there").to_owned();
    let (status, text) = cluster.ask_as("admin", "GET", &format!("/api/v1/licenses/{id}/text"), "").await;
    assert_eq!((status, text), (200, document), "those with the right get it byte for byte");
    let (status, _) = cluster.ask_as("ann", "GET", "/api/v1/pools", "").await;
    assert_eq!(status, 401, "ann has another password");
}

/// As these vendors document, anyone who may view a license also gets its text, but lists omit it.
#[tokio::test(flavor = "multi_thread")]
async fn viewers_get_the_license_text_where_the_vendor_api_includes_it() {
    let cluster = Cluster::new();
    let redis = signed("redis shards_limit = 4; expiration_date = \"2999-01-01T00:00:00Z\"");
    let immuta = signed(
        "immuta uuid = \"4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a0\"; seats = 20; expires = \"2027-09-09T00:00:00Z\"",
    );
    let key = serde_json::json!({"public_key": public_key()}).to_string();
    let user = serde_json::json!({"name": "ann", "password": PASSWORD, "roles": ["viewer"]}).to_string();
    for (method, path, body) in [
        ("POST", "/api/v1/keys", key),
        ("POST", "/api/v1/users", user),
        ("PUT", "/v1/license", serde_json::json!({"license": redis}).to_string()),
        ("POST", "/admin/license", serde_json::json!({"licenseKey": immuta}).to_string()),
    ] {
        let (status, text) = cluster.ask_as("admin", method, path, &body).await;
        assert_matches!(status, 200 | 201, "{path}: {status} {text}");
    }
    for (path, member, document) in [("/v1/license", "license", &redis), ("/admin/license/1", "licenseKey", &immuta)] {
        let (status, text) = cluster.ask_as("ann", "GET", path, "").await;
        let shown: serde_json::Value = serde_json::from_str(&text).expect("is JSON");
        assert_eq!((status, shown[member].as_str().map(str::trim)), (200, Some(document.trim())), "{path}");
    }
    for path in ["/admin/license", "/api/v1/licenses", "/services/licenser/licenses?count=0"] {
        let (status, text) = cluster.ask_as("ann", "GET", path, "").await;
        assert_eq!(status, 200, "{text}");
        assert!(!text.contains(immuta.trim()) && !text.contains("LICENSE START"), "{path}: {text}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_record_of_any_history_shows_a_password_hash_or_a_license_text(steps in vec(history::step(), 1..60)) {
        let (world, _) = history::run(NEWEST_RULES, &steps);
        for stored in &world.journal {
            let record = Record::decode(&stored.bytes).expect("a record");
            let shown = serde_json::to_string(&journal_view::record(stored, &record, &world.ledger.state)).expect("JSON");
            prop_assert!(!shown.contains("$argon2id") && !shown.contains("text of"), "{shown}");
        }
    }
}
