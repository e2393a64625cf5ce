//! The pipeline that every request passes through: routing, authentication, the handler, error formatting and metrics.
//!
//! It is generic over the dialect. A route that is marked *quick* normally runs on the thread that received the
//! request, and others are *offloaded* to a second runtime. A *long* route, such as a stream or a long poll,
//! gets an extended deadline.

use std::sync::Arc;
use std::time::Duration;

use ::metrics::counter;
use hyper::header::HeaderName;
use hyper::{Method, StatusCode};
use quartermaster_core::domain::account::user::Credential;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::owner;
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Consistency, View, metrics};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::body::Body;
use super::discovery::Disclosure;
use super::error::{ApiError, BadRequest};
use super::memory_limit::HeldBytes;
use super::request::{Head, Request};
use super::response::Response;
use super::router::{Effort, MAX_QUICK_ROWS, PathParams, Route};
use super::shedding::{self, USAGE_RETRY_SECONDS, Work};
use super::{Call, Context, Dialect, Needs, enum_parameters, request_metrics};
use crate::auth::{AuthError, Caller, Credentials, PasswordQueue};

/// Maximum body size (about 20 reports) for a quick request to always run on the thread that received it. That thread
/// may also run the replica, where a few batches of 1,000 reports could delay heartbeats long enough to cause an
/// election.
const MAX_QUICK_BYTES: usize = 4 << 10;
/// Maximum body size of a request that runs on the receiving thread if a permit is available. This is about 200
/// reports, or 0.3 ms of work.
const MAX_MEDIUM_BYTES: usize = 32 << 10;
/// Maximum size of a quick request's query, because the vendors' filters and patterns apply to each field of a response.
const MAX_QUICK_QUERY_BYTES: usize = 512;

/// The response header with the request id.
pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("quartermaster-request-id");
/// The response header with the sequence number of the request's journal record, if it has one.
const RECORD: HeaderName = HeaderName::from_static("quartermaster-record");
/// The response header that marks a dry run.
const DRY_RUN: HeaderName = HeaderName::from_static("quartermaster-dry-run");

/// Returns the matching route and the path parameters for a request.
fn find_route<D: Dialect>(head: &Head) -> Result<(&'static Route, PathParams), BadRequest> {
    let path = D::path(head)?;
    let (template, path_params) = D::router().find(&path, head.method.as_str()).ok_or(BadRequest::UnknownPath)?;

    if let Some(route) = template.route(head.method.as_str()) {
        return Ok((route, path_params));
    }
    if D::HEAD_IS_GET
        && head.method == Method::HEAD
        && let Some(route) = template.route("GET")
    {
        return Ok((route, path_params));
    }

    let allow = D::allow(template);
    match D::OPTIONS {
        // The OPTIONS handler receives the value of the `Allow` header as its only path parameter.
        Some(options) if head.method == Method::OPTIONS => Ok((options, [allow].into_iter().collect())),
        Some(_) | None => Err(BadRequest::WrongMethod { allow }),
    }
}

