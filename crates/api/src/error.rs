//! The error type that all handlers return. Each dialect converts it to a response in its own format.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::Unavailable;
use quartermaster_signing::LicenseError;
use quartermaster_signing::native::rfc3339;

use super::request::Head;
use super::response::Response;
use crate::auth::AuthError;

/// A request that cannot be parsed or routed. It never reaches the replicated log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BadRequest {
    /// No route has this path.
    UnknownPath,
    /// The path exists, but does not support the method.
    WrongMethod {
        /// The methods that the path supports, as written in the `Allow` header.
        allow: String,
    },
    /// The path or the query is not UTF-8.
    NotUtf8,
    /// A query parameter is invalid.
    BadQuery { name: &'static str, what: String },
    /// A header is invalid.
    BadHeader { name: &'static str, what: String },
    /// The body cannot be parsed.
    BadBody {
        /// The problem and its position in the body.
        what: String,
    },
    /// The body has the right structure, but one of its values is invalid.
    BadValue { what: String },
    /// The body is nested too deeply.
    TooDeep { limit: usize },
    /// The body is too large.
    TooLarge { limit_bytes: usize },
    /// The body did not arrive in time.
    TooSlow,
    /// The connection ended in the middle of the body.
    CutOff {
        /// The connection's error.
        what: String,
    },
    /// The body is compressed.
    Compressed,
    /// The route does not accept this content type.
    WrongType {
        /// The accepted content types.
        wants: &'static str,
    },
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiError {
    /// The request cannot be parsed or routed.
    BadRequest(BadRequest),
    /// The caller is not authenticated, or lacks a right.
    AuthError(AuthError),
    /// The cluster decided against the write, for example because no seat was free.
    Refused(Refusal),
    /// This node cannot serve the request at the moment.
    Unavailable(Unavailable),
    /// The requested object does not exist.
    NotFound {
        /// The kind of object: `pool`, `slave`.
        what: &'static str,
        name: String,
    },
    /// The license document is not accepted.
    License(LicenseError),
    /// The deadline passed. A write may or may not have taken effect.
    TooLate {
        /// True if the request might have changed something.
        write: bool,
    },
}

impl From<BadRequest> for ApiError {
    fn from(bad_request: BadRequest) -> ApiError {
        ApiError::BadRequest(bad_request)
    }
}

impl From<AuthError> for ApiError {
    fn from(auth_error: AuthError) -> ApiError {
        ApiError::AuthError(auth_error)
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> ApiError {
        ApiError::Refused(refusal)
    }
}

impl From<LicenseError> for ApiError {
    fn from(problem: LicenseError) -> ApiError {
        ApiError::License(problem)
    }
}

impl From<Unavailable> for ApiError {
    fn from(unavailable: Unavailable) -> ApiError {
        ApiError::Unavailable(unavailable)
    }
}

/// Returns the message for [`AuthError::Expired`].
pub(super) fn token_expired(at: Moment) -> String {
    format!("the token expired at {}", rfc3339(at))
}

/// Adds the notice of [`AuthError::LicenseEnded`] to a message, because a user who is locked out cannot read it elsewhere.
pub(super) fn with_notice(message: &str, notice: &str) -> String {
    if notice.is_empty() { message.to_owned() } else { format!("{message} (notice: {notice})") }
}

/// Returns true if the request is known to have changed nothing.
pub(crate) fn surely_not_done(head: &Head, error: &ApiError) -> bool {
    match error {
        ApiError::TooLate { write } => !write,
        // A request that has a record was decided, even if a later step failed without proposing anything.
        ApiError::Unavailable(unavailable) => unavailable.surely_not_done() && head.record.get().is_none(),
        ApiError::BadRequest(_)
        | ApiError::AuthError(_)
        | ApiError::Refused(_)
        | ApiError::NotFound { .. }
        | ApiError::License(_) => true,
    }
}

/// Finishes an error response in any dialect. A 5xx is logged and gets a header that tells the client whether it is
/// safe to retry a write.
#[must_use]
pub fn finish_error_response(head: &Head, error: &ApiError, mut response: Response) -> Response {
    if !response.status.is_server_error() {
        return response;
    }
    let write = if surely_not_done(head, error) { "not-done" } else { "unknown" };
    if let ApiError::Unavailable(Unavailable::Overloaded { retry_after_s }) = error {
        response.headers.retain(|(name, _)| name != "retry-after");
        // There may be thousands of these each second, so the node logs a summary instead.
        return response
            .with("retry-after", &retry_after_s.to_string())
            .with("connection", "close")
            .with("quartermaster-write", write);
    }

    // Every request fails during an outage, which would bury the lines about its cause. The node logs its start and end.
    if *error != ApiError::Unavailable(Unavailable::NoLeader) {
        let status = response.status.as_u16();
        let request = head.id_text();
        let path = head.display_path();
        tracing::error!(request, %path, status, ?error, "request failed");
    }
    response.with("quartermaster-write", write)
}
