//! Errors in Redis Enterprise's format: `{"error_code","description","message"}`. The last two have the same text.
//!
//! A new kind of error does not compile until it is handled here. The exception is a refusal: only some refusals of a
//! license are translated, and all others keep the status and code that they have in the native API.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use hyper::header::{ALLOW, CONNECTION, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::Unavailable;
use serde_json::json;

use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, token_expired, with_notice};
use crate::license_install::explain;
use crate::request::Head;
use crate::response::Response;
use crate::similar_routes::with_suggestion;

struct ErrorBody {
    status: StatusCode,
    code: &'static str,
    description: String,
    violation: Option<&'static str>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

/// Returns the response to an error.
pub(super) fn response(head: &Head, api_error: &ApiError) -> Response {
    let ErrorBody { status, code, description, violation, headers } = describe(head, api_error);
    let mut body = json!({ "error_code": code, "description": description, "message": description });
    if let Some(violation) = violation {
        body["error_details"] = json!({ "violation": violation });
    }
    let mut response = Response::json(status, &body);
    response.headers.extend(headers);
    finish_error_response(head, api_error, response)
}

fn error(status: StatusCode, code: &'static str, description: impl Into<String>) -> ErrorBody {
    ErrorBody { status, code, description: description.into(), violation: None, headers: Vec::new() }
}

impl ErrorBody {
    fn with(mut self, name: HeaderName, value: &str) -> ErrorBody {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.push((name, value));
        }
        self
    }
}

fn describe(head: &Head, api_error: &ApiError) -> ErrorBody {
    match api_error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(auth_error.clone()),
        ApiError::Refused(refusal) => refused(refusal),
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        // The license is the only object in this API.
        ApiError::NotFound { .. } => error(StatusCode::NOT_FOUND, "no_license", "no license is installed"),
        ApiError::License(problem) => {
            error(StatusCode::BAD_REQUEST, "invalid_license", explain(problem, Format::Redis))
        }
        ApiError::TooLate { write: true } => error(
            StatusCode::SERVICE_UNAVAILABLE,
            "unknown_outcome",
            "the request timed out and the license may have been installed; check before retrying",
        ),
        ApiError::TooLate { write: false } => {
            error(StatusCode::SERVICE_UNAVAILABLE, "too_late", "the request timed out; try another node")
        }
    }
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> ErrorBody {
    let bad = StatusCode::BAD_REQUEST;
    match bad_request {
        BadRequest::UnknownPath => {
            let message = format!("path {} not found", truncate(&head.display_path()));
            error(StatusCode::NOT_FOUND, "unknown_uri", with_suggestion(head, &message))
        }
        BadRequest::WrongMethod { allow } => error(
            StatusCode::METHOD_NOT_ALLOWED,
            "wrong_method",
            format!("method not allowed; this path supports {allow}"),
        )
        .with(ALLOW, allow),
        BadRequest::NotUtf8 => error(bad, "bad_request", "the path or query is not valid UTF-8"),
        BadRequest::BadQuery { name, what } => {
            error(bad, "bad_request", format!("parameter {name}: {}", truncate(what)))
        }
        BadRequest::BadHeader { name, what } => error(bad, "bad_request", format!("header {name}: {what}")),
        BadRequest::BadBody { what } | BadRequest::BadValue { what } => error(bad, "bad_request", what.clone()),
        BadRequest::TooDeep { limit } => {
            error(bad, "bad_request", format!("the request body is nested more than {limit} levels deep"))
        }
        BadRequest::TooLarge { limit_bytes } => error(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            format!("the request body is larger than {limit_bytes} bytes"),
        )
        .with(CONNECTION, "close"),
        BadRequest::TooSlow => error(StatusCode::REQUEST_TIMEOUT, "too_slow", "timed out reading the request body")
            .with(CONNECTION, "close"),
        BadRequest::CutOff { what } => {
            error(bad, "bad_request", format!("the request body is incomplete: {}", truncate(what)))
                .with(CONNECTION, "close")
        }
        BadRequest::Compressed => {
            error(StatusCode::UNSUPPORTED_MEDIA_TYPE, "compressed", "compressed request bodies are not supported")
        }
        BadRequest::WrongType { wants } => error(bad, "bad_request", format!("the body must be {wants}")),
    }
}