/// Handles a request and records its metrics. Every error becomes a response in the dialect's format.
pub(super) async fn serve<D: Dialect>(cx: Arc<Context>, request: Request) -> Response {
    let started = Instant::now();
    let Request { mut head, body } = request;
    let routed = D::prepare(&cx, Arc::make_mut(&mut head)).and_then(|()| Ok(find_route::<D>(&head)?));
    let handler_cx = Arc::clone(&cx);

    let route = routed.as_ref().ok().map(|(route, _)| *route);
    let (path, result, mut unread_body) = match routed {
        Ok((route, path_params)) => {
            if !head.query.is_empty() {
                enum_parameters::correct_case(route, &mut Arc::make_mut(&mut head).query);
            }

            let has_long_query = D::is_long(&head);
            let is_long = has_long_query || route.is_long;
            let is_quick = match route.effort {
                _ if has_long_query => false,
                Effort::Quick => true,
                Effort::Rows(rows) => Box::pin(has_few_rows(&cx, &head, rows)).await,
                Effort::Slow => false,
            };
            let deadline = head.deadline + if is_long { cx.limits.stream } else { Duration::ZERO };
            let write = !is_read(&head, route);
            let place = if is_quick { place_quick_request(&cx, &head, &body) } else { Place::Offloaded };

            // The future is large. Boxing it avoids copying it into each of the enclosing futures.
            let handling =
                Box::pin(authenticate_and_handle::<D>(handler_cx, Arc::clone(&head), route, path_params, body));
            let outcome = match &place {
                // This saves a timer for each usage report.
                Place::Here { .. } if D::HAS_OWN_DEADLINES => Ok(handling.await),
                Place::Here { .. } => timeout_at(deadline, handling).await,
                Place::Offloaded => Box::pin(cx.offload.run_until(deadline, handling)).await,
            };

            match outcome {
                Ok((result, unread_body)) => match place {
                    Place::Here { .. } => (route.path, result, unread_body),
                    Place::Offloaded => {
                        (route.path, result.map(|response| cx.offload.offload_body(response)), unread_body)
                    }
                },
                Err(_elapsed) => (route.path, Err(ApiError::TooLate { write }), Body::empty()),
            }
        }
        // All unknown paths share one metric label, because clients can send any path.
        Err(error) => ("other", Err(error), body),
    };

    D::finish(&cx, &head, route.filter(|_| result.is_ok())).await;

    // A client can ask for headers with the cluster's id and members, which it uses for failover.
    let disclosure = route.and_then(|route| Disclosure::of(&head, route, &result));
    let mut response = match result {
        Ok(response) => response,
        Err(error) => {
            // Closing a connection with unread data resets it, and the client would never see the error.
            Box::pin(unread_body.drain()).await;
            count_error(D::NAME, &error);
            D::error(&head, &error)
        }
    };
    if let Some(disclosure) = disclosure {
        response = Box::pin(disclosure.add_to(&cx, &head, response)).await;
    }
    if head.dry_run {
        mark_dry_run(&mut response);
    }

    let kind = request_metrics::Kind {
        dialect: D::NAME,
        route: path,
        method: method_label(&head.method),
        code: response.status.as_u16(),
    };
    cx.request_metrics.record_request(kind, started.elapsed());

    response.headers.push((REQUEST_ID, head.id.clone()));
    if let Some(seq) = head.record.get() {
        response.headers.push((RECORD, seq.into()));
    }
    response
}

/// Marks the response to a dry run. 201 and 202 become 200, because nothing was created or queued.
fn mark_dry_run(response: &mut Response) {
    if matches!(response.status, StatusCode::CREATED | StatusCode::ACCEPTED) {
        response.status = StatusCode::OK;
    }
    response.headers.push((DRY_RUN, hyper::header::HeaderValue::from_static("true")));
}

/// Where a request runs.
enum Place {
    /// On the thread that received it. A request with a medium-sized body holds a permit until it ends.
    Here { _permit: Option<OwnedSemaphorePermit> },
    /// On the runtime for slow requests.
    Offloaded,
}

/// Returns true if a list is short enough to be quick, according to this node's newest state.
async fn has_few_rows(cx: &Context, head: &Head, rows: fn(&State, &Head) -> usize) -> bool {
    let view = cx.replica.view(Consistency::Stale, head.deadline).await;
    view.is_ok_and(|view| rows(&view.state, head) <= MAX_QUICK_ROWS)
}

/// Returns where a request for a quick route runs, which depends on its size.
fn place_quick_request(cx: &Context, head: &Head, body: &Body) -> Place {
    if head.query.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > MAX_QUICK_QUERY_BYTES {
        return Place::Offloaded;
    }
    if body.is_short(head, MAX_QUICK_BYTES) {
        return Place::Here { _permit: None };
    }
    if body.is_short(head, MAX_MEDIUM_BYTES)
        && let Some(permit) = cx.offload.try_run_inline()
    {
        return Place::Here { _permit: Some(permit) };
    }
    Place::Offloaded
}

/// Returns the metric label for a method. Unknown methods share one label, because clients can send any text.
fn method_label(method: &Method) -> &'static str {
    [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::PATCH, Method::DELETE, Method::OPTIONS]
        .iter()
        .zip(["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"])
        .find_map(|(known, label)| (known == method).then_some(label))
        .unwrap_or("other")
}

