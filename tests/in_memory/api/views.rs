//! A waiting request must not hold a view, because that forces the state machine to copy whatever it modifies.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use bytes::Bytes;
use hyper::{HeaderMap, Method};
use quartermaster_api::Call;
use quartermaster_api::auth::Credentials;
use quartermaster_api::body::Body;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::router::PathParams;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::BuiltinGrant;
use quartermaster_replica::Consistency;
use tokio::time::Instant;

use super::fixture::{Cluster, PASSWORD};

#[tokio::test]
async fn a_write_releases_its_view() {
    let cluster = Cluster::new();
    let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let raw = Raw { method: Method::POST, path: "/".to_owned(), query: String::new(), headers: HeaderMap::new() };
    let (head, malformed) = Head::of(raw, peer, Instant::now());
    assert!(malformed.is_none());
    let cx = Arc::clone(&cluster.context);
    let view = cx.replica.view(Consistency::Stale, head.deadline).await.expect("a view");
    let credentials = Credentials::Password { user: "admin".to_owned(), password: PASSWORD.to_owned() };
    let caller = cx.access.authenticate(&credentials, &view.state, peer).await.expect("the administrator");
    let mut call = Call {
        cx,
        head: Arc::new(head),
        route: &ROUTES[0],
        path_params: PathParams::new(),
        body: Body::from(Bytes::new()),
        caller: Some(caller),
        credentials: None,
        view: Some(view),
    };
    call.submit(Command::GrantBuiltin { grant: BuiltinGrant::ALL[0] }, b"").await.expect("an answer");
    assert!(call.view.is_none());
}
