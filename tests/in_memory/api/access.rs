//! Access ends when it should: with a password, an account or an expiry.

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{RULES_16, RULES_17};
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, lines};
use super::fixture::PASSWORD;
use super::tokens::{ask, create, record, use_token};

async fn site(rules: Rules) -> Estate {
    let estate = Estate::under(rules);
    estate.install(seats("seats", "sim", 4, 0));
    for name in ["ann", "bob"] {
        estate
            .ask(201, "POST users", json!({"name": name, "password": PASSWORD, "roles": ["operator", "seat_holder"]}))
            .await;
    }
    estate
}

async fn works(estate: &Estate, token: &str) -> bool {
    ask(estate, token, "GET /api/v1/whoami", Value::Null).await.0 == 200
}

async fn attention(estate: &Estate, kind: &str) -> Vec<String> {
    let mut items = lines(&estate.get("attention").await["items"], &["kind", "severity", "text"]);
    items.retain(|item| item.starts_with(kind));
    items
}

#[tokio::test]
async fn a_new_password_needs_a_choice_only_if_there_are_other_tokens() {
    let estate = site(RULES_17).await;
    let set = |end_tokens: Value| json!({"password": PASSWORD, "end_tokens": end_tokens});
    estate.ask(204, "PUT users/ann/password", set(Value::Null)).await;
    let own = create(&estate, json!({"user": "ann"})).await;
    assert_eq!(ask(&estate, &own, "PUT /api/v1/users/ann/password", set(Value::Null)).await.0, 204);

    let stolen = create(&estate, json!({"user": "ann", "label": "laptop"})).await;
    let error = &estate.ask(409, "PUT users/ann/password", set(Value::Null)).await["error"];
    assert_eq!((&error["code"], &error["numbers"]["tokens"]), (&json!("tokens_undecided"), &json!([1, 2])));
    assert!(error["message"].as_str().unwrap().ends_with("1, 2 (laptop)"), "{error}");

    estate.ask(204, "PUT users/ann/password", set(false.into())).await;
    assert!(works(&estate, &stolen).await);
    assert_eq!(ask(&estate, &own, "PUT /api/v1/users/ann/password", set(true.into())).await.0, 204);
    assert!(works(&estate, &own).await && !works(&estate, &stolen).await);
    estate.ask(204, "PUT users/ann/password", set(true.into())).await;
    assert!(!works(&estate, &own).await);
    assert_eq!(estate.get("journal?kind=revoke_token").await["records"], json!([]));
}

#[tokio::test]
async fn an_operators_seat_token_only_serves_its_seat() {
    for (rules, status) in [(RULES_16, 200), (RULES_17, 403)] {
        let estate = site(rules).await;
        let seat = estate.ask_as("ann", 201, "POST sessions", json!({"type": "sim", "token": true})).await;
        let token = seat["token"].as_str().expect("a token");
        let pool = json!({"name": "web", "stack": "enterprise", "quota": 1, "slaves": ["web"]});
        assert_eq!(ask(&estate, token, "GET /api/v1/pools", Value::Null).await.0, status);
        assert_eq!(ask(&estate, token, "POST /api/v1/pools", pool).await.0 == 201, rules == RULES_16);
        for request in ["GET /api/v1/sessions/1", "POST /api/v1/sessions/1/beat", "DELETE /api/v1/sessions/1"] {
            assert!(ask(&estate, token, request, Value::Null).await.0 < 300, "{request}");
        }
    }
}

/// Returns a site on day 40, at whose end these tokens expire: one in use, a replaced one, a login, and a short one.
async fn expiring(rules: Rules) -> (Estate, String) {
    let estate = site(rules).await;
    let token = async |label, days| create(&estate, json!({"user": "ann", "label": label, "ttl_ms": days * DAY})).await;
    let (agent, replaced, login) = (token("agent", 40).await, token("replaced", 40).await, token("login", 40).await);
    estate.at(37 * DAY);
    let short = token("short", 3).await;
    use_token(&estate, &replaced).await;
    record(&estate).await;

    estate.at(39 * DAY);
    for token in [&agent, &login, &short] {
        use_token(&estate, token).await;
    }
    record(&estate).await;
    estate.at(40 * DAY + HOUR);
    (estate, agent)
}

