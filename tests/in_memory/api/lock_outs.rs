//! A lockout ends on every node after an unlock, a password change, or the recreation of the account.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hyper::HeaderMap;
use quartermaster_api::{Context, Limits};
use quartermaster_core::domain::state::FIRST_RULES;
use quartermaster_replica::Replica;
use serde_json::{Value, json};

use super::fixture::{BEGIN, Cluster, PASSWORD, basic, stamp};

const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
const OTHER_PASSWORD: &str = "a quite different password";

/// Returns another node of the same cluster, which counts failed logins separately.
fn other_node(cluster: &Cluster) -> Cluster {
    let in_memory = cluster.in_memory.clone();
    let context = Arc::new(Context::new(Replica::InMemory(in_memory.clone()), Limits::default()));
    Cluster { in_memory, context }
}

async fn login(node: &Cluster, user: &str, password: &str) -> u16 {
    let body = json!({"username": user, "password": password}).to_string();
    node.ask_from(HERE, "POST", "/api/v1/login", (HeaderMap::new(), &body)).await.0.status.as_u16()
}

/// Guesses until the user is locked out from this address on this node.
async fn lock_out(node: &Cluster, user: &str) {
    for _ in 0..5 {
        assert_eq!(login(node, user, "not this one").await, 401);
    }
    assert_eq!(login(node, user, PASSWORD).await, 429);
}

/// A user who is locked out on two nodes, each of which has counted five wrong passwords.
async fn locked_out(cluster: &Cluster, user: &str) -> Cluster {
    let second = other_node(cluster);
    for _ in 0..4 {
        assert_eq!(login(&second, user, "not this one").await, 401);
    }
    lock_out(cluster, user).await;
    assert_eq!(login(&second, user, PASSWORD).await, 429, "a lock-out holds on every node");
    second
}

async fn create(cluster: &Cluster, user: &str) {
    let body = json!({"name": user, "password": PASSWORD, "roles": ["viewer"]}).to_string();
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &body).await.0, 201);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_sees_and_ends_a_lock_out_on_every_node() {
    let cluster = Cluster::new();
    create(&cluster, "ann").await;
    cluster.in_memory.set_time(stamp(BEGIN + 60_000));
    let second = locked_out(&cluster, "ann").await;

    let (_, text) = cluster.ask_as("admin", "GET", "/api/v1/users/ann", "").await;
    let user: Value = serde_json::from_str(&text).expect("JSON");
    let locks = json!([{
        "address": "192.0.2.7", "since": "2026-11-22T10:01:00.000Z", "until": "2026-11-22T10:16:00.000Z",
    }]);
    assert_eq!(user["lock_outs"], locks);

    cluster.in_memory.set_time(stamp(BEGIN + 120_000));
    let (status, text) = cluster.ask_as("admin", "POST", "/api/v1/users/ann/unlock", "").await;
    assert_eq!(status, 200, "{text}");
    assert!(!text.contains("lock_outs"), "{text}");
    assert_eq!(login(&second, "ann", "not this one").await, 401, "the second node counts from one again");
    assert_eq!(login(&second, "ann", PASSWORD).await, 200);
    assert_eq!(login(&cluster, "ann", PASSWORD).await, 200);
    lock_out(&cluster, "ann").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_or_account_ends_a_lock_out() {
    let cluster = Cluster::new();
    cluster.in_memory.set_time(stamp(BEGIN + 60_000));
    let second = locked_out(&cluster, "ann").await;
    cluster.in_memory.set_time(stamp(BEGIN + 120_000));
    create(&cluster, "ann").await;
    assert_eq!((login(&cluster, "ann", PASSWORD).await, login(&second, "ann", PASSWORD).await), (200, 200));

    let second = locked_out(&cluster, "ann").await;
    cluster.in_memory.set_time(stamp(BEGIN + 180_000));
    let body = json!({"password": OTHER_PASSWORD}).to_string();
    assert_eq!(cluster.ask_as("admin", "PUT", "/api/v1/users/ann/password", &body).await.0, 204);
    let codes = (login(&cluster, "ann", OTHER_PASSWORD).await, login(&second, "ann", OTHER_PASSWORD).await);
    assert_eq!(codes, (200, 200));
}

#[tokio::test(flavor = "multi_thread")]
async fn unlocking_requires_manage_users() {
    let cluster = Cluster::new();
    create(&cluster, "ann").await;
    assert_eq!(cluster.ask_as("ann", "POST", "/api/v1/users/ann/unlock", "").await.0, 403);
    assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users/bob/unlock", "").await.0, 404);
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("is a header"));
    let (response, _) = cluster.ask("POST", "/api/v1/users/ann/unlock?dry_run=true", headers, "").await;
    assert_eq!(response.status.as_u16(), 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn ipv4_mapped_addresses_are_normalized_after_the_upgrade() {
    let long = IpAddr::V6(Ipv4Addr::new(192, 0, 2, 7).to_ipv6_mapped());
    let locked = |cluster: &Cluster| {
        let state = cluster.in_memory.view().state.clone();
        state.accounts.locks.of_user(&"ann".into(), state.now).map(|lock| lock.address).collect::<Vec<_>>()
    };
    for (cluster, address) in [(Cluster::under(FIRST_RULES), "::ffff:192.0.2.7"), (Cluster::new(), "192.0.2.7")] {
        let body = json!({"username": "ann", "password": "not this one"}).to_string();
        for _ in 0..5 {
            cluster.ask_from(long, "POST", "/api/v1/login", (HeaderMap::new(), &body)).await;
        }
        assert_eq!(locked(&cluster), [address]);
    }
}
