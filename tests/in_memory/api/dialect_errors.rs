//! What the errors of all six APIs have in common.

use std::net::Ipv4Addr;

use hyper::{HeaderMap, Method};
use quartermaster_api::DialectId;
use quartermaster_api::error::ApiError;
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::response::{Content, Response};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_replica::Unavailable;
use tokio::time::Instant;

fn respond(path: &str, error: &ApiError) -> Response {
    let raw = Raw { method: Method::PUT, path: path.to_owned(), query: String::new(), headers: HeaderMap::new() };
    let (head, _) = Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now());
    DialectId::of_path(&head.path).error(&head, error)
}

#[test]
fn every_api_says_when_to_retry_and_whether_a_write_was_done() {
    for path in ["/api/v1/pools", "/services/licenser/pools", "/_license", "/v1/license", "/admin/license", "/licenses"]
    {
        for (error, header, expected) in [
            (Unavailable::Overloaded { retry_after_s: 3 }, "retry-after", "3"),
            (Unavailable::NoLeader, "quartermaster-write", "not-done"),
            (Unavailable::Unknown, "quartermaster-write", "unknown"),
        ] {
            let headers = respond(path, &error.into()).headers.into_iter();
            let values: Vec<_> = headers.filter(|(name, _)| name == header).map(|(_, value)| value).collect();
            assert_eq!(values, [expected], "{path}");
        }
    }
}

#[test]
fn elasticsearch_names_a_permission_that_was_lost_during_the_request() {
    let response = respond("/_license", &Refusal::NotAllowed { needs: Right::InstallLicenses }.into());
    let Content::Whole(body) = response.body else { panic!("a stream") };
    assert!(String::from_utf8_lossy(&body).contains("requires the `install_licenses` right"), "{body:?}");
}
