//! Formats errors for the native API: `{"error":{"code","message","numbers","hint","done"}}`.
//!
//! Messages for refusals come from [`refusal_messages`]. Messages for all other errors are defined here.

#![deny(clippy::wildcard_enum_match_arm)]

use hyper::StatusCode;
use hyper::header::{ALLOW, CONNECTION, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use quartermaster_core::domain::account::license as accounts;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::projection::license::expiry::{Coverage, lapsed_account_license};
use quartermaster_core::projection::license::name::name_and_id;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::{Description, RefusalMessage, truncate};
use quartermaster_replica::Consistency;
use quartermaster_replica::Unavailable;
use serde_json::{Value, json};

use super::schema::{Done, ErrorDetail, ErrorResponse, ID_TOKEN_REJECTED, Timestamp};
use crate::Call;
use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, surely_not_done, token_expired, with_notice};
use crate::request::Head;
use crate::response::Response;
use crate::similar_routes::suggestion;

/// The hint for an unknown path that resembles no route.
const PATHS_HINT: &str =
    "GET /api/v1/openapi.json lists the paths under /api/v1, and the manual at /ui/manual/ those of the vendors' APIs";

struct ErrorMessage {
    status: StatusCode,
    code: &'static str,
    message: String,
    /// The values that the message mentions, including names, as a JSON object.
    numbers: Value,
    hint: String,
    /// Whether the request may have taken effect.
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

/// Returns the response for an error. A 503 or 504 has a header that says whether a write may have taken effect.
pub(super) fn response(head: &Head, error: &ApiError) -> Response {
    let mut message = error_message(head, error);
    if !surely_not_done(head, error) {
        message.done = Done::Unknown;
    }
    finish_error_response(head, error, render(message))
}

/// Returns the code and the message that the response for an error would have.
pub(super) fn code_and_message(head: &Head, error: &ApiError) -> (&'static str, String) {
    let ErrorMessage { code, message, .. } = error_message(head, error);
    (code, message)
}

/// Returns the response to a lack of licensed accounts if an expiry has caused it, or else the error unchanged. The
/// refusal itself is stored in the journal, and has only the numbers.
pub(super) async fn with_expired_license(call: &Call, error: ApiError) -> Result<Response, ApiError> {
    let Ok(view) = call.cx.replica.view(Consistency::Stale, call.head.deadline).await else { return Err(error) };
    let state = &view.state;
    let coverage = Coverage::new(state);
    let licenses = accounts::installed(state).map(|(_, license, _)| license);
    // An accepted expiry explains the refusal only if it has left no accounts at all.
    let has_lapsed = |license| {
        !coverage.warned_losses(license).is_empty() || coverage.losses(license).iter().any(|loss| loss.after == 0)
    };
    let lapsed = licenses.filter(|license| license.ends(state) <= state.now && has_lapsed(*license));
    let Some(license) = lapsed.max_by_key(|license| license.expires) else { return Err(error) };

    let mut described = error_message(&call.head, &error);
    described.message = format!("no licensed account is left, because license {} has expired", name_and_id(license));
    "install a renewal of that license".clone_into(&mut described.hint);
    if lapsed_account_license(state).is_some() {
        described.hint += ", or end the limit by removing each expired license for accounts";
    }
    Ok(finish_error_response(&call.head, &error, render(described)))
}

/// Returns the response for an ID token that is invalid, or that matches no user's trust rules.
pub(super) fn id_token_rejected(message: String) -> Response {
    let hint = "an administrator can find the cause in the node's log, or with `quartermaster oidc check FILE`";
    render(challenge(describe(StatusCode::UNAUTHORIZED, ID_TOKEN_REJECTED, message, hint)))
}

/// Returns the response for an ID token that this node cannot verify. Another node may still have the keys.
pub(super) fn provider_unavailable(provider: &str) -> Response {
    let message = format!("cannot verify the ID token: this node cannot read the keys of provider {provider}");
    let hint = "an administrator can find the cause with `quartermaster oidc check`";
    render(describe(StatusCode::SERVICE_UNAVAILABLE, "provider_unavailable", message, hint).with(RETRY_AFTER, "5"))
        .with("quartermaster-write", "not-done")
}

/// Returns the response for a path that the metrics port does not serve.
#[must_use]
pub fn not_on_metrics_port(head: &Head) -> Response {
    render(unknown_path(
        head,
        "this port serves only /metrics and the health checks; send other requests to the API port",
    ))
}

fn unknown_path(head: &Head, hint: &str) -> ErrorMessage {
    describe(StatusCode::NOT_FOUND, "unknown_path", format!("path {} not found", truncate(&head.display_path())), hint)
}

fn render(ErrorMessage { status, code, message, numbers, hint, done, headers }: ErrorMessage) -> Response {
    let mut response = Response::json(
        status,
        &ErrorResponse { error: ErrorDetail { code: code.into(), message, numbers, hint, done } },
    );
    response.headers.extend(headers);
    response
}

/// Returns a 409 for a request that cannot be served in the current state. Unlike a refusal, it is not journaled.
pub(super) fn conflict(code: &'static str, message: String, numbers: Value, hint: &str) -> Response {
    let error = ErrorDetail { code: code.into(), message, numbers, hint: hint.to_owned(), done: Done::No };
    Response::json(StatusCode::CONFLICT, &ErrorResponse { error })
}

/// Returns only the message of an error.
pub(super) fn message(head: &Head, error: &ApiError) -> String {
    error_message(head, error).message
}

fn error_message(head: &Head, error: &ApiError) -> ErrorMessage {
    match error {
        ApiError::BadRequest(bad_request) => self::bad_request(head, bad_request),
        ApiError::AuthError(auth_error) => self::auth_error(auth_error.clone()),
        ApiError::Refused(refusal) => refused(refusal),
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what, name } => {
            let name = truncate(name);
            let Description { status, message, hint, .. } = refusal_messages::describe_not_found(what, &name);
            describe(status, "not_found", message, hint).numbers(json!({"what": what, "name": name}))
        }
        ApiError::License(problem) => {
            describe(StatusCode::BAD_REQUEST, problem.code(), problem.to_string(), problem.hint())
        }
        ApiError::TooLate { write } => {
            let hint = if *write {
                "check whether the write took effect before retrying, or use an idempotency key"
            } else {
                "try again"
            };
            describe(StatusCode::GATEWAY_TIMEOUT, "too_late", "the request timed out", hint)
        }
    }
}

