//! Which requests keep a Nuix session alive.

use hyper::HeaderMap;
use quartermaster_api::nuix::routes::ROUTES;
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::Estate;
use super::fixture::PASSWORD;

const LEASE_MS: u64 = 200_000;
/// The part of a lease during which a request does not renew it.
const TWENTIETH_MS: u64 = LEASE_MS / 20;
const LOGIN: &str = "PUT /svc/authenticatedUsers/login";

/// A session that has logged in at the time 0.
struct Session {
    estate: Estate,
    token: String,
}

impl Session {
    async fn new() -> Session {
        let estate = Estate::new();
        estate.install(seats("seats", "review", 9, 0));
        estate.ask(200, "PATCH seats/review", json!({"lease_ms": LEASE_MS})).await;
        estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]})).await;

        let (_, login) = send(&estate, &[], LOGIN, &credentials()).await;
        Session { estate, token: login["authToken"].as_str().expect("a token").to_owned() }
    }

    async fn send(&self, request: &str, body: &Value) -> (u16, Value) {
        send(&self.estate, &[("nuix-auth-token", &self.token)], request, body).await
    }

    fn is_alive(&self) -> bool {
        let state = self.estate.cluster.in_memory.view().state;
        state.seats.sessions.get(&1).is_some_and(|session| session.is_alive(&state))
    }

    fn records(&self) -> u64 {
        self.estate.cluster.in_memory.view().state.heads.seq
    }

    /// Sends only this request for several leases, with the longest pause that the manual allows.
    async fn check_kept_alive_by(&self, headers: &[(&str, &str)], request: &str, body: &Value, status: u16) {
        let mut now = 0;
        // A request just before a renewal is due leaves the least time.
        for pause in [TWENTIETH_MS - 1, LEASE_MS - TWENTIETH_MS].repeat(3) {
            now += pause;
            self.estate.at(now);
            assert!(self.is_alive(), "{request} after {now} ms");
            assert_eq!(send(&self.estate, headers, request, body).await.0, status, "{request}");
        }

        self.estate.at(now + LEASE_MS + TWENTIETH_MS);
        assert!(!self.is_alive(), "{request}");
    }
}

fn credentials() -> Value {
    json!({"username": "ann", "password": PASSWORD})
}

async fn send(estate: &Estate, headers: &[(&str, &str)], request: &str, body: &Value) -> (u16, Value) {
    let mut map = HeaderMap::new();
    for (name, value) in [("content-type", "application/json")].iter().chain(headers) {
        map.insert(name.parse::<hyper::header::HeaderName>().expect("a name"), value.parse().expect("a value"));
    }
    let (method, target) = request.split_once(' ').expect("a method and a path");
    let (response, text) = estate.cluster.ask(method, target, map, &body.to_string()).await;
    (response.status.as_u16(), serde_json::from_str(&text).unwrap_or_default())
}

#[tokio::test]
async fn every_documented_request_keeps_a_session_alive() {
    for route in &ROUTES {
        let request = format!("{} {}", route.method, route.path);
        let (body, status) = match request.as_str() {
            LOGIN => continue,
            "POST /svc/functions" => (json!({"runMs": 1}), 201),
            // The session's own logout would end it.
            "DELETE /svc/authenticatedUsers/{username}" => (json!({}), 403),
            _ if request.contains("{key}") => (json!({"status": "STOPPED"}), 404),
            _ => (json!({}), 200),
        };

        let session = Session::new().await;
        let headers = [("nuix-auth-token", session.token.as_str())];
        session.check_kept_alive_by(&headers, &request.replace(['{', '}'], ""), &body, status).await;
    }
}

#[tokio::test]
async fn a_login_with_an_old_token_does_not_keep_its_session_alive() {
    for (request, body) in
        [(LOGIN, credentials()), ("PUT /nuix-restful-service/svc/v1/authenticatedUsers/login", json!({}))]
    {
        let session = Session::new().await;
        session.estate.at(LEASE_MS / 2);
        session.send(request, &body).await;
        session.estate.at(LEASE_MS + TWENTIETH_MS);
        assert!(!session.is_alive(), "{request}");
    }
}

#[tokio::test]
async fn refused_requests_and_stale_reads_keep_a_session_alive() {
    for (request, accept, status) in [
        ("GET /about?consistency=stale", "*/*", 200),
        ("GET /svc/about?consistency=other", "*/*", 400),
        ("POST /svc/functions", "*/*", 400),
        ("GET /nuix-restful-service/svc/v1/cases", "*/*", 404),
        ("POST /svc/about", "*/*", 405),
        ("GET /svc/asyncFunctions", "text/html", 406),
    ] {
        let session = Session::new().await;
        let bearer = format!("Bearer {}", session.token);
        let headers = [("authorization", bearer.as_str()), ("accept", accept)];
        session.check_kept_alive_by(&headers, request, &json!({}), status).await;
    }
}

#[tokio::test]
async fn a_session_is_renewed_once_a_twentieth_of_its_lease_has_passed() {
    let session = Session::new().await;
    for (now, renewals) in [(TWENTIETH_MS - 1, 0), (TWENTIETH_MS, 1), (2 * TWENTIETH_MS - 1, 0), (2 * TWENTIETH_MS, 1)]
    {
        session.estate.at(now);
        let before = session.records();
        for _ in 0..3 {
            session.send("GET /svc/about", &json!({})).await;
        }
        assert_eq!(session.records() - before, renewals, "after {now} ms");
    }
}

#[tokio::test]
async fn a_delayed_renewal_does_not_shorten_the_lease_of_a_running_function() {
    let session = Session::new().await;
    assert_eq!(session.send("POST /svc/functions", &json!({"runMs": 3 * LEASE_MS})).await.0, 201);
    session.estate.ask_as("ann", 200, "POST sessions/1/beat", json!({})).await;

    session.estate.at(4 * LEASE_MS - 1);
    assert!(session.is_alive());
    session.estate.at(4 * LEASE_MS + 1);
    assert!(!session.is_alive());
}

#[tokio::test]
async fn requests_without_a_usable_token_write_nothing() {
    let anonymous = Session::new().await;
    let closing = Session::new().await;
    assert_eq!(closing.send("POST /svc/functions", &json!({"runMs": LEASE_MS})).await.0, 201);
    assert_eq!(closing.send("DELETE /svc/authenticatedUsers/ann", &json!({})).await.0, 200);
    let disabled = Session::new().await;
    disabled.estate.ask(200, "PATCH users/ann", json!({"disabled": true})).await;

    for session in [Session { token: "other".to_owned(), ..anonymous }, closing, disabled] {
        session.estate.at(LEASE_MS / 2);
        let before = session.records();
        assert_eq!(session.send("GET /svc/system/health", &json!({})).await.0, 200);
        assert_eq!(session.records(), before);
    }
}
