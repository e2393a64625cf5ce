//! Handlers for the Nuix routes that need no login: the health check, the license types and the server's description.
//!
//! Nuix's *license type* is a seat type.

use hyper::StatusCode;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::seat::{self, TypeView};
use quartermaster_replica::View;
use serde::Serialize;
use serde_json::json;

use super::Nuix;
use super::routes::version;
use super::schema::{LicenseType, Media, ServerInfo, ServerInfoV1};
use crate::auth::Caller;
use crate::response::Response;
use crate::router::Result;
use crate::{Call, Dialect as _, consistency};

/// The server's ID in responses; the same on every node.
pub(super) const SERVER_ID: &str = "quartermaster";
/// The version of Nuix's API that is implemented here: that of the documentation.
const API_VERSION: &str = "8.8.0";

/// Responds to the health check.
pub(super) fn health(call: &Call) -> Result {
    Ok(render(StatusCode::OK, Media::accepted(&call.head)?, &json!({"success": true})))
}

/// Returns a response in the requested media type.
pub(super) fn render(status: StatusCode, media: Media, value: &impl Serialize) -> Response {
    let mut body = serde_json::to_vec(value).unwrap_or_default();
    body.push(b'\n');
    Response::of(status, media.name(), body)
}

/// Returns the state, and the caller of a route that needs no credentials. Invalid credentials are treated like none.
async fn optional_caller(call: &Call) -> Result<(View, Option<Caller>)> {
    let view = call.cx.replica.view(consistency(&call.head)?, call.head.deadline).await?;
    let caller = match Nuix::credentials(&call.head) {
        Ok(credentials) => call.cx.access.authenticate(&credentials, &view.state, call.head.peer).await.ok(),
        Err(_) => None,
    };
    // Two kinds of token still authenticate, but do not count as a login: a closing one has logged out and may only
    // poll its Nuix jobs, and a lapsed one has ended and only lets a running job keep its seats.
    Ok((view, caller.filter(|caller| !caller.closing && !caller.is_lapsed)))
}

/// Lists the license types, and how many seats of each are free.
pub(super) async fn licenses(call: &Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let (view, caller) = optional_caller(call).await?;
    let state = &view.state;
    let types: Vec<LicenseType> = seat::types(state)
        .filter(|view| view.seat_type.licensed)
        .map(|view| license_type(state, &view, caller.is_some()))
        .collect();
    Ok(render(StatusCode::OK, media, &types))
}

/// Describes a seat type. Some fields are shown only to authenticated callers.
fn license_type(state: &State, view: &TypeView<'_>, is_authenticated: bool) -> LicenseType {
    let seat_type = view.seat_type;
    let limits = if is_authenticated { state.jobs.limits.get(&seat_type.name) } else { None };
    LicenseType {
        shortname: seat_type.name.to_string(),
        count: view.free,
        configured_count: seat_type.count,
        description: seat_type.description.to_string(),
        workers: view.free_workers,
        configured_workers: seat_type.workers,
        audited: seat_type.audited,
        audit_threshold: seat_type.audit_threshold_bytes,
        source: is_authenticated.then(|| format!("server {}", state.cluster_name)),
        kind: is_authenticated.then_some("server"),
        location: is_authenticated.then(|| state.cluster_name.to_string()),
        expiry: (is_authenticated && seat_type.expires != NEVER).then_some(seat_type.expires.0),
        legal_hold_hold_count_limit: limits.and_then(|limits| limits.holds),
        concurrent_user_limit: limits.and_then(|limits| limits.users),
        can_choose_workers: is_authenticated.then_some(seat_type.can_choose_workers),
    }
}

/// Describes the server.
pub(super) async fn about(call: &Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let (view, caller) = optional_caller(call).await?;
    let is_v1 = version(&call.head.path) == Some(1) || media == Media::V1;
    let is_authenticated = caller.is_some();

    let started = view.state.nodes.by_id.values().map(|node| node.joined.0).min();
    let v1 = is_v1.then(|| ServerInfoV1 { licence_source: "server", ..ServerInfoV1::default() });
    Ok(render(
        StatusCode::OK,
        media,
        &ServerInfo {
            server: call.cx.own_url(),
            server_id: SERVER_ID,
            startup_time: if is_authenticated { started } else { None },
            nuix_restful_version: (is_authenticated || is_v1).then_some(API_VERSION),
            engine_version: is_authenticated.then_some(env!("CARGO_PKG_VERSION")),
            v1,
        },
    ))
}
