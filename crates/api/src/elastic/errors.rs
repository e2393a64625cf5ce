//! Errors in Elasticsearch's format: `{"error":{"root_cause":[…],"type","reason"},"status"}`.
//!
//! A new kind of error does not compile until it is handled here. The exception is a refusal, which is translated by
//! the status that it has in the native API.

#![deny(clippy::wildcard_enum_match_arm)]

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::StatusCode;
use hyper::header::{
    ALLOW, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE,
};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::Unavailable;
use quartermaster_signing::LicenseError;
use quartermaster_signing::elastic::MALFORMED_SIGNATURE;

use super::handlers::{ACCEPT_ENTERPRISE, NO_BASIC, with_deprecation_warning};
use super::json::{Node, list, object};
use super::{media, routes};
use crate::auth::AuthError;
use crate::error::{ApiError, BadRequest, finish_error_response, token_expired, with_notice};
use crate::license_install::{explain, signing_advice};
use crate::request::Head;
use crate::response::Response;

const ILLEGAL: &str = "illegal_argument_exception";
const PARSE: &str = "parse_exception";
const SECURITY: &str = "security_exception";
const NO_MASTER: &str = "master_not_discovered_exception";

/// The authentication schemes that a client may use, as `WWW-Authenticate` values.
const CHALLENGES: [&str; 3] = ["Basic realm=\"security\", charset=\"UTF-8\"", "Bearer realm=\"security\"", "ApiKey"];

struct ErrorBody {
    status: StatusCode,
    body: Node,
    headers: Vec<(HeaderName, HeaderValue)>,
}

/// Returns the response to an error. As in Elasticsearch, a 401 or 403 has no `X-Elastic-Product` header.
pub(super) fn response(head: &Head, api_error: &ApiError) -> Response {
    let ErrorBody { status, body, headers } = describe(head, api_error);
    let pretty = matches!(head.param("pretty"), Some("" | "true"));
    let mut response = Response::of(status, media::response_type(head).header(), body.text(pretty));
    response.headers.extend(headers);

    if !matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        response = response.with("x-elastic-product", "Elasticsearch");
    }
    let has_deprecated_parameter =
        matches!(api_error, ApiError::BadRequest(BadRequest::BadQuery { name: ACCEPT_ENTERPRISE, .. }));
    finish_error_response(head, api_error, with_deprecation_warning(response, has_deprecated_parameter))
}

/// Returns an error in the usual format.
fn error(status: StatusCode, kind: &str, reason: impl Into<String>) -> ErrorBody {
    error_with_cause(status, kind, reason, None)
}

fn error_with_cause(status: StatusCode, kind: &str, reason: impl Into<String>, cause: Option<Node>) -> ErrorBody {
    let reason: String = reason.into();
    let mut error = with_root_cause(vec![("type", kind.into()), ("reason", reason.into())]);
    if let Some(cause) = cause {
        error.push(("caused_by", cause));
    }
    let body = object([("error", object(error)), ("status", status.as_u16().into())]);
    ErrorBody { status, body, headers: Vec::new() }
}

/// Prepends a copy of an error's members as `root_cause`, as Elasticsearch does.
fn with_root_cause(mut members: Vec<(&str, Node)>) -> Vec<(&str, Node)> {
    let root_cause = list([object(members.clone())]);
    members.insert(0, ("root_cause", root_cause));
    members
}

/// Returns an error whose `error` member is a sentence, as in Elasticsearch's routing errors. If `with_status` is true,
/// the body repeats the HTTP status.
fn sentence(status: StatusCode, sentence: String, with_status: bool) -> ErrorBody {
    let mut members = vec![("error".to_owned(), sentence.into())];
    if with_status {
        members.push(("status".to_owned(), status.as_u16().into()));
    }
    ErrorBody { status, body: Node::Object(members), headers: Vec::new() }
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
        ApiError::AuthError(auth_error) => self::auth_error(head, auth_error.clone()),
        ApiError::Refused(refusal) => refused(head, refusal),
        ApiError::Unavailable(unavailable) => self::unavailable(unavailable),
        ApiError::NotFound { what, name } => {
            error(StatusCode::NOT_FOUND, "resource_not_found_exception", format!("{what} {} not found", truncate(name)))
        }
        ApiError::License(problem) => license(problem),
        ApiError::TooLate { write: true } => error(
            StatusCode::SERVICE_UNAVAILABLE,
            "process_cluster_event_timeout_exception",
            "the request timed out and may have taken effect; check before retrying",
        ),
        ApiError::TooLate { write: false } => {
            error(StatusCode::SERVICE_UNAVAILABLE, NO_MASTER, "the request timed out; try another node")
        }
    }
}

