//! The errors of the API. A dialect sees no other error type, and formats them in its own way.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::signing::LicenseError;
use quartermaster_core::signing::native::rfc3339;
use quartermaster_replica::Unavailable;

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
    BadQuery {
        name: &'static str,
        /// What is wrong.
        what: String,
    },
    /// A header is invalid.
    BadHeader {
        name: &'static str,
        /// What is wrong.
        what: String,
    },
    /// The body is invalid.
    BadBody {
        /// What is wrong, and where.
        what: String,
    },
    /// The body is nested too deeply.
    TooDeep {
        /// The deepest nesting that is allowed.
        limit: usize,
    },
    /// The body is too large.
    TooLarge {
        /// The largest size that is allowed.
        limit_bytes: usize,
    },
    /// The body did not arrive in time.
    TooSlow,
    /// The connection ended in the middle of the body.
    CutOff {
        /// The connection's error.
        what: String,
    },
    /// The body is compressed.
    Compressed,
    /// The content type is one that this route cannot read.
    WrongType {
        /// The content types that it reads.
        wants: &'static str,
    },
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiError {
    /// It cannot be parsed or routed.
    BadRequest(BadRequest),
    /// The caller is not authenticated, or lacks a right.
    AuthError(AuthError),
    /// A rule refused it.
    Refused(Refusal),
    /// This node cannot handle it.
    Unavailable(Unavailable),
    /// The requested object does not exist.
    NotFound {
        /// The kind of object: `pool`, `slave`.
        what: &'static str,
        name: String,
    },
    /// The license document is not accepted.
    License(LicenseError),
    /// There was no answer before the deadline. For a write it is unknown whether it happened.
    TooLate {
        /// Whether the request might have changed something.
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

/// Whether the request certainly did not change anything.
fn surely_not_done(error: &ApiError) -> bool {
    match error {
        ApiError::TooLate { write } => !write,
        ApiError::Unavailable(unavailable) => unavailable.surely_not_done(),
        ApiError::BadRequest(_)
        | ApiError::AuthError(_)
        | ApiError::Refused(_)
        | ApiError::NotFound { .. }
        | ApiError::License(_) => true,
    }
}

/// Completes the reply to an error, for all dialects: a 5xx is logged, and gets a header that says whether a write
/// certainly did not happen.
#[must_use]
pub fn complete_reply(head: &Head, error: &ApiError, response: Response) -> Response {
    if !response.status.is_server_error() {
        return response;
    }
    let status = response.status.as_u16();
    let (request, path) = (head.shown_id(), head.shown_path());
    tracing::error!(request, %path, status, ?error, "a request failed");
    response.with("quartermaster-write", if surely_not_done(error) { "not-done" } else { "unknown" })
}
