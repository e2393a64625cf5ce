//! Errors in Immuta's format, which is that of Boom, the hapi web server's error library:
//! `{"statusCode", "error", "message"}`.
//!
//! A new kind of error does not compile until it is handled here. The exception is a refusal, which has a message that
//! the APIs share.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::Unavailable;
use quartermaster_signing::LicenseError;
use serde::Serialize;

use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, token_expired, with_notice};
use crate::license_install::explain;
use crate::request::Head;
use crate::response::Response;
use crate::similar_routes::with_suggestion;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Boom {
    status_code: u16,
    error: &'static str,
    message: String,
}

fn boom(status: StatusCode, message: impl Into<String>) -> Response {
    // Boom's names for these statuses differ from hyper's.
    let error = match status {
        StatusCode::PAYLOAD_TOO_LARGE => "Request Entity Too Large",
        StatusCode::REQUEST_TIMEOUT => "Request Time-out",
        StatusCode::GATEWAY_TIMEOUT => "Gateway Time-out",
        other => other.canonical_reason().unwrap_or("Unknown"),
    };
    Response::json(status, &Boom { status_code: status.as_u16(), error, message: message.into() })
}

/// Returns the response to an error. For a 5xx, a header says whether it is certain that a write did not happen.
pub(super) fn response(head: &Head, api_error: &ApiError) -> Response {
    let response = describe(head, api_error);
    finish_error_response(head, api_error, response)
}

fn describe(head: &Head, api_error: &ApiError) -> Response {
    match api_error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(auth_error.clone()),
        ApiError::Refused(refusal) => self::refused(refusal),
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what, name } => {
            boom(StatusCode::NOT_FOUND, format!("No {what} found with ID {}.", truncate(name)))
        }
        ApiError::License(problem) => license(problem),
        ApiError::TooLate { .. } => boom(StatusCode::GATEWAY_TIMEOUT, "the request timed out"),
    }
}

/// Converts a refusal. A license that has expired or has an untrusted signer gets status 422. Other refusals keep the
/// status that they have in the native API.
fn refused(refusal: &Refusal) -> Response {
    let texts = refusal_messages::refusal(refusal);
    let invalid =
        matches!(refusal, Refusal::LicenseExpired { .. } | Refusal::KeyDistrusted { .. } | Refusal::NoSuchKey { .. });
    let status = if invalid { StatusCode::UNPROCESSABLE_ENTITY } else { texts.status };
    boom(status, format!("{}; {}", texts.message, texts.hint))
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> Response {
    let bad = StatusCode::BAD_REQUEST;
    match bad_request {
        BadRequest::UnknownPath => boom(StatusCode::NOT_FOUND, with_suggestion(head, "Not Found")),
        // The hapi server also responds with 404 if a path has no route for the method.
        BadRequest::WrongMethod { allow } => boom(StatusCode::NOT_FOUND, "Not Found").with("allow", allow),
        BadRequest::NotUtf8 => boom(bad, "the path, query or form is not valid UTF-8"),
        BadRequest::BadQuery { what, .. } => boom(bad, format!("Invalid request params input: {}", truncate(what))),
        BadRequest::BadHeader { name, what } => boom(bad, format!("Invalid request headers input: {name}: {what}")),
        BadRequest::BadBody { what } | BadRequest::BadValue { what } => boom(bad, truncate(what)),
        BadRequest::TooDeep { limit } => {
            boom(bad, format!("Invalid request payload input: nested more than {limit} levels deep"))
        }
        BadRequest::TooLarge { limit_bytes } => boom(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("Payload content length greater than maximum allowed: {limit_bytes}"),
        )
        .with("connection", "close"),
        BadRequest::TooSlow => {
            boom(StatusCode::REQUEST_TIMEOUT, "timed out reading the payload").with("connection", "close")
        }
        BadRequest::CutOff { what } => {
            boom(bad, format!("the payload is incomplete: {}", truncate(what))).with("connection", "close")
        }
        BadRequest::Compressed => boom(StatusCode::UNSUPPORTED_MEDIA_TYPE, "compressed payloads are not supported"),
        BadRequest::WrongType { wants } => {
            boom(StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("Unsupported Media Type; send {wants}"))
        }
    }
}

fn challenged(message: &str) -> Response {
    boom(StatusCode::UNAUTHORIZED, message).with("www-authenticate", "Bearer")
}

fn auth_error(auth_error: AuthError) -> Response {
    match auth_error {
        AuthError::Anonymous => challenged("Missing authentication"),
        AuthError::Unreadable => challenged("Bad HTTP authentication header format"),
        AuthError::Expired { at } => challenged(&token_expired(at)),
        AuthError::Wrong => challenged("Invalid token, API key, or user name and password"),
        AuthError::LockedOut { retry_after_s } => {
            boom(StatusCode::TOO_MANY_REQUESTS, "too many failed logins for this user from this address")
                .with("retry-after", &retry_after_s.to_string())
        }
        AuthError::Forbidden { needs } => boom(
            StatusCode::FORBIDDEN,
            format!("Insufficient permission: this request requires the `{}` right", needs.name()),
        ),
        AuthError::Busy => {
            boom(StatusCode::SERVICE_UNAVAILABLE, "too many password checks are in progress").with("retry-after", "1")
        }
        AuthError::LicenseEnded { notice } => boom(
            StatusCode::FORBIDDEN,
            with_notice(
                "the license has expired and access is blocked; ask an administrator to add a valid one",
                &notice,
            ),
        ),
    }
}

fn license(problem: &LicenseError) -> Response {
    boom(StatusCode::UNPROCESSABLE_ENTITY, format!("Invalid license key: {}", explain(problem, Format::Immuta)))
}

fn unavailable(unavailable: &Unavailable) -> Response {
    let busy = || boom(StatusCode::SERVICE_UNAVAILABLE, unavailable.to_string()).with("retry-after", "1");
    match unavailable {
        Unavailable::NoLeader
        | Unavailable::Busy
        | Unavailable::Overloaded { .. }
        | Unavailable::NotServing(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_)
        | Unavailable::OldRules(_)
        | Unavailable::TimeNotSet => busy(),
        Unavailable::Unknown => boom(StatusCode::GATEWAY_TIMEOUT, unavailable.to_string()),
        Unavailable::TooLarge { most, .. } => {
            boom(StatusCode::PAYLOAD_TOO_LARGE, format!("Payload content length greater than maximum allowed: {most}"))
        }
        Unavailable::Membership(_)
        | Unavailable::NeedsUpgrade(_)
        | Unavailable::NoCertificate
        | Unavailable::ClocksDisagree(_) => boom(StatusCode::CONFLICT, unavailable.to_string()),
    }
}