fn refused(refusal: &Refusal) -> ErrorMessage {
    let RefusalMessage { status, message, numbers, hint } = refusal_messages::refusal(refusal);
    let message = describe(status, numbers.code(), message, hint).numbers(numbers.numbers());
    match status {
        StatusCode::UNAUTHORIZED => challenge(message),
        // The account has reached a daily limit. The delay is short, because an administrator may lift it at any time.
        StatusCode::TOO_MANY_REQUESTS => message.with(RETRY_AFTER, "60"),
        _ => message,
    }
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> ErrorMessage {
    let bad = StatusCode::BAD_REQUEST;
    match bad_request {
        BadRequest::UnknownPath => unknown_path(head, suggestion(head).as_deref().unwrap_or(PATHS_HINT)),
        BadRequest::WrongMethod { allow } => describe(
            StatusCode::METHOD_NOT_ALLOWED,
            "wrong_method",
            format!("method not allowed; this path supports {allow}"),
            "use one of these methods",
        )
        .with(ALLOW, allow),
        BadRequest::NotUtf8 => {
            describe(bad, "not_utf8", "the path or query is not valid UTF-8", "use percent-encoded UTF-8")
        }
        BadRequest::BadQuery { name, what } => describe(
            bad,
            "bad_query",
            format!("invalid query parameter {name}: {}", truncate(what)),
            "correct or remove the parameter",
        )
        .numbers(json!({"parameter": name})),
        BadRequest::BadHeader { name, what } => {
            describe(bad, "bad_header", format!("invalid header {name}: {what}"), "correct or remove the header")
                .numbers(json!({"header": name}))
        }
        BadRequest::BadBody { what } => {
            describe(bad, "bad_body", what.clone(), "see the schema in /api/v1/openapi.json")
        }
        BadRequest::BadValue { what } => describe(bad, "bad_body", what.clone(), "correct the request and try again"),
        BadRequest::TooDeep { limit } => describe(
            bad,
            "too_deep",
            format!("the request body is nested more than {limit} levels deep"),
            "reduce the nesting",
        )
        .numbers(json!({"limit": limit})),
        BadRequest::TooLarge { limit_bytes } => describe(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too_large",
            format!("the request body is larger than {limit_bytes} bytes"),
            "send less data per request; usage can be streamed as application/x-ndjson",
        )
        .numbers(json!({"limit_bytes": limit_bytes}))
        .with(CONNECTION, "close"),
        BadRequest::TooSlow => describe(
            StatusCode::REQUEST_TIMEOUT,
            "too_slow",
            "timed out reading the request body",
            "send a smaller body, or check the connection",
        )
        .with(CONNECTION, "close"),
        BadRequest::CutOff { what } => describe(
            bad,
            "cut_off",
            format!("the request body is incomplete: {}", truncate(what)),
            "send the request again",
        )
        .with(CONNECTION, "close"),
        BadRequest::Compressed => describe(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "compressed",
            "compressed request bodies are not supported",
            "send the body uncompressed",
        ),
        BadRequest::WrongType { wants } => describe(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "wrong_type",
            format!("unsupported content type; expected {wants}"),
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
            "authentication is required",
            "use Basic authentication, or send `Authorization: Bearer TOKEN` with a token from POST /api/v1/login",
        )),
        AuthError::Unreadable => challenge(describe(
            unauthorized,
            "unauthenticated",
            "the Authorization header is neither Bearer nor Basic",
            "send `Authorization: Bearer TOKEN`, or use Basic authentication",
        )),
        AuthError::Wrong => {
            challenge(describe(unauthorized, "wrong_credentials", "invalid credentials", "log in again"))
        }
        // Clients log in again when they see this code, so an expired token shares it with an invalid one.
        AuthError::Expired { at } => challenge(
            describe(unauthorized, "wrong_credentials", token_expired(at), "log in again, or create a new token")
                .numbers(json!({"expired": Timestamp::from(at)})),
        ),
        AuthError::LockedOut { retry_after_s } => describe(
            StatusCode::TOO_MANY_REQUESTS,
            "locked_out",
            "too many failed logins for this user from this address",
            "wait, use a token, or ask an administrator to run `quartermaster user unlock NAME`",
        )
        .numbers(json!({"retry_after_s": retry_after_s}))
        .with(RETRY_AFTER, &retry_after_s.to_string()),
        AuthError::Forbidden { needs } => refused(&Refusal::NotAllowed { needs }),
        AuthError::Busy => describe(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "too many password checks are in progress",
            "try again in a moment, or use a token, which is faster to verify",
        )
        .with(RETRY_AFTER, "1"),
        AuthError::LicenseEnded { notice } => describe(
            StatusCode::FORBIDDEN,
            "license_ended",
            with_notice("the license that covers this account has expired", &notice),
            "ask an administrator to install a valid license",
        ),
    }
}

