//! Errors in our JSON format: `{"error":{"code","message","numbers","hint","done"}}`. There is no `_` arm.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use hyper::header::{ALLOW, CONNECTION, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use quartermaster_replica::Unavailable;
use serde_json::{Value, json};

use super::schema::{Done, ErrorDetail, ErrorResponse, Timestamp};
use crate::api::error::{ApiError, BadRequest, complete_reply, token_expired};
use crate::api::refusal_messages;
use crate::api::request::Head;
use crate::api::response::Response;
use crate::api::shown;
use crate::auth::AuthError;

struct ErrorMessage {
    status: StatusCode,
    code: &'static str,
    message: String,
    numbers: Value,
    hint: String,
    done: Done,
    headers: Vec<(HeaderName, HeaderValue)>,
}

fn describe(
    status: StatusCode,
    code: &'static str,
    message: impl Into<String>,
    hint: impl Into<String>,
) -> ErrorMessage {
    ErrorMessage {
        status,
        code,
        message: message.into(),
        numbers: json!({}),
        hint: hint.into(),
        done: Done::No,
        headers: Vec::new(),
    }
}

impl ErrorMessage {
    fn with(mut self, name: HeaderName, value: &str) -> ErrorMessage {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.push((name, value));
        }
        self
    }

    fn numbers(self, numbers: Value) -> ErrorMessage {
        ErrorMessage { numbers, ..self }
    }
}

/// The reply to an error. A 503 or 504 also has a header that says whether a write certainly did not happen.
pub(super) fn response(head: &Head, error: &ApiError) -> Response {
    let ErrorMessage { status, code, message, numbers, hint, done, headers } = error_message(head, error);
    let mut response = Response::json(
        status,
        &ErrorResponse { error: ErrorDetail { code: code.into(), message, numbers, hint, done } },
    );
    response.headers.extend(headers);
    complete_reply(head, error, response)
}

/// The reply to a read that this node refuses in its present state. No rule decided it, so there is no record.
pub(super) fn conflict(code: &'static str, message: String, numbers: Value, hint: &str) -> Response {
    let error = ErrorDetail { code: code.into(), message, numbers, hint: hint.to_owned(), done: Done::No };
    Response::json(StatusCode::CONFLICT, &ErrorResponse { error })
}

fn error_message(head: &Head, error: &ApiError) -> ErrorMessage {
    match error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(*auth_error),
        ApiError::Refused(refusal) => {
            let refusal_messages::RefusalMessage { status, message, numbers, hint } =
                refusal_messages::refusal(refusal);
            let message = describe(status, numbers.code(), message, hint).numbers(numbers.numbers());
            match status {
                StatusCode::UNAUTHORIZED => challenge(message),
                // An administrator may lift the limit at any time.
                StatusCode::TOO_MANY_REQUESTS => message.with(RETRY_AFTER, "60"),
                _ => message,
            }
        }
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what, name } => describe(
            StatusCode::NOT_FOUND,
            "not_found",
            format!("no such {what}: {}", shown(name)),
            "see the list of them",
        )
        .numbers(json!({"what": what, "name": shown(name)})),
        ApiError::License(problem) => {
            describe(StatusCode::BAD_REQUEST, problem.code(), problem.to_string(), problem.hint())
        }
        ApiError::TooLate { write } => {
            let hint = if *write { "read before you send it again, or use an idempotency key" } else { "try again" };
            let message =
                describe(StatusCode::GATEWAY_TIMEOUT, "too_late", "there was no response before the deadline", hint);
            ErrorMessage { done: if *write { Done::Unknown } else { Done::No }, ..message }
        }
    }
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> ErrorMessage {
    let bad = StatusCode::BAD_REQUEST;
    match bad_request {
        BadRequest::UnknownPath => describe(
            StatusCode::NOT_FOUND,
            "unknown_path",
            format!("there is nothing at {}", shown(&head.shown_path())),
            "GET /api/v1/openapi.json lists every path",
        ),
        BadRequest::WrongMethod { allow } => describe(
            StatusCode::METHOD_NOT_ALLOWED,
            "wrong_method",
            format!("this path knows {allow}"),
            "use one of these methods",
        )
        .with(ALLOW, allow),
        BadRequest::NotUtf8 => describe(bad, "not_utf8", "path or query are not UTF-8", "percent-encode UTF-8"),
        BadRequest::BadQuery { name, what } => describe(
            bad,
            "bad_query",
            format!("query parameter {name}: {}", shown(what)),
            "correct or leave out the parameter",
        )
        .numbers(json!({"parameter": name})),
        BadRequest::BadHeader { name, what } => {
            describe(bad, "bad_header", format!("header {name}: {what}"), "correct or leave out the header")
                .numbers(json!({"header": name}))
        }
        BadRequest::BadBody { what } => {
            describe(bad, "bad_body", what.clone(), "see the schema in /api/v1/openapi.json")
        }
        BadRequest::TooDeep { limit } => {
            describe(bad, "too_deep", format!("the body nests deeper than {limit}"), "flatten it")
                .numbers(json!({"limit": limit}))
        }
        BadRequest::TooLarge { limit_bytes } => describe(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            format!("the body is larger than {limit_bytes} bytes"),
            "send less at once; usage can be streamed as application/x-ndjson",
        )
        .numbers(json!({"limit_bytes": limit_bytes}))
        .with(CONNECTION, "close"),
        BadRequest::TooSlow => describe(
            StatusCode::REQUEST_TIMEOUT,
            "too_slow",
            "the body did not come in time",
            "send it faster, or less",
        )
        .with(CONNECTION, "close"),
        BadRequest::CutOff { what } => {
            describe(bad, "cut_off", format!("the body is not whole: {}", shown(what)), "send it again")
                .with(CONNECTION, "close")
        }
        BadRequest::Compressed => describe(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "compressed",
            "compressed bodies are not read",
            "send the body as it is",
        ),
        BadRequest::WrongType { wants } => describe(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "wrong_type",
            format!("this route reads {wants}"),
            "set Content-Type accordingly",
        ),
    }
}

