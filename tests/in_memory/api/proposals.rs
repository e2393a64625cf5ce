//! A submission returns its command, so that it can be resubmitted if the caller's credential has changed.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use hyper::{HeaderMap, Method};
use quartermaster_api::Call;
use quartermaster_api::auth::{Caller, Credentials};
use quartermaster_api::body::Body;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::router::PathParams;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_replica::Replica;
use quartermaster_testkit::world::report;
use tokio::time::Instant;

use super::fixture::{Cluster, PASSWORD};

/// The administrator, by a password of this version; the first one is 1.
fn admin(version: u32) -> Actor {
    Actor { user: "admin".into(), credential: Credential::Password { version: version.into() } }
}

#[tokio::test]
async fn a_submission_returns_its_command() {
    let cluster = Cluster::new();
    let replica = Replica::InMemory(cluster.in_memory.clone());
    let reports = [report("s1", 1, 5), report("s2", 9, 200)].into();
    for command in [Command::Mark, Command::ReportUsage { reports }] {
        let answer = replica.submit(&admin(1), None, &command, Instant::now()).await.expect("it is decided");
        assert_eq!(answer.command(), Ok(command));
    }
}

/// Returns a call that a node with an older state has authenticated, so its credential's version is outdated.
fn stale_call(cluster: &Cluster) -> Call {
    let raw = Raw { method: Method::POST, path: String::new(), query: String::new(), headers: HeaderMap::new() };
    let deadline = Instant::now() + Duration::from_secs(300);
    let (head, _) = Head::of(raw, IpAddr::V4(Ipv4Addr::LOCALHOST), deadline);
    Call {
        cx: cluster.context.clone(),
        head: Arc::new(head),
        route: &ROUTES[0],
        path_params: PathParams::new(),
        body: Body::empty(),
        caller: Some(Caller { actor: admin(0), rights: Set::new(), slave: None, closing: false, is_lapsed: false }),
        credentials: Some(Credentials::Password { user: "admin".into(), password: PASSWORD.into() }),
        view: None,
    }
}

#[tokio::test]
async fn a_caller_with_an_older_credential_version_is_authenticated_again() {
    let cluster = Cluster::new();
    let replica = Replica::InMemory(cluster.in_memory.clone());
    let refused = replica.submit(&admin(0), None, &Command::Mark, Instant::now()).await;
    assert_eq!(refused.map(|answer| answer.outcome), Ok(Outcome::Refused(Refusal::CredentialStale)));

    let command = Command::ReportUsage { reports: [report("s1", 1, 5)].into() };
    let answer = stale_call(&cluster).submit(command.clone(), b"").await.expect("it is counted");
    assert_eq!(answer.view.state.slaves.get("s1").map(|slave| slave.used.bytes), Some(5));
    let answer = stale_call(&cluster).submit(command, b"").await.expect("it is decided");
    assert_eq!(answer.view.state.slaves.get("s1").map(|slave| slave.used.bytes), Some(5), "counted once");
}
