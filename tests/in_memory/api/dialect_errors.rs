//! What the errors of all six APIs have in common.

use std::net::Ipv4Addr;

use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method};
use quartermaster_api::DialectId;
use quartermaster_api::error::ApiError;
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::response::{Content, Response};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_replica::{Phase, Unavailable};
use tokio::time::Instant;

const PATHS: [&str; 6] =
    ["/api/v1/pools", "/services/licenser/pools", "/_license", "/v1/license", "/admin/license", "/licenses"];

fn head(path: &str) -> Head {
    let raw = Raw { method: Method::PUT, path: path.to_owned(), query: String::new(), headers: HeaderMap::new() };
    Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now()).0
}

fn respond(head: &Head, error: impl Into<ApiError>) -> Response {
    DialectId::of_path(&head.path).error(head, &error.into())
}

fn values<'a>(response: &'a Response, header: &str) -> Vec<&'a HeaderValue> {
    response.headers.iter().filter(|(name, _)| name == header).map(|(_, value)| value).collect()
}

fn body(response: &Response) -> String {
    let Content::Whole(body) = &response.body else { panic!("a stream") };
    String::from_utf8_lossy(body).into_owned()
}

#[test]
fn every_api_says_when_to_retry_and_whether_a_write_was_done() {
    for path in PATHS {
        for (error, header, expected) in [
            (Unavailable::Overloaded { retry_after_s: 3 }, "retry-after", "3"),
            (Unavailable::NoLeader, "quartermaster-write", "not-done"),
            (Unavailable::NotServing(Phase::Stopping), "quartermaster-write", "not-done"),
            (Unavailable::Internal("a task has failed".into()), "quartermaster-write", "not-done"),
            (Unavailable::Unknown, "quartermaster-write", "unknown"),
        ] {
            assert_eq!(values(&respond(&head(path), error), header), [expected], "{path}");
        }
    }
}

#[test]
fn a_failure_after_the_decision_differs_only_in_that_the_write_may_be_done() {
    for path in PATHS {
        let stopping = Unavailable::NotServing(Phase::Stopping);
        let before = respond(&head(path), stopping.clone());
        assert_eq!(body(&before).contains(r#""done":"no""#), path.starts_with("/api/v1"));

        let decided = head(path);
        decided.record.set(7);
        let lost = Unavailable::ResultLost(Phase::Stopping.to_string());
        for after in [respond(&head(path), lost), respond(&decided, stopping)] {
            assert_eq!(values(&after, "quartermaster-write"), ["unknown"], "{path}");
            assert_eq!(after.status, before.status, "{path}");
            assert_eq!(values(&after, "retry-after"), values(&before, "retry-after"), "{path}");
            assert_eq!(body(&after), body(&before).replace(r#""done":"no""#, r#""done":"unknown""#), "{path}");
        }
    }
}

#[test]
fn elasticsearch_names_a_permission_that_was_lost_during_the_request() {
    let body = body(&respond(&head("/_license"), Refusal::NotAllowed { needs: Right::InstallLicenses }));
    assert!(body.contains("requires the `install_licenses` right"), "{body}");
}
