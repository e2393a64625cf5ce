//! Errors in the service's format: `serverId`, `userMessage`, `developerMessage`, `errorCode`, `additionalInfo`.
//!
//! All matches are exhaustive, except for refusals that every dialect reports the same way.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::Unavailable;
use serde::Serialize;
use serde_json::{Value, json};

use super::handlers::SERVER_ID;
use super::schema::{MEDIA, MISSING};
use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, token_expired, with_notice};
use crate::request::Head;
use crate::response::Response;
use crate::similar_routes::with_suggestion;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ErrorBody {
    server_id: &'static str,
    user_message: Option<String>,
    developer_message: String,
    error_code: &'static str,
    additional_info: Value,
}

fn error(status: StatusCode, code: &'static str, message: impl Into<String>) -> Response {
    error_with_info(status, code, message, json!({}))
}

fn error_with_info(status: StatusCode, code: &'static str, message: impl Into<String>, info: Value) -> Response {
    let message = message.into();
    let user_message = status.is_client_error().then(|| message.clone());
    let body = ErrorBody {
        server_id: SERVER_ID,
        user_message,
        developer_message: message,
        error_code: code,
        additional_info: info,
    };
    Response::json(status, &body)
}

/// Returns the response to an error. For a 5xx, a header says whether it is certain that a write did not happen.
pub(super) fn response(head: &Head, api_error: &ApiError) -> Response {
    finish_error_response(head, api_error, describe(head, api_error))
}

fn describe(head: &Head, api_error: &ApiError) -> Response {
    match api_error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(auth_error.clone()),
        ApiError::Refused(refusal) => self::refused(refusal),
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what, name } => {
            error(StatusCode::NOT_FOUND, "RESOURCE_NOT_FOUND", format!("{what} {} not found", truncate(name)))
        }
        ApiError::License(problem) => error(StatusCode::BAD_REQUEST, "INVALID_ARGUMENT", problem.to_string()),
        ApiError::TooLate { .. } => error(
            StatusCode::GATEWAY_TIMEOUT,
            "SERVICE_UNAVAILABLE",
            "the request timed out; check whether it took effect before retrying",
        ),
    }
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> Response {
    let bad = |code, message: String| error(StatusCode::BAD_REQUEST, code, message);
    match bad_request {
        BadRequest::UnknownPath => {
            error(StatusCode::NOT_FOUND, "RESOURCE_NOT_FOUND", with_suggestion(head, "path not found"))
        }
        BadRequest::WrongMethod { allow } => error(
            StatusCode::METHOD_NOT_ALLOWED,
            "METHOD_NOT_ALLOWED",
            format!("method not allowed; this path supports {allow}"),
        )
        .with("allow", allow),
        BadRequest::NotUtf8 => bad("INVALID_REQUEST_FORMAT", "the path, query or form is not valid UTF-8".to_owned()),
        BadRequest::BadQuery { name, what } if what == MISSING => {
            bad("REQUIRED_ARGUMENT_MISSING", format!("{name} is required"))
        }
        BadRequest::BadQuery { name, what } => bad("INVALID_ARGUMENT", format!("{name}: {}", truncate(what))),
        BadRequest::BadHeader { name: "Accept", what } => {
            error(StatusCode::NOT_ACCEPTABLE, "MEDIA_TYPE_NOT_ACCEPTABLE", what.clone())
        }
        BadRequest::BadHeader { name, what } => bad("INVALID_ARGUMENT", format!("header {name}: {what}")),
        BadRequest::BadBody { what } | BadRequest::BadValue { what } => bad("INVALID_REQUEST_FORMAT", truncate(what)),
        BadRequest::TooDeep { limit } => {
            bad("INVALID_REQUEST_FORMAT", format!("the request body is nested more than {limit} levels deep"))
        }
        BadRequest::TooLarge { limit_bytes } => error(
            StatusCode::PAYLOAD_TOO_LARGE,
            "FILE_TOO_LARGE",
            format!("the request body is larger than {limit_bytes} bytes"),
        )
        .with("connection", "close"),
        BadRequest::TooSlow => {
            error(StatusCode::REQUEST_TIMEOUT, "INVALID_REQUEST_FORMAT", "timed out reading the request body")
                .with("connection", "close")
        }
        BadRequest::CutOff { what } => {
            bad("INVALID_REQUEST_FORMAT", format!("the request body is incomplete: {}", truncate(what)))
                .with("connection", "close")
        }
        BadRequest::Compressed => unsupported("compressed request bodies are not supported"),
        BadRequest::WrongType { wants } => unsupported(&format!("the body must be {wants}")),
    }
}

fn unsupported(message: &str) -> Response {
    let info = json!({"supportedMediaTypes": MEDIA});
    error_with_info(StatusCode::UNSUPPORTED_MEDIA_TYPE, "MEDIA_TYPE_NOT_SUPPORTED", message, info)
}

fn unauthorised(message: &str) -> Response {
    error(StatusCode::UNAUTHORIZED, "UNAUTHORISED", message).with("www-authenticate", "Bearer")
}

