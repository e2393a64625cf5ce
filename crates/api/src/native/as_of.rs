//! As-of queries (`?at=`), which show what a read would have returned at an earlier time or journal record.
//!
//! The caller is authorized against the current state. The node then rebuilds the earlier state from the journal, puts
//! it in place of the call's snapshot (`call.view`), and runs the route's ordinary handler.
//!
//! There is no history of cluster health: the journal records the members, but not their Raft roles or whether they
//! were running. If cluster time was set back, a time that occurred twice refers to the second, corrected occurrence.

use hyper::StatusCode;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::state::State;
use quartermaster_replica::View;
use quartermaster_replica::as_of::{AsOfError, Query, Scope, When};
use quartermaster_system::zone::Zone;
use serde_json::json;

use super::{errors, schema, times};
use crate::auth::rights_of;
use crate::error::{ApiError, BadRequest};
use crate::pipeline::count_error;
use crate::request::Head;
use crate::response::Response;
use crate::router::{Result, Route};
use crate::{Call, Dialect as _};

/// The query parameter.
const AT: &str = "at";
/// Tolerance for clock skew. A time that is at most this far in the future means now.
const MAX_CLOCK_SKEW_MS: u64 = 5_000;
/// Collections that do not depend on usage reports, so their history can be rebuilt without replaying any.
const WITHOUT_USAGE: [&str; 11] = [
    "keys",
    "licenses",
    "rights",
    "roles",
    "seats",
    "sessions",
    "settings",
    "tokens",
    "user-groups",
    "users",
    "whoami",
];

/// Returns true if the request is an as-of query.
pub(super) fn is_requested(head: &Head) -> bool {
    head.param(AT).is_some()
}

/// Returns true if a route accepts `at`. Backups and checksums need the current files, and signatures are never backdated.
pub(super) fn is_supported(route: &Route) -> bool {
    route.method == "GET"
        && !matches!(route.docs.id, "getBackup" | "verifyChecksums" | "signPosition" | "trueUpReport" | "proveSession")
}

/// Runs the handler on the historical state. Errors also get the as-of headers, since an object may only have been
/// missing at that time.
pub(super) async fn respond(call: &mut Call) -> Result {
    if !is_supported(call.route) {
        return Err(invalid_at("not supported for writes, backups or signed files"));
    }
    // On these routes, a pool's owner can read the current state without the `view` permission. Reading the past
    // requires it, because the pool may have had other owners and slaves then.
    if call.route.is_for_owners {
        call.caller().must(Right::View)?;
    }

    let current = call.view();
    let when = parse(call.head.param(AT).unwrap_or_default(), &current.state)?;
    // The collection is the segment after `/api/v1`.
    let collection = call.head.path.get(2).map_or("", String::as_str);
    let scope = if WITHOUT_USAGE.contains(&collection) { Scope::WithoutUsage } else { Scope::Everything };
    let query = Query::new(&current.state, when, scope);
    let age = current.age;

    // Holding the current state would force the state machine to copy whatever it modifies.
    call.view = None;
    let past = match call.cx.replica.as_of(query).await {
        Ok(past) => View { age, ..past },
        Err(error) => return gone(error),
    };

    if collection == "whoami"
        && let Some(caller) = &mut call.caller
    {
        // This route only displays the rights, so replacing them does not affect authorization.
        caller.rights = rights_of(&past.state, &caller.actor.user);
        caller.slave = past.state.accounts.users.get(&caller.actor.user).and_then(|user| user.slave.clone());
    }

    let seq = past.state.heads.seq;
    let time = past.state.now;
    call.view = Some(past);
    let response = call.handle().await.unwrap_or_else(|error| {
        count_error(super::Native::NAME, &error);
        errors::response(&call.head, &error)
    });
    Ok(response.with("quartermaster-at-record", &seq.to_string()).with("quartermaster-at-time", &time.to_string()))
}

/// Returns true if a record is newer than the time of an as-of query.
pub(super) fn is_later(call: &Call, seq: u64) -> bool {
    is_requested(&call.head) && seq > call.view().state.heads.seq
}

/// Returns the 410 response for a time whose history is unavailable.
fn gone(error: AsOfError) -> Result {
    let (code, problem, kept_from) = match error {
        AsOfError::Forgotten { kept_from } if kept_from.seq == 1 => {
            ("forgotten", "the cluster did not exist at that time".to_owned(), kept_from)
        }
        AsOfError::Forgotten { kept_from } => {
            ("forgotten", "history for that time is no longer retained".to_owned(), kept_from)
        }
        AsOfError::Lost { last_saved, kept_from } => {
            ("lost_by_restore", format!("the history after record {last_saved} was lost in a restore"), kept_from)
        }
        AsOfError::Unavailable(unavailable) => return Err(unavailable.into()),
    };

    let message = format!("{problem}; history is available from record {} ({})", kept_from.seq, kept_from.time);
    let numbers = json!({"kept_from": kept_from.seq, "kept_from_time": kept_from.time.to_string()});
    let hint = "choose a later time, or read the journal's audit records, which are never deleted";
    Ok(Response { status: StatusCode::GONE, ..errors::conflict(code, message, numbers, hint) })
}

fn invalid_at(problem: impl Into<String>) -> ApiError {
    BadRequest::BadQuery { name: AT, what: problem.into() }.into()
}

/// Parses a record number, a time or a date, none of which may be in the future.
fn parse(text: &str, current: &State) -> Result<When> {
    let text = text.trim();
    let last_seq = current.heads.seq;
    let now = current.now;
    if !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit()) {
        let seq = text.parse().ok().filter(|seq| (1..=last_seq).contains(seq));
        return seq
            .map(When::Record)
            .ok_or_else(|| invalid_at(format!("expected a record number between 1 and {last_seq}")));
    }

    // A date stands for the end of that day, or for now if it is today.
    let (first, last) = times::span(text, &Zone::named(&current.settings.zone))
        .ok_or_else(|| invalid_at("expected a record number, a time such as 2026-11-30T23:59, or a date"))?;
    if first > now.plus_ms(MAX_CLOCK_SKEW_MS) {
        return Err(invalid_at(format!("{first} is in the future; cluster time is {now}")));
    }
    Ok(When::Time(last.min(now)))
}

/// Returns the cluster with its historical members. The journal does not record their roles or health.
pub(super) fn cluster(live: schema::Cluster, past: &State) -> schema::Cluster {
    let members = past.nodes.by_id.iter().filter(|(_, node)| node.removed.is_none()).map(|(id, node)| schema::Member {
        id: *id,
        name: node.address.name.to_string(),
        role: schema::MemberRole::Unknown,
        standby: past.nodes.standbys.contains(id),
        peer: node.address.peer.to_string(),
        api: node.address.api.to_string(),
        ..schema::Member::default()
    });
    schema::Cluster {
        leader: None,
        quorum_lost_ms: None,
        removed: false,
        term: 0,
        members: members.collect(),
        clocks_ahead_ms: None,
        must_set_time: false,
        rejected_nodes: Vec::new(),
        two_clusters: None,
        former_members: Vec::new(),
        last_removal: None,
        ..live
    }
}