fn bad_request(head: &Head, bad_request: &BadRequest) -> ErrorBody {
    let bad = StatusCode::BAD_REQUEST;
    let unsupported = || {
        let content_type = head.header(CONTENT_TYPE).map(truncate);
        let text = content_type.map_or_else(
            || "Content-Type header is missing".to_owned(),
            |content_type| format!("Content-Type header [{content_type}] is not supported"),
        );
        let with_status = true;
        sentence(StatusCode::NOT_ACCEPTABLE, text, with_status)
    };

    match bad_request {
        BadRequest::UnknownPath => {
            let text = format!("no handler found for uri [{}] and method [{}]", uri(head), head.method);
            let with_status = false;
            sentence(bad, text, with_status)
        }
        BadRequest::WrongMethod { allow } => {
            let text = format!(
                "Incorrect HTTP method for uri [{}] and method [{}], allowed: [{}]",
                uri(head),
                head.method,
                allow.replace(',', ", ")
            );
            let with_status = true;
            sentence(StatusCode::METHOD_NOT_ALLOWED, text, with_status).with(ALLOW, allow)
        }
        BadRequest::NotUtf8 => error(bad, ILLEGAL, "the path or query is not valid UTF-8"),
        BadRequest::BadQuery { what, .. } => error(bad, ILLEGAL, what.clone()),
        BadRequest::BadHeader { name, what } if name.contains("Accept") || name.contains("Content-Type") => {
            error_with_cause(
                bad,
                "media_type_header_exception",
                format!("Invalid media-type value on headers [{name}]"),
                Some(object([("type", "status_exception".into()), ("reason", what.as_str().into())])),
            )
        }
        BadRequest::BadHeader { name, what } => error(bad, ILLEGAL, format!("header [{name}]: {what}")),
        BadRequest::BadBody { what } | BadRequest::BadValue { what } => {
            error(bad, "action_request_validation_exception", what.clone())
        }
        BadRequest::TooDeep { limit } => {
            error(bad, "x_content_parse_exception", format!("the request body is nested more than {limit} levels deep"))
        }
        BadRequest::TooLarge { limit_bytes } => error(
            StatusCode::PAYLOAD_TOO_LARGE,
            "content_too_long_exception",
            format!("the request body is larger than {limit_bytes} bytes"),
        )
        .with(CONNECTION, "close"),
        BadRequest::TooSlow => {
            error(StatusCode::REQUEST_TIMEOUT, "timeout_exception", "timed out reading the request body")
                .with(CONNECTION, "close")
        }
        BadRequest::CutOff { what } => {
            error(bad, "i_o_exception", format!("the request body is incomplete: {}", truncate(what)))
                .with(CONNECTION, "close")
        }
        BadRequest::Compressed => {
            error(StatusCode::UNSUPPORTED_MEDIA_TYPE, ILLEGAL, "only gzip compression is supported")
        }
        BadRequest::WrongType { .. } => unsupported(),
    }
}

/// Returns the path and query as Elasticsearch repeats them in messages.
fn uri(head: &Head) -> String {
    let pair =
        |(name, value): &(String, String)| if value.is_empty() { name.clone() } else { format!("{name}={value}") };
    let query: Vec<String> = head.query.iter().map(pair).collect();
    let path = truncate(&head.display_path());
    if query.is_empty() { path } else { format!("{path}?{}", truncate(&query.join("&"))) }
}

/// Returns the user name in the request's own Basic credentials, for messages to that client.
fn user(head: &Head) -> Option<String> {
    let value = head.header(AUTHORIZATION)?;
    let (scheme, rest) = value.split_once(' ')?;
    let text = String::from_utf8(STANDARD.decode(rest.trim()).ok()?).ok()?;
    let (name, _) = text.split_once(':')?;
    scheme.eq_ignore_ascii_case("basic").then(|| truncate(name))
}

fn unauthenticated(reason: String) -> ErrorBody {
    let challenges = object([("WWW-Authenticate", list(CHALLENGES))]);
    let members = with_root_cause(vec![("type", SECURITY.into()), ("reason", reason.into()), ("header", challenges)]);
    let body = object([("error", object(members)), ("status", 401.into())]);

    let response = ErrorBody { status: StatusCode::UNAUTHORIZED, body, headers: Vec::new() };
    CHALLENGES.into_iter().fold(response, |response, challenge| response.with(WWW_AUTHENTICATE, challenge))
}

fn auth_error(head: &Head, auth_error: AuthError) -> ErrorBody {
    let uri = uri(head);
    match auth_error {
        AuthError::Anonymous => unauthenticated(format!("missing authentication credentials for REST request [{uri}]")),
        AuthError::Unreadable => unauthenticated(format!(
            "unable to authenticate with provided credentials for REST request [{uri}]: neither Basic, Bearer nor ApiKey"
        )),
        AuthError::Expired { at } => unauthenticated(token_expired(at)),
        AuthError::Wrong => unauthenticated(match user(head) {
            Some(user) => format!("unable to authenticate user [{user}] for REST request [{uri}]"),
            None => format!("unable to authenticate with provided credentials for REST request [{uri}]"),
        }),
        AuthError::LockedOut { retry_after_s } => error(
            StatusCode::TOO_MANY_REQUESTS,
            SECURITY,
            format!(
                "too many failed logins for this user from this address; wait {retry_after_s} seconds or use a token"
            ),
        )
        .with(RETRY_AFTER, &retry_after_s.to_string()),
        AuthError::Forbidden { needs } => forbidden(head, needs.name()),
        AuthError::LicenseEnded { notice } => error(
            StatusCode::FORBIDDEN,
            SECURITY,
            with_notice("the account license has expired; users cannot log in until a valid one is installed", &notice),
        ),
        AuthError::Busy => error(
            StatusCode::SERVICE_UNAVAILABLE,
            "es_rejected_execution_exception",
            "too many password checks are in progress; try again in a moment, or use a token",
        )
        .with(RETRY_AFTER, "1"),
    }
}