#[tokio::test]
async fn a_token_that_expires_in_use_is_a_problem_until_it_is_revoked() {
    let (estate, token) = expiring(RULES_17).await;
    let text =
        "token 1 (agent) of ann was in use when it expired (2027-01-01T10:00:00.000Z), so its program is locked out";
    assert_eq!(attention(&estate, "token_exp").await, [format!("token_expired ERROR {text}")]);
    assert_eq!(
        lines(&estate.get("tokens").await["items"], &["id", "kind", "expires"]),
        ["1 api 2027-01-01T10:00:00.000Z"]
    );
    let (status, response) = ask(&estate, &token, "GET /api/v1/whoami", Value::Null).await;
    assert_eq!((status, &response["error"]["message"]), (401, &json!("the token expired at 2027-01-01T10:00:00Z")));

    estate.ask(204, "PUT users/ann/password", json!({"password": PASSWORD, "end_tokens": false})).await;
    assert_eq!(attention(&estate, "token_exp").await.len(), 1);
    estate.ask(204, "DELETE tokens/1", json!({})).await;
    assert_eq!(attention(&estate, "token_exp").await, [""; 0]);
}

#[tokio::test]
async fn the_problem_of_an_expired_token_lasts_35_days_and_needs_rules_17() {
    let (estate, token) = expiring(RULES_17).await;
    for (day, count) in [(74, 1), (75, 0)] {
        estate.at(day * DAY + HOUR);
        assert_eq!(attention(&estate, "token_exp").await.len(), count);
        assert!(!works(&estate, &token).await);
    }
    assert_eq!(expiring(RULES_16).await.0.get("tokens").await["items"], json!([]));
}

#[tokio::test]
async fn a_namesake_inherits_no_seat_and_an_emptied_allow_list_stays_closed() {
    for (path, principal) in [("users/ann", "user:ann"), ("user-groups/lab", "group:lab")] {
        for rules in [RULES_16, RULES_17] {
            let estate = site(rules).await;
            let group = json!({"members": ["ann"]});
            estate.ask(200, "PUT user-groups/lab", group.clone()).await;
            estate.ask(200, "PATCH seats/sim", json!({"allow": [principal], "deny": ["user:eve"]})).await;
            estate.ask(200, &format!("PUT seats/sim/reservations/{principal}"), json!({"seats": 2})).await;

            estate.ask(204, &format!("DELETE {path}"), json!({})).await;
            if path == "users/ann" {
                estate
                    .ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]}))
                    .await;
            }
            estate.ask(200, "PUT user-groups/lab", group).await;

            let seat_type = estate.get("seats/sim").await;
            let inherits = rules == RULES_16;
            assert_eq!(seat_type["reservations"].as_array().unwrap().len(), usize::from(inherits));
            assert_eq!(seat_type["rules"]["deny"], json!(["user:eve"]));
            for (user, is_allowed) in [("ann", inherits), ("bob", false)] {
                estate.ask_as(user, if is_allowed { 201 } else { 403 }, "POST sessions", json!({"type": "sim"})).await;
            }
        }
    }
}

#[tokio::test]
async fn a_gate_counts_as_closed_only_for_the_agents_of_live_accounts() {
    let estate = site(RULES_17).await;
    estate.pool("web", 100, "web@*").await;
    let gate = json!({"pool": "web", "slave": "web@a", "state": "closed", "until": "2026-11-23T00:00:00.000Z"});
    for user in ["first", "second"] {
        estate.reporter(user, None).await;
        estate.ask_as(user, 204, "POST agents", json!({"host": user, "id": "A", "gates": [gate]})).await;
    }

    estate.ask(204, "DELETE users/first", json!({})).await;
    assert_eq!(attention(&estate, "pool_gate_closed").await.len(), 1);
    estate.ask(200, "PATCH users/second", json!({"disabled": true})).await;
    assert_eq!(attention(&estate, "pool_gate_closed").await, [""; 0]);
}

#[tokio::test]
async fn a_missing_provider_needs_attention() {
    let estate = site(RULES_17).await;
    assert_eq!(attention(&estate, "provider").await, [""; 0]);
    estate
        .ask(200, "PUT users/ann/trust", json!({"rules": [{"provider": "ci", "claims": {"project_id": "42"}}]}))
        .await;
    let expected = "provider_unavailable WARN this node cannot use OpenID Connect provider ci";
    assert_eq!(attention(&estate, "provider").await, [expected]);

    estate.ask(200, "PATCH users/ann", json!({"disabled": true})).await;
    assert_eq!(attention(&estate, "provider").await, [""; 0]);
}

#[tokio::test]
async fn a_lower_retention_says_whether_it_deletes_stored_days() {
    let estate = Estate::new();
    let deletes =
        async |change: Value| estate.ask(200, "PATCH settings?dry_run=true", change).await["deletes_days"] == true;
    assert!(!deletes(json!({"retention_days": 4, "retention_bytes": 64 << 20})).await);

    estate.run_until(9 * DAY);
    assert!(deletes(json!({"retention_days": 8})).await);
    assert!(!deletes(json!({"retention_days": 9})).await);
    assert!(!deletes(json!({"retention_bytes": 1_u64 << 40})).await);
}