fn challenge(message: ErrorMessage) -> ErrorMessage {
    message
        .with(WWW_AUTHENTICATE, "Bearer realm=\"quartermaster\"")
        .with(WWW_AUTHENTICATE, "Basic realm=\"quartermaster\", charset=\"UTF-8\"")
}

fn auth_error(auth_error: AuthError) -> ErrorMessage {
    let unauthorized = StatusCode::UNAUTHORIZED;
    match auth_error {
        AuthError::Anonymous => challenge(describe(
            unauthorized,
            "unauthenticated",
            "this needs a credential",
            "send Authorization: Bearer TOKEN (POST /api/v1/login gives one) or Basic",
        )),
        AuthError::Unreadable => challenge(describe(
            unauthorized,
            "unauthenticated",
            "the Authorization header is neither Bearer nor Basic",
            "send Authorization: Bearer TOKEN or Basic",
        )),
        AuthError::Wrong => challenge(describe(
            unauthorized,
            "wrong_credentials",
            "user and password, or the token, are not good",
            "log in again",
        )),
        // It has the code of any invalid token, which is what clients look for before they log in again.
        AuthError::Expired { at } => challenge(
            describe(unauthorized, "wrong_credentials", token_expired(at), "log in again, or create a new token")
                .numbers(json!({"expired": Timestamp::from(at)})),
        ),
        AuthError::LockedOut { retry_after_s } => describe(
            StatusCode::TOO_MANY_REQUESTS,
            "locked_out",
            "too many failed logins of this user from this address",
            "wait, use a token, or have an administrator lift it: quartermaster user unlock NAME",
        )
        .numbers(json!({"retry_after_s": retry_after_s}))
        .with(RETRY_AFTER, &retry_after_s.to_string()),
        AuthError::Forbidden { needs } => describe(
            StatusCode::FORBIDDEN,
            "not_allowed",
            format!("this needs the right {}", needs.name()),
            "ask an administrator for a role that has it",
        )
        .numbers(json!({"needs": needs.name()})),
        AuthError::Busy => describe(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "too many passwords wait to be checked",
            "try again in a moment; a token costs nothing to check",
        )
        .with(RETRY_AFTER, "1"),
        AuthError::LicenseEnded => describe(
            StatusCode::FORBIDDEN,
            "license_ended",
            "the license that this account needs has expired",
            "ask an administrator to install a license that is valid",
        ),
    }
}

fn unavailable(unavailable: &Unavailable) -> ErrorMessage {
    let busy = StatusCode::SERVICE_UNAVAILABLE;
    let message = unavailable.to_string();
    let retry = |message: ErrorMessage| message.with(RETRY_AFTER, "1");
    match unavailable {
        Unavailable::NoLeader => retry(describe(busy, "no_leader", message, "try again, here or at another node")),
        Unavailable::Unknown => {
            let hint = "read before you send it again, or send it again with the same idempotency key";
            ErrorMessage { done: Done::Unknown, ..describe(StatusCode::GATEWAY_TIMEOUT, "unknown", message, hint) }
        }
        Unavailable::Busy => retry(describe(busy, "busy", message, "try again in a moment")),
        Unavailable::TooLarge { bytes, most } => {
            describe(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message, "send less at once")
                .numbers(json!({"bytes": bytes, "limit_bytes": most}))
        }
        Unavailable::NotServing(_) => retry(describe(busy, "not_serving", message, "ask another node")),
        Unavailable::TimeNotSet => {
            let hint = "check the clocks, then run `quartermaster cluster time --accept`";
            retry(describe(busy, "not_serving", message, hint))
        }
        Unavailable::Membership(_) => describe(
            StatusCode::CONFLICT,
            "membership",
            message,
            "see GET /api/v1/cluster for the members and their roles",
        ),
    }
}