fn auth_error(auth_error: AuthError) -> ErrorBody {
    let unauthorized = |text: &str| {
        error(StatusCode::UNAUTHORIZED, "unauthorized", text).with(WWW_AUTHENTICATE, "Basic realm=\"quartermaster\"")
    };
    match auth_error {
        AuthError::Anonymous => unauthorized("authentication is required; use Basic, or a Bearer token"),
        AuthError::Unreadable => unauthorized("the Authorization header is neither Basic nor Bearer"),
        AuthError::Expired { at } => unauthorized(&token_expired(at)),
        AuthError::Wrong => unauthorized("invalid credentials"),
        AuthError::LockedOut { retry_after_s } => {
            error(StatusCode::TOO_MANY_REQUESTS, "locked_out", "too many failed logins for this user from this address")
                .with(RETRY_AFTER, &retry_after_s.to_string())
        }
        AuthError::Forbidden { needs } => error(
            StatusCode::FORBIDDEN,
            "insufficient_permissions",
            format!("this request requires the `{}` right", needs.name()),
        ),
        AuthError::LicenseEnded { notice } => error(
            StatusCode::FORBIDDEN,
            "license_ended",
            with_notice("the account license has expired; users cannot log in until a valid one is installed", &notice),
        ),
        AuthError::Busy => {
            error(StatusCode::SERVICE_UNAVAILABLE, "busy", "too many password checks are in progress; try again")
                .with(RETRY_AFTER, "1")
        }
    }
}

/// Converts a refusal. A license whose terms are violated is a 406 that names the violation, and one that is signed by
/// an untrusted key is a 400.
#[expect(clippy::wildcard_enum_match_arm, reason = "only these refusals have a status of the product's own")]
fn refused(refusal: &Refusal) -> ErrorBody {
    let texts = refusal_messages::refusal(refusal);
    let description = format!("{}; {}", texts.message, texts.hint);
    let violation = match refusal {
        Refusal::OtherCluster { .. } => "cluster_name_mismatch",
        Refusal::NotYetValid { .. } => "not_yet_active",
        Refusal::LicenseExpired { .. } => "expired",
        Refusal::LimitBelowUse { .. } => "shards_limit",
        Refusal::FeatureInUse { .. } => "features",
        Refusal::LicenseRevoked { .. } => "revoked",
        Refusal::LicenseSuperseded { .. } => "superseded",
        Refusal::NoSuchKey { .. } | Refusal::KeyDistrusted { .. } => {
            return error(StatusCode::BAD_REQUEST, "invalid_license", description);
        }
        _other => return error(texts.status, texts.numbers.code(), description),
    };
    let response = error(StatusCode::NOT_ACCEPTABLE, "license_violation", description);
    ErrorBody { violation: Some(violation), ..response }
}

fn unavailable(unavailable: &Unavailable) -> ErrorBody {
    let busy = StatusCode::SERVICE_UNAVAILABLE;
    let message = unavailable.to_string();
    match unavailable {
        Unavailable::NoLeader => error(busy, "no_leader", message).with(RETRY_AFTER, "1"),
        Unavailable::NotServing(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_)
        | Unavailable::OldRules(_)
        | Unavailable::TimeNotSet => error(busy, "not_serving", message).with(RETRY_AFTER, "1"),
        Unavailable::Overloaded { .. } => error(busy, "busy", message),
        Unavailable::Busy => error(busy, "busy", message).with(RETRY_AFTER, "1"),
        Unavailable::Unknown => error(busy, "unknown_outcome", format!("{message}: check the license before retrying")),
        Unavailable::TooLarge { .. } => error(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message),
        Unavailable::Membership(_)
        | Unavailable::NeedsUpgrade(_)
        | Unavailable::NoCertificate
        | Unavailable::ClocksDisagree(_) => error(StatusCode::CONFLICT, "membership", message),
    }
}