fn forbidden(head: &Head, right: &str) -> ErrorBody {
    let method = head.method.as_str();
    let route = routes::ROUTER.find(&head.path, method).and_then(|(template, _)| template.route(method));
    let action = route.map_or("cluster:unknown", |route| route.permission);
    let privileges = if action.starts_with("cluster:monitor") { "monitor,manage,all" } else { "manage,all" };

    let caller = user(head).map_or_else(|| "API key".to_owned(), |user| format!("user [{user}]"));
    let reason = format!(
        "action [{action}] is unauthorized for {caller}, this action is granted by the cluster privileges \
         [{privileges}] (requires the `{right}` right)"
    );
    error(StatusCode::FORBIDDEN, SECURITY, reason)
}

fn refused(head: &Head, refusal: &Refusal) -> ErrorBody {
    let texts = refusal_messages::refusal(refusal);
    let reason = format!("{}; {}", texts.message, texts.hint);
    if *refusal == Refusal::SignedBasicRefused {
        return error(StatusCode::BAD_REQUEST, ILLEGAL, NO_BASIC);
    }
    if let Refusal::NotAllowed { needs } = refusal {
        return forbidden(head, needs.name());
    }

    match texts.status {
        StatusCode::UNAUTHORIZED => unauthenticated(reason),
        StatusCode::FORBIDDEN => error(texts.status, SECURITY, reason),
        StatusCode::NOT_FOUND => error(texts.status, "resource_not_found_exception", reason),
        StatusCode::CONFLICT => error(texts.status, "illegal_state_exception", reason),
        status => error(status, ILLEGAL, reason),
    }
}

fn license(problem: &LicenseError) -> ErrorBody {
    let bad = StatusCode::BAD_REQUEST;
    let unsigned = |reason: &str| error(bad, PARSE, format!("{reason}; {}", signing_advice(Format::Elastic)));
    match problem {
        LicenseError::Unreadable(reason) if reason.starts_with(MALFORMED_SIGNATURE) => unsigned(reason),
        LicenseError::BadClaims { field, why: reason } if field == "signature" => unsigned(reason),
        LicenseError::Unreadable(reason) => error(bad, PARSE, reason.clone()),
        LicenseError::BadClaims { field, why: reason } => {
            let kind = match field.as_str() {
                "type" => ILLEGAL,
                "issue_date" | "expiry_date" | "start_date" => PARSE,
                _other_field => "illegal_state_exception",
            };
            error(bad, kind, reason.clone())
        }
        LicenseError::UnknownKey { .. }
        | LicenseError::DistrustedKey { .. }
        | LicenseError::BadSignature { .. }
        | LicenseError::OtherSite { .. }
        | LicenseError::Vendor(_) => error(bad, PARSE, explain(problem, Format::Elastic)),
    }
}

fn unavailable(unavailable: &Unavailable) -> ErrorBody {
    let busy = StatusCode::SERVICE_UNAVAILABLE;
    let message = unavailable.to_string();
    match unavailable {
        Unavailable::NoLeader => error(busy, NO_MASTER, message).with(RETRY_AFTER, "1"),
        Unavailable::NotServing(_)
        | Unavailable::Internal(_)
        | Unavailable::ResultLost(_)
        | Unavailable::OldRules(_)
        | Unavailable::TimeNotSet => error(busy, "cluster_block_exception", message).with(RETRY_AFTER, "1"),
        Unavailable::Overloaded { .. } => error(busy, "es_rejected_execution_exception", message),
        Unavailable::Busy => error(busy, "es_rejected_execution_exception", message).with(RETRY_AFTER, "1"),
        Unavailable::Unknown => error(
            busy,
            "process_cluster_event_timeout_exception",
            format!("{message}; check whether it took effect before retrying"),
        ),
        Unavailable::TooLarge { .. } => error(StatusCode::PAYLOAD_TOO_LARGE, "content_too_long_exception", message),
        Unavailable::Membership(_)
        | Unavailable::NeedsUpgrade(_)
        | Unavailable::NoCertificate
        | Unavailable::ClocksDisagree(_) => error(StatusCode::CONFLICT, "illegal_state_exception", message),
    }
}