/// Updates the metrics for authentication failures and rate limiting.
pub(super) fn count_error(dialect: &'static str, error: &ApiError) {
    if let ApiError::AuthError(auth_error) = error {
        counter!(metrics::AUTH_FAILURES, "dialect" => dialect, "reason" => auth_error.reason()).increment(1);
        if matches!(auth_error, AuthError::LockedOut { .. } | AuthError::Busy) {
            counter!(metrics::RATE_LIMITED, "dialect" => dialect).increment(1);
        }
    }
}

/// Authenticates the caller and calls the route's handler. Also returns the unread part of the body.
async fn authenticate_and_handle<D: Dialect>(
    cx: Arc<Context>,
    head: Arc<Head>,
    route: &'static Route,
    path_params: PathParams,
    body: Body,
) -> (Result<Response, ApiError>, Body) {
    let (caller, view, credentials) = match route.needs {
        Needs::Public => (None, None, None),
        Needs::Authenticated | Needs::Right(_) | Needs::Job => {
            let credentials = match D::credentials(&head) {
                Ok(credentials) => credentials,
                Err(error) => return (Err(error.into()), body),
            };
            match authenticate(&cx, &head, &credentials, route).await {
                Ok((caller, view)) => (Some(caller), Some(view), Some(credentials)),
                Err(error) => return (Err(error), body),
            }
        }
    };
    let mut call = Call { cx, head, route, path_params, body, caller, credentials, view };

    // Refusals are journaled too, so requests from an account that has exceeded its journal limit must be rejected
    // before they are proposed.
    if let Some(caller) = &call.caller
        && !is_read(&call.head, route)
        && let Err(refusal) = fair_use::check_journal(&call.view().state, &caller.actor.user)
    {
        return (Err(refusal.into()), call.body);
    }

    if let Some(caller) = &call.caller
        && !call.body.is_small(&call.head)
    {
        // A route for reports is long only for its streams, which count their own bytes.
        let is_lasting = D::is_long(&call.head) || (route.is_long && !shedding::is_for_agents(route));
        call.body.pay_with(HeldBytes::new(&call.cx, &caller.actor.user, is_lasting));
    }

    let result = match shedding::admit(&call) {
        Ok(_permit) => D::respond(&mut call).await,
        Err(error) => Err(error),
    };
    if let Err(error) = &result {
        call.log_rejection(error);
    }

    // The caller may have lost access while a long read waited, so check again before returning the data. The future is
    // boxed, so that it does not enlarge that of every request.
    if result.is_ok()
        && (is_read(&call.head, route) || call.head.dry_run)
        && (route.is_long || D::is_long(&call.head))
        && let Err(error) = Box::pin(check_caller_now(&call)).await
    {
        return (Err(error), call.body);
    }
    (result, call.body)
}

/// Checks the caller against this node's newest state, which needs no majority.
async fn check_caller_now(call: &Call) -> Result<(), ApiError> {
    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    Ok(check_caller_again(call, &view).await?)
}

/// Checks that the caller of a request that has waited still has access to its route.
pub(super) async fn check_caller_again(call: &Call, view: &View) -> Result<(), AuthError> {
    let (Some(caller), Some(credentials)) = (&call.caller, &call.credentials) else { return Ok(()) };

    // An unchanged password is not verified again, so that the failed logins of others cannot fail this request.
    let user = view.state.accounts.users.get(&caller.actor.user);
    let current = user.map(|user| Credential::Password { version: user.password_version });
    let verified = Credentials::Verified(caller.actor.clone());
    let credentials = if current == Some(caller.actor.credential) { &verified } else { credentials };
    check_access(&call.cx, credentials, view, &call.head, call.route).await.map(drop).map_err(|denial| denial.error)
}

/// The result of a failed access check.
struct Denial {
    error: AuthError,
    /// The user, if the credentials were valid.
    user: Option<Name>,
}

impl Denial {
    /// Converts the denial to the request's error. Logs it if an authenticated user was denied a write.
    fn into_error(self, cx: &Context, head: &Head, route: &Route) -> ApiError {
        let error = self.error.into();
        if let Some(user) = &self.user
            && !route.reads()
        {
            cx.rejected_writes.record(head, user, &error);
        }
        error
    }
}

