//! Concurrent logins with the right password all succeed, even while an attacker is guessing passwords.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hyper::HeaderMap;
use quartermaster_core::domain::account::MAX_TOKENS_PER_USER;
use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};

use super::fixture::{Cluster, PASSWORD, REAL_HASH, basic};

const LOGINS: usize = 10_000;
/// Few enough accounts that their first logins, all at once, fit into the queue for argon2.
const ACCOUNTS: usize = 32;

fn admin() -> Actor {
    Actor { user: "admin".into(), credential: Credential::Password { version: 1 } }
}

fn account(number: usize) -> String {
    format!("user-{}", number % ACCOUNTS)
}

/// Sends all logins at the same time, and returns their statuses.
async fn statuses(cluster: &Arc<Cluster>, peer: IpAddr, bodies: impl Iterator<Item = String>) -> Vec<u16> {
    let asked: Vec<_> = bodies
        .map(|body| {
            let cluster = cluster.clone();
            tokio::spawn(async move {
                let (response, _) = cluster.ask_from(peer, "POST", "/api/v1/login", (HeaderMap::new(), &body)).await;
                response.status.as_u16()
            })
        })
        .collect();
    let mut found = Vec::with_capacity(asked.len());
    for one in asked {
        found.push(one.await.expect("no answer panics"));
    }
    found
}

fn body(user: &str, password: &str) -> String {
    format!("{{\"username\": \"{user}\", \"password\": \"{password}\"}}")
}

fn here() -> IpAddr {
    IpAddr::V4(Ipv4Addr::LOCALHOST)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_logins_of_one_account_succeed_and_keep_at_most_a_thousand_tokens() {
    let cluster = Arc::new(Cluster::with_real_hash(NEWEST_RULES));
    let found = statuses(&cluster, here(), (0..LOGINS).map(|_| body("admin", PASSWORD))).await;
    assert!(found.iter().all(|status| *status == 200), "{found:?}");
    let state = cluster.in_memory.view().state.clone();
    assert_eq!((state.accounts.tokens.len(), state.accounts.locks.len()), (MAX_TOKENS_PER_USER, 0));
}

#[tokio::test]
async fn logins_make_room_for_an_api_token_since_rules_7() {
    let cluster = Arc::new(Cluster::with_real_hash(FIRST_RULES));
    statuses(&cluster, here(), (0..MAX_TOKENS_PER_USER).map(|_| body("admin", PASSWORD))).await;
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/tokens", "{}").await.0, 409);
    cluster.upgrade();
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/tokens", "{}").await.0, 201);
    let tokens = cluster.in_memory.view().state.accounts.tokens.clone();
    assert_eq!((tokens.len(), tokens.get(1)), (MAX_TOKENS_PER_USER, None), "the oldest login has ended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_logins_of_many_accounts_succeed() {
    let cluster = Arc::new(Cluster::with_real_hash(NEWEST_RULES));
    for number in 0..ACCOUNTS {
        let (name, password) = (Name::from(account(number)), Name::from(REAL_HASH));
        let command = UserCommand::CreateUser { name, password, roles: Set::new(), slave: None, source: None };
        cluster.in_memory.submit(admin(), None, Command::User(command));
    }
    let found = statuses(&cluster, here(), (0..LOGINS).map(|number| body(&account(number), PASSWORD))).await;
    assert!(found.iter().all(|status| *status == 200), "{found:?}");
    let state = cluster.in_memory.view().state.clone();
    assert_eq!((state.accounts.tokens.len(), state.accounts.locks.len()), (LOGINS, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_passwords_from_one_address_lock_out_no_other_address() {
    let cluster = Arc::new(Cluster::with_real_hash(NEWEST_RULES));
    assert_eq!(statuses(&cluster, here(), std::iter::once(body("admin", PASSWORD))).await, [200]);
    let elsewhere = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
    let guesses = (0..500).map(|number| body("admin", &format!("guess number {number}")));
    let (guessed, good) = tokio::join!(
        statuses(&cluster, elsewhere, guesses),
        statuses(&cluster, here(), (0..500).map(|_| body("admin", PASSWORD))),
    );
    assert!(guessed.iter().all(|status| matches!(status, 401 | 429 | 503)), "{guessed:?}");
    assert!(guessed.contains(&429), "they are locked out in the end: {guessed:?}");
    assert!(good.iter().all(|status| *status == 200), "{good:?}");
    assert_eq!(cluster.in_memory.view().state.accounts.locks.len(), 1, "one lock-out, of that address");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recreated_user_does_not_accept_the_old_password() {
    let cluster = Cluster::with_real_hash(NEWEST_RULES);
    let create =
        |password: &str| format!("{{\"name\": \"ann\", \"password\": \"{password}\", \"roles\": [\"viewer\"]}}");
    let login = |password: &'static str| {
        let cluster = &cluster;
        async move {
            let mut headers = HeaderMap::new();
            headers.insert("authorization", basic("ann", password).parse().expect("is a header"));
            cluster.ask("GET", "/api/v1/pools", headers, "").await.0.status.as_u16()
        }
    };
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &create("the first one")).await.0, 201);
    assert_eq!(login("the first one").await, 200);
    assert_eq!(cluster.ask_as("admin", "DELETE", "/api/v1/users/ann", "").await.0, 204);
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &create("the second one")).await.0, 201);
    assert_eq!(login("the first one").await, 401);
    assert_eq!(login("the second one").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_wrong_passwords_lock_a_user_out_from_that_address() {
    let cluster = Cluster::with_real_hash(NEWEST_RULES);
    let body = "{\"username\": \"admin\", \"password\": \"not this one\"}";
    for _ in 0..5 {
        let (response, _) = cluster.ask("POST", "/api/v1/login", HeaderMap::new(), body).await;
        assert_eq!(response.status.as_u16(), 401);
    }
    let (response, text) = cluster.ask("POST", "/api/v1/login", HeaderMap::new(), body).await;
    assert_eq!(response.status.as_u16(), 429, "{text}");
    assert!(
        response.headers.iter().any(|(name, value)| name == "retry-after" && value == "900"),
        "{:?}",
        response.headers
    );
    let (status, text) = cluster.ask_as("admin", "GET", "/api/v1/pools", "").await;
    assert_eq!(status, 429, "the right password does not help either: {text}");
    assert_eq!(
        cluster.in_memory.view().state.accounts.locks.len(),
        1,
        "the lock-out is replicated, the failures are not"
    );
}
