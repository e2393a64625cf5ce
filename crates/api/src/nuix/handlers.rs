//! Request handlers: each reads the request, submits a command or reads the state, and renders the response.

use hyper::StatusCode;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::NEVER;
use quartermaster_core::projection::seats::{self, TypeView};
use quartermaster_replica::View;
use serde::Serialize;
use serde_json::json;

use super::Nuix;
use super::routes::version;
use super::schema::{About, LicenseType, Media, OlderAbout};
use crate::auth::Caller;
use crate::response::Response;
use crate::router::Result;
use crate::{Call, Dialect as _, consistency};

/// The server's ID in responses; the same on every node.
pub(super) const SERVER_ID: &str = "quartermaster";
/// The version of the product's API that is implemented here: that of the documentation.
const API_VERSION: &str = "8.8.0";

/// The health check.
pub(super) fn health(call: &Call) -> Result {
    Ok(render(StatusCode::OK, Media::accepted(&call.head)?, &json!({"success": true})))
}

/// A response in the requested media type.
pub(super) fn render(status: StatusCode, media: Media, value: &impl Serialize) -> Response {
    let mut body = serde_json::to_vec(value).unwrap_or_default();
    body.push(b'\n');
    Response::of(status, media.name(), body)
}

/// The state, and the caller of a route that needs no credentials. Invalid credentials are treated like none.
async fn optional_caller(call: &Call) -> Result<(View, Option<Caller>)> {
    let view = call.cx.replica.view(consistency(&call.head)?, call.head.deadline).await?;
    let caller = match Nuix::credentials(&call.head) {
        Ok(credentials) => call.cx.access.authenticate(&credentials, &view.state, call.head.peer).await.ok(),
        Err(_) => None,
    };
    Ok((view, caller.filter(|caller| !caller.closing && !caller.is_lapsed)))
}

/// License types, and how many of each are free.
pub(super) async fn licenses(call: &Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let (view, caller) = optional_caller(call).await?;
    let state = &view.state;
    let types: Vec<LicenseType> = seats::types(state)
        .filter(|view| view.seat_type.licensed)
        .map(|view| license_type(state, &view, caller.is_some()))
        .collect();
    Ok(render(StatusCode::OK, media, &types))
}

fn license_type(state: &State, view: &TypeView<'_>, known: bool) -> LicenseType {
    let kind = view.seat_type;
    let limits = state.jobs.limits.get(&kind.name).filter(|_| known);
    LicenseType {
        shortname: kind.name.to_string(),
        count: view.free,
        configured_count: kind.count,
        description: kind.description.to_string(),
        workers: view.free_workers,
        configured_workers: kind.workers,
        audited: kind.audited,
        audit_threshold: kind.audit_threshold_bytes,
        source: known.then(|| format!("server {}", state.cluster_name)),
        kind: known.then_some("server"),
        location: known.then(|| state.cluster_name.to_string()),
        expiry: (known && kind.expires != NEVER).then_some(kind.expires.0),
        legal_hold_hold_count_limit: limits.and_then(|limits| limits.holds),
        concurrent_user_limit: limits.and_then(|limits| limits.users),
        can_choose_workers: known.then_some(kind.can_choose_workers),
    }
}

/// Describes the server.
pub(super) async fn about(call: &Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let (view, caller) = optional_caller(call).await?;
    let first = version(&call.head.path) == Some(1) || media == Media::V1;
    let known = caller.is_some();
    let started = view.state.nodes.by_id.values().map(|node| node.joined.0).min();
    let older = first.then(|| OlderAbout { licence_source: "server", ..OlderAbout::default() });
    Ok(render(
        StatusCode::OK,
        media,
        &About {
            server: call.cx.own_url(),
            server_id: SERVER_ID,
            startup_time: started.filter(|_| known),
            nuix_restful_version: (known || first).then_some(API_VERSION),
            engine_version: known.then_some(env!("CARGO_PKG_VERSION")),
            older,
        },
    ))
}
