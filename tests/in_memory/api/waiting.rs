//! A request that waits checks its caller again before it responds.

use futures_util::poll;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::oidc::sign_in::{Holder, SignIn};
use quartermaster_core::domain::account::oidc::{Identity, OidcCommand, TrustRule};
use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR};
use super::fixture::PASSWORD;
use super::tokens::ask;

/// Returns an estate with the user `ann`, in which session 1 holds the only seat.
async fn busy_estate(rules: Rules) -> Estate {
    let estate = Estate::under(rules);
    estate.install(seats("seats", "sim", 1, 0));
    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": DAY, "place_ms": DAY})).await;
    estate.ask(201, "POST sessions", json!({"type": "sim"})).await;
    let user = json!({"name": "ann", "password": PASSWORD, "roles": ["auditor", "seat_holder"]});
    estate.ask(201, "POST users", user).await;
    estate
}

async fn token_of_ann(estate: &Estate) -> String {
    let created = estate.ask_as("ann", 201, "POST tokens", json!({"ttl_ms": HOUR})).await;
    created["token"].as_str().expect("a token").to_owned()
}

fn checkout() -> Value {
    json!({"type": "sim", "queue": true, "wait_ms": 20_000})
}

async fn free_seat(estate: &Estate) {
    estate.ask(204, "DELETE sessions/1", json!({})).await;
}

#[tokio::test]
async fn a_read_that_waits_fails_if_access_has_ended() {
    for request in ["GET /api/v1/journal?kind=create_pool&wait_ms=30000", "GET /api/v1/journal/chain"] {
        for (change, expected) in [
            (json!({"disabled": true}), 401),
            (json!({"roles": ["seat_holder"]}), 403),
            (json!({"roles": ["auditor"]}), 200),
        ] {
            let estate = busy_estate(NEWEST_RULES).await;
            let token = token_of_ann(&estate).await;
            let other_scan = estate.cluster.context.audit_scan_lock.lock().await;
            let mut waiting = Box::pin(ask(&estate, &token, request, Value::Null));
            assert!(poll!(&mut waiting).is_pending());

            estate.ask(200, "PATCH users/ann", change).await;
            estate.pool("web", 100, "web-1").await;
            drop(other_scan);
            assert_eq!(waiting.await.0, expected, "{request}");
        }
    }
}

#[tokio::test]
async fn a_wait_for_a_seat_fails_if_its_token_was_revoked_or_has_expired() {
    for is_revoked in [true, false] {
        let estate = busy_estate(NEWEST_RULES).await;
        let token = token_of_ann(&estate).await;
        let mut first = Box::pin(ask(&estate, &token, "POST /api/v1/sessions", checkout()));
        assert!(poll!(&mut first).is_pending());
        let mut heartbeat = Box::pin(ask(&estate, &token, "POST /api/v1/sessions/2/beat", json!({"wait_ms": 20_000})));
        assert!(poll!(&mut heartbeat).is_pending());

        if is_revoked {
            assert_eq!(ask(&estate, &token, "POST /api/v1/logout", Value::Null).await.0, 204);
        } else {
            estate.at(2 * HOUR);
        }
        free_seat(&estate).await;
        assert_eq!([first.await.0, heartbeat.await.0], [401, 401]);

        // A client whose token was replaced has not lost its turn.
        assert_eq!(estate.ask_as("ann", 200, "POST sessions/2/beat", json!({})).await["state"], "held");
    }
}

#[tokio::test]
async fn a_wait_with_a_password_fails_only_if_the_password_is_no_longer_right() {
    for (new_password, expected) in [(None, 201), (Some(PASSWORD), 201), (Some("another password"), 401)] {
        let estate = busy_estate(NEWEST_RULES).await;
        // This caches the password, so that the next request reaches the queue in its first poll.
        estate.ask_as("ann", 200, "GET whoami", json!({})).await;
        let mut waiting = Box::pin(estate.ask_as("ann", expected, "POST sessions", checkout()));
        assert!(poll!(&mut waiting).is_pending());
        assert_eq!(estate.get("sessions/2").await["state"], "waiting");

        if let Some(password) = new_password {
            estate.ask(204, "PUT users/ann/password", json!({"password": password})).await;
        }
        free_seat(&estate).await;
        waiting.await;
    }
}

/// Creates a job's login for `ann`, as a node does after it has verified an ID token.
fn sign_in_job(estate: &Estate, token: &str) {
    let rule = TrustRule { provider: "ci".into(), claims: [("project_id".into(), "42".into())].into() };
    let trust = OidcCommand::SetTrust { user: "ann".into(), rules: vec![rule.clone()], intended: None };
    estate.run(Command::User(UserCommand::Oidc(trust)));

    let identity = Identity { provider: "ci".into(), issuer: "https://ci.example".into(), subject: "job".into() };
    let sign_in = SignIn { identity, holder: Holder::Job(rule), hash: sha256(&[token.as_bytes()]) };
    let command = Command::User(UserCommand::Oidc(OidcCommand::SignIn(Box::new(sign_in))));
    estate.cluster.in_memory.submit(Actor { user: "ann".into(), credential: Credential::IdToken }, None, command);
}

#[tokio::test]
async fn a_job_whose_login_expires_while_it_waits_gets_its_seat() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let estate = busy_estate(rules).await;
        sign_in_job(&estate, "qm_job");
        let mut waiting = Box::pin(ask(&estate, "qm_job", "POST /api/v1/sessions", checkout()));
        assert!(poll!(&mut waiting).is_pending());

        estate.at(13 * HOUR);
        assert_eq!(ask(&estate, "qm_job", "GET /api/v1/seats", Value::Null).await.0, 401);
        free_seat(&estate).await;
        assert_eq!(waiting.await.0, 201, "rules {rules}");
    }
}
