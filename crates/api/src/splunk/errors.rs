//! Errors in the dialect's two formats: `<response><messages><msg>` or `{"messages":[…]}`. All matches are exhaustive,
//! so every new error must be handled here.
//!
//! Messages use the vendor's wording where it is known, because clients match on it.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use hyper::header::{ALLOW, CONNECTION, HeaderName, RETRY_AFTER, WWW_AUTHENTICATE};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::license::Format;
use quartermaster_replica::Unavailable;
use quartermaster_signing::LicenseError;

use super::params::{Mode, truncate};
use super::render::{self, json, xml};
use super::{refusal, routes, session};
use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, with_notice};
use crate::license_install::explain;
use crate::request::Head;
use crate::response::Response;
use crate::similar_routes::with_suggestion;

/// An error message, with its status and headers.
pub(super) struct ErrorBody {
    pub(super) status: StatusCode,
    /// The type of the message: `ERROR` or `WARN`.
    kind: &'static str,
    code: Option<&'static str>,
    text: String,
    headers: Vec<(HeaderName, String)>,
}

/// Returns an error with this status.
pub(super) fn error(status: StatusCode, text: impl Into<String>) -> ErrorBody {
    ErrorBody { status, kind: "ERROR", code: None, text: text.into(), headers: Vec::new() }
}

fn warning(status: StatusCode, text: &str) -> ErrorBody {
    ErrorBody { kind: "WARN", ..error(status, text) }
}

impl ErrorBody {
    fn with(mut self, name: HeaderName, value: impl Into<String>) -> ErrorBody {
        self.headers.push((name, value.into()));
        self
    }
}

/// Returns the response to an error. For a 503 or 504, a header says whether it is certain that a write did not happen.
pub(super) fn reply(head: &Head, mode: Mode, api_error: &ApiError) -> Response {
    let error = describe(head, api_error);
    let mut reply = render_message(mode, &error);
    for (name, value) in error.headers {
        if let Ok(value) = value.parse() {
            reply.headers.push((name, value));
        }
    }
    finish_error_response(head, api_error, reply)
}

fn render_message(mode: Mode, error: &ErrorBody) -> Response {
    let text = match mode {
        Mode::Xml => xml::message(error.kind, error.code, &error.text),
        Mode::Json => json::message(error.kind, error.code, &error.text),
    };
    render::response(mode, error.status, text)
}

/// Returns the response to a login without a valid name and password.
pub(super) fn login_failed(mode: Mode, status: StatusCode) -> Response {
    render_message(mode, &failed_login(status))
}

fn failed_login(status: StatusCode) -> ErrorBody {
    let code = (status == StatusCode::UNAUTHORIZED).then_some("incorrect_username_or_password");
    ErrorBody { code, ..warning(status, "Login failed") }
}

/// Returns the message for a request that does not name the object to act on.
pub(super) fn no_target(head: &Head) -> String {
    format!("Cannot perform action \"{}\" without a target name to act on.", truncate(head.method.as_str()))
}

/// Returns the message for the name of a license file where the node has no license folder.
pub(super) fn no_license_folder(name: &str) -> String {
    format!(
        "{}: failed to add because: this node does not read license files, since license_folder is not set. Send \
             the license as payload.",
        truncate(name)
    )
}

/// Returns the message for a license that cannot be read.
pub(super) fn bad_license(problem: &LicenseError) -> String {
    format!("failed to add because: {}", explain(problem, Format::Splunk))
}

/// Like [`bad_license`], for a license that was damaged by being put into a form without encoding.
pub(super) fn damaged_license(problem: &LicenseError) -> String {
    format!("{}. The form is not URL-encoded; with curl, use --data-urlencode payload@FILE.", bad_license(problem))
}

/// Returns the message for a license file that is not accepted, whatever the reason.
pub(super) fn no_license_file(name: &str) -> String {
    format!(
        "{}: failed to add because: the file cannot be read. Send the license as payload, or name a file in this node's \
             license folder.",
        truncate(name)
    )
}

fn describe(head: &Head, api_error: &ApiError) -> ErrorBody {
    match api_error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(head, auth_error.clone()),
        ApiError::Refused(refusal) => {
            let error = refusal::describe(refusal);
            if error.status == StatusCode::UNAUTHORIZED { self::auth_error(head, AuthError::Wrong) } else { error }
        }
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what: _, name } => missing(name),
        ApiError::License(problem) => error(StatusCode::BAD_REQUEST, bad_license(problem)),
        ApiError::TooLate { .. } => {
            error(StatusCode::GATEWAY_TIMEOUT, "The request timed out. Check whether it took effect before retrying.")
        }
    }
}

