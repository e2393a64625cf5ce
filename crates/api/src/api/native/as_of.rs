//! Reads as of an earlier moment: `?at=`. Today's state admits the caller; the handler gets the state of then.

use hyper::StatusCode;
use quartermaster_core::domain::state::State;
use quartermaster_replica::as_of::{AsOfError, Query, Scope, When};
use quartermaster_replica::{View, Zone};
use serde_json::json;

use super::{errors, schema, times};
use crate::api::error::{ApiError, BadRequest};
use crate::api::pipeline::count_error;
use crate::api::request::Head;
use crate::api::response::Response;
use crate::api::router::{Result, Route};
use crate::api::{Call, Dialect as _};
use crate::auth::rights_of;

/// The query parameter.
const AT: &str = "at";
/// A time that is so little ahead means now: the client's clock is not the cluster's.
const AHEAD_MS: u64 = 5_000;
/// The collections whose answers do not depend on any usage report.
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

/// Whether a request asks about the past.
pub(super) fn is_asked(head: &Head) -> bool {
    head.param(AT).is_some()
}

/// Whether a route takes `at`. Backups and checksums are of today's files, and a signature is never dated back.
pub(super) fn has_past(route: &Route) -> bool {
    route.method == "GET"
        && !matches!(route.docs.id, "getBackup" | "verifyChecksums" | "signPosition" | "trueUpReport" | "proveSession")
}

/// Answers from the state of then. An error of the handler names its moment, too: a pool may be missing only then.
pub(super) async fn answer(call: &mut Call) -> Result {
    if !has_past(call.route) {
        return Err(bad("only reads can be as of an earlier moment; writes, backups and signed files cannot"));
    }
    let today = call.view();
    let when = parse(call.head.param(AT).unwrap_or_default(), &today.state)?;
    let collection = call.head.path.get(2).map_or("", String::as_str);
    let scope = if WITHOUT_USAGE.contains(&collection) { Scope::WithoutUsage } else { Scope::Everything };
    let (query, age) = (Query::new(&today.state, when, scope), today.age);
    // While today's state is held, whatever changes in it must be copied.
    call.view = None;
    let then = match call.cx.replica.as_of(query).await {
        Ok(then) => View { age, ..then },
        Err(why) => return gone(why),
    };
    if let Some(caller) = call.caller.as_mut().filter(|_| collection == "whoami") {
        // That route shows the rights and checks none.
        caller.rights = rights_of(&then.state, &caller.actor.user);
        caller.slave = then.state.accounts.users.get(&caller.actor.user).and_then(|user| user.slave.clone());
    }
    let (seq, time) = (then.state.heads.seq, then.state.now);
    call.view = Some(then);
    let response = call.handle().await.unwrap_or_else(|error| {
        count_error(super::Native::NAME, &error);
        errors::response(&call.head, &error)
    });
    Ok(response.with("quartermaster-at-record", &seq.to_string()).with("quartermaster-at-time", &time.to_string()))
}

/// Whether a record came after the moment that a request asks about.
pub(super) fn is_later(call: &Call, seq: u64) -> bool {
    is_asked(&call.head) && seq > call.view().state.heads.seq
}

fn gone(why: AsOfError) -> Result {
    let (code, what, kept_from) = match why {
        AsOfError::Forgotten { kept_from } if kept_from.seq == 1 => {
            ("forgotten", "the cluster did not exist then".to_owned(), kept_from)
        }
        AsOfError::Forgotten { kept_from } => ("forgotten", "that moment is no longer kept".to_owned(), kept_from),
        AsOfError::Lost { last_saved, kept_from } => {
            ("lost_by_restore", format!("a restore lost what happened after record {last_saved}"), kept_from)
        }
        AsOfError::Unavailable(unavailable) => return Err(unavailable.into()),
    };
    let message = format!("{what}; the past is known from record {} of {}", kept_from.seq, kept_from.time);
    let numbers = json!({"kept_from": kept_from.seq, "kept_from_time": kept_from.time.to_string()});
    let hint = "ask for a later moment, or read the journal's audit records, which stay forever";
    Ok(Response { status: StatusCode::GONE, ..errors::conflict(code, message, numbers, hint) })
}

fn bad(what: impl Into<String>) -> ApiError {
    BadRequest::BadQuery { name: AT, what: what.into() }.into()
}

/// Reads a record's number, a time or a date, none of which may lie in the future.
fn parse(text: &str, today: &State) -> Result<When> {
    let (text, last, now) = (text.trim(), today.heads.seq, today.now);
    if !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit()) {
        let seq = text.parse().ok().filter(|seq| (1..=last).contains(seq));
        return seq.map(When::Record).ok_or_else(|| bad(format!("the journal has the records 1 to {last}")));
    }
    let (first, last) = times::span(text, &Zone::named(&today.settings.zone))
        .ok_or_else(|| bad("write a record's number, a time such as 2026-11-30T23:59, or a date"))?;
    if first > now.plus_ms(AHEAD_MS) {
        return Err(bad(format!("{first} is in the future; cluster time is {now}")));
    }
    Ok(When::Time(last.min(now)))
}

/// The cluster with the members of then. The journal does not say who led, voted or was up.
pub(super) fn cluster(live: schema::Cluster, then: &State) -> schema::Cluster {
    let members = then.nodes.by_id.iter().filter(|(_, node)| node.removed.is_none()).map(|(id, node)| schema::Member {
        id: *id,
        name: node.address.name.to_string(),
        role: schema::MemberRole::Unknown,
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
        ..live
    }
}