impl From<AuthError> for Denial {
    fn from(error: AuthError) -> Denial {
        Denial { error, user: None }
    }
}

/// Authenticates the caller and checks the required right.
///
/// One view serves for both authentication and the handler. It has the latest state, unless the client or the route
/// settles for a stale one. Such a route fetches the latest state only if the check fails. This is safe because the
/// cluster checks the caller again when it decides the write.
async fn authenticate(
    cx: &Context,
    head: &Head,
    credentials: &Credentials,
    route: &Route,
) -> Result<(Caller, View), ApiError> {
    let is_read = is_read(head, route);
    let of_write = if route.takes_stale_view { Consistency::Stale } else { Consistency::Linearizable };
    let consistency = if is_read { consistency(head)? } else { of_write };
    let view = cx.replica.view(consistency, head.deadline).await?;

    let denial = match check_access(cx, credentials, &view, head, route).await {
        Ok(caller) => return Ok((caller, view)),
        Err(denial) => denial,
    };
    let error = denial.error.clone();
    if matches!(error, AuthError::Busy) && shedding::is_for_agents(route) {
        return Err(shedding::turn_away(cx, head, Work::Usage, USAGE_RETRY_SECONDS));
    }
    if is_read || matches!(error, AuthError::Busy | AuthError::LockedOut { .. }) {
        return Err(error.into());
    }
    if consistency == Consistency::Linearizable {
        return Err(denial.into_error(cx, head, route));
    }

    // If the state has not changed, a second check would fail too. Tokens are the exception: the first check may have
    // relied on this node's clock alone, whereas a linearizable read consults the other nodes.
    let fresh = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
    if fresh.state.heads.seq == view.state.heads.seq && !matches!(credentials, Credentials::Token(_)) {
        return Err(denial.into_error(cx, head, route));
    }

    // Do not hash the same wrong password twice, which would also count as two failed logins.
    if matches!(error, AuthError::Wrong)
        && let Credentials::Password { user, .. } = credentials
    {
        let version = |view: &View| view.state.accounts.users.get(user.as_str()).map(|user| user.password_version);
        if version(&fresh) == version(&view) {
            return Err(error.into());
        }
    }

    match check_access(cx, credentials, &fresh, head, route).await {
        Ok(caller) => Ok((caller, fresh)),
        Err(denial) => Err(denial.into_error(cx, head, route)),
    }
}

/// Checks the credentials and the route's required right against one view.
async fn check_access(
    cx: &Context,
    credentials: &Credentials,
    view: &View,
    head: &Head,
    route: &Route,
) -> Result<Caller, Denial> {
    let queue = if shedding::is_for_agents(route) { PasswordQueue::Agents } else { PasswordQueue::General };
    let caller = cx.access.authenticate_in(queue, credentials, &view.state, head.peer).await?;
    // Some tokens outlive their login for one purpose: to poll the jobs of a closing session, or to keep seats. They
    // are invalid on all other routes.
    if (caller.closing && route.needs != Needs::Job) || (caller.is_lapsed && !route.is_for_lapsed) {
        return Err(AuthError::Wrong.into());
    }

    let is_admitted_as_owner =
        || route.is_for_owners && owner::owned_by(&view.state, &caller.actor.user).next().is_some();
    if let Needs::Right(right) = route.needs
        && let Err(forbidden) = caller.must(right)
        && !is_admitted_as_owner()
        && !route.other_right.is_some_and(|other| caller.may(other))
    {
        return Err(Denial { error: forbidden, user: Some(caller.actor.user) });
    }
    Ok(caller)
}

fn is_read(head: &Head, route: &Route) -> bool {
    head.method == Method::GET || head.method == Method::HEAD || route.is_read_only
}

/// Returns the requested read consistency. `?consistency=stale` is for clients that prefer old data to an error.
///
/// # Errors
/// Fails if the parameter is neither `stale` nor `linearizable`.
pub fn consistency(head: &Head) -> Result<Consistency, BadRequest> {
    match head.param("consistency") {
        None | Some("linearizable" | "") => Ok(Consistency::Linearizable),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => {
            let what = format!("expected linearizable or stale, not {other:?}");
            Err(BadRequest::BadQuery { name: "consistency", what })
        }
    }
}