/// Returns the error for a caller who lacks a right.
pub(super) fn forbidden(needs: Right) -> ErrorBody {
    let text = format!("You do not have permission to perform this operation (requires capability: {}).", needs.name());
    error(StatusCode::FORBIDDEN, text)
}

/// Returns the error for an entry that does not exist.
pub(super) fn missing(name: &str) -> ErrorBody {
    error(StatusCode::NOT_FOUND, format!("Could not find object id={}", truncate(name)))
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> ErrorBody {
    let bad = StatusCode::BAD_REQUEST;
    match bad_request {
        BadRequest::UnknownPath => error(StatusCode::NOT_FOUND, with_suggestion(head, "Not Found")),
        BadRequest::WrongMethod { allow: _ } if routes::is_collection(head) => error(bad, no_target(head)),
        BadRequest::WrongMethod { allow } => {
            error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed").with(ALLOW, allow.as_str())
        }
        BadRequest::NotUtf8 => error(bad, "The path or query is not valid UTF-8."),
        BadRequest::BadQuery { name, what } => error(bad, format!("Argument \"{name}\": {}.", truncate(what))),
        BadRequest::BadHeader { name, what } => error(bad, format!("Header {name}: {}.", truncate(what))),
        BadRequest::BadBody { what } | BadRequest::BadValue { what } => error(bad, what.as_str()),
        BadRequest::TooDeep { limit } => {
            error(bad, format!("The request body is nested more than {limit} levels deep."))
        }
        BadRequest::TooLarge { limit_bytes } => {
            error(StatusCode::PAYLOAD_TOO_LARGE, format!("The request is larger than {limit_bytes} bytes."))
                .with(CONNECTION, "close")
        }
        BadRequest::TooSlow => {
            error(StatusCode::REQUEST_TIMEOUT, "Timed out reading the request body.").with(CONNECTION, "close")
        }
        BadRequest::CutOff { what } => {
            error(bad, format!("The request body is incomplete: {}.", truncate(what))).with(CONNECTION, "close")
        }
        BadRequest::Compressed => {
            error(StatusCode::UNSUPPORTED_MEDIA_TYPE, "Compressed request bodies are not supported.")
        }
        BadRequest::WrongType { wants } => {
            error(StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("Unsupported content type; expected {wants}."))
        }
    }
}

/// Converts an authentication error. A 401 has a `WWW-Authenticate` header, unless it is the response to a failed
/// login, or to an unknown or expired session key.
fn auth_error(head: &Head, auth_error: AuthError) -> ErrorBody {
    let unauthorized = StatusCode::UNAUTHORIZED;
    match auth_error {
        AuthError::Wrong if routes::is_login(head) => failed_login(unauthorized),
        AuthError::Wrong if session::is_token(&head.headers) => {
            warning(unauthorized, "call not properly authenticated")
        }
        // Splunk's clients know an expired session by this text.
        AuthError::Expired { .. } => warning(unauthorized, "call not properly authenticated"),
        AuthError::Anonymous | AuthError::Unreadable | AuthError::Wrong => {
            error(unauthorized, "Unauthorized").with(WWW_AUTHENTICATE, "Basic realm=\"/splunk\"")
        }
        AuthError::LockedOut { retry_after_s } => error(
            StatusCode::TOO_MANY_REQUESTS,
            format!("Too many failed logins for this user from this address. Try again in {retry_after_s} seconds."),
        )
        .with(RETRY_AFTER, retry_after_s.to_string()),
        AuthError::Forbidden { needs } => forbidden(needs),
        AuthError::LicenseEnded { notice } => {
            error(StatusCode::FORBIDDEN, with_notice("The license for this account has expired.", &notice))
        }
        AuthError::Busy => error(
            StatusCode::SERVICE_UNAVAILABLE,
            "Too many password checks are in progress. Try again, or use a session key.",
        )
        .with(RETRY_AFTER, "1"),
    }
}

fn unavailable(unavailable: &Unavailable) -> ErrorBody {
    let message = unavailable.to_string();
    let busy = |message: String| error(StatusCode::SERVICE_UNAVAILABLE, message).with(RETRY_AFTER, "1");
    match unavailable {
        Unavailable::NoLeader
        | Unavailable::Busy
        | Unavailable::Overloaded { .. }
        | Unavailable::NotServing(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_)
        | Unavailable::OldRules(_)
        | Unavailable::TimeNotSet => busy(message),
        Unavailable::Unknown => error(StatusCode::GATEWAY_TIMEOUT, message),
        Unavailable::TooLarge { bytes: _, most: _ } => error(StatusCode::PAYLOAD_TOO_LARGE, message),
        Unavailable::Membership(_)
        | Unavailable::NeedsUpgrade(_)
        | Unavailable::NoCertificate
        | Unavailable::ClocksDisagree(_) => error(StatusCode::CONFLICT, message),
    }
}