fn auth_error(auth_error: AuthError) -> Response {
    match auth_error {
        AuthError::Anonymous => unauthorised("an authentication token is required"),
        AuthError::Unreadable => unauthorised("the authentication token is malformed"),
        AuthError::Expired { at } => unauthorised(&token_expired(at)),
        AuthError::Wrong => unauthorised("invalid user name, password or authentication token"),
        AuthError::LockedOut { retry_after_s } => {
            error(StatusCode::UNAUTHORIZED, "USER_ACCOUNT_LOCKED", "too many failed logins from this address")
                .with("retry-after", &retry_after_s.to_string())
        }
        AuthError::Forbidden { needs } => error(
            StatusCode::FORBIDDEN,
            "UNAUTHORISED",
            format!(
                "the token belongs to another user's session, or the request requires the `{}` right",
                needs.name()
            ),
        ),
        AuthError::Busy => {
            error(StatusCode::SERVICE_UNAVAILABLE, "SERVICE_UNAVAILABLE", "too many password checks are in progress")
                .with("retry-after", "1")
        }
        AuthError::LicenseEnded { notice } => error(
            StatusCode::FORBIDDEN,
            "UNAUTHORISED",
            with_notice(
                "the license for this account has expired; ask an administrator to install a valid one",
                &notice,
            ),
        ),
    }
}

/// Refusals about seats, workers and license types become Nuix's license exception, whatever status they have in
/// other dialects.
fn refused(refusal: &Refusal) -> Response {
    let refusal_messages::RefusalMessage { status, message, numbers, hint, .. } = refusal_messages::refusal(refusal);
    let has_no_license = matches!(refusal, Refusal::NoSuchSeatType { seat_type } if seat_type.is_empty());
    // These hints suggest the queue, which a Nuix login cannot join.
    let suggests_queue = matches!(
        refusal,
        Refusal::NoSeatLeft { .. }
            | Refusal::NoWorkersLeft { .. }
            | Refusal::ReadingStale { .. }
            | Refusal::TokenLimit { .. }
    );
    let message = if has_no_license {
        "no license is available".to_owned()
    } else if suggests_queue {
        message
    } else {
        format!("{message}; {hint}")
    };

    if let Some(mut info) = license_exception_info(refusal) {
        info["rootExceptionMessage"] = Value::from(message.as_str());
        return error_with_info(StatusCode::CONFLICT, "LICENSE_EXCEPTION", message, info);
    }

    let code = match status {
        StatusCode::UNAUTHORIZED => return unauthorised("the authentication token is no longer valid"),
        StatusCode::FORBIDDEN => "UNAUTHORISED",
        StatusCode::NOT_FOUND => "RESOURCE_NOT_FOUND",
        _other => "INVALID_ARGUMENT",
    };
    error_with_info(status, code, message, numbers.numbers())
}

/// Returns the additional information of a license exception; `None` for other refusals.
#[expect(clippy::wildcard_enum_match_arm, reason = "other refusals keep the status that they have in all dialects")]
fn license_exception_info(refusal: &Refusal) -> Option<Value> {
    match refusal {
        Refusal::NoSuchSeatType { seat_type }
        | Refusal::SeatTypeExpired { seat_type, .. }
        | Refusal::NoSeatLeft { seat_type, .. }
        | Refusal::ReadingStale { seat_type, .. }
        | Refusal::SeatNotAllowed { seat_type, .. }
        | Refusal::TokenLimit { seat_type, .. }
        | Refusal::SeatsPerUser { seat_type, .. }
        | Refusal::SeatsPerAddress { seat_type, .. }
        | Refusal::ConcurrentUsers { seat_type, .. }
        | Refusal::LegalHolds { seat_type, .. }
        | Refusal::AuditThreshold { seat_type, .. } => Some(json!({"requestedLicense": truncate(seat_type)})),
        Refusal::NoWorkersLeft { seat_type, asked, free, .. } => Some(json!({
            "requestedLicense": truncate(seat_type), "requestedWorkers": asked, "availableWorkers": free,
        })),
        _other => None,
    }
}

fn unavailable(unavailable: &Unavailable) -> Response {
    let busy = |status| error(status, "SERVICE_UNAVAILABLE", unavailable.to_string());
    match unavailable {
        Unavailable::NoLeader
        | Unavailable::Busy
        | Unavailable::Overloaded { .. }
        | Unavailable::NotServing(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_)
        | Unavailable::OldRules(_)
        | Unavailable::TimeNotSet => busy(StatusCode::SERVICE_UNAVAILABLE).with("retry-after", "1"),
        Unavailable::Unknown => busy(StatusCode::GATEWAY_TIMEOUT),
        Unavailable::TooLarge { .. } => error(StatusCode::PAYLOAD_TOO_LARGE, "FILE_TOO_LARGE", unavailable.to_string()),
        Unavailable::Membership(_)
        | Unavailable::NeedsUpgrade(_)
        | Unavailable::NoCertificate
        | Unavailable::ClocksDisagree(_) => error(StatusCode::CONFLICT, "INVALID_ARGUMENT", unavailable.to_string()),
    }
}