fn unavailable(unavailable: &Unavailable) -> ErrorMessage {
    let busy = StatusCode::SERVICE_UNAVAILABLE;
    let message = unavailable.to_string();
    let retry = |message: ErrorMessage| message.with(RETRY_AFTER, "1");
    match unavailable {
        Unavailable::NoLeader => {
            let hint = "try again on this node or another one; if disks are lost, see docs/operate/recovery.md";
            retry(describe(busy, "no_leader", message, hint))
        }
        Unavailable::Unknown => {
            let hint = "check whether the write took effect before retrying, or retry with the same idempotency key";
            describe(StatusCode::GATEWAY_TIMEOUT, "unknown", message, hint)
        }
        Unavailable::Busy => retry(describe(busy, "busy", message, "try again in a moment")),
        Unavailable::Overloaded { retry_after_s } => describe(
            busy,
            "overloaded",
            message,
            "send the request again after the given delay; a job that waits for a seat keeps its place until then",
        )
        .numbers(json!({"retry_after_s": retry_after_s})),
        Unavailable::TooLarge { bytes, most } => {
            describe(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message, "send less data per request")
                .numbers(json!({"bytes": bytes, "limit_bytes": most}))
        }
        Unavailable::NotServing(_)
        | Unavailable::OldRules(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_) => retry(describe(busy, "not_serving", message, "try another node")),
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
        // Released clients know these three by the code `membership`, so a `reason` tells them apart.
        Unavailable::NeedsUpgrade(_) => {
            describe(StatusCode::CONFLICT, "membership", message, "see GET /api/v1/cluster for each node's version")
                .numbers(json!({"reason": "needs_upgrade"}))
        }
        Unavailable::NoCertificate => describe(StatusCode::CONFLICT, "membership", message, "try another node")
            .numbers(json!({"reason": "no_certificate"})),
        Unavailable::ClocksDisagree(_) => {
            describe(StatusCode::CONFLICT, "membership", message, "correct the nodes' clocks, then try again")
                .numbers(json!({"reason": "clocks_disagree"}))
        }
    }
}
