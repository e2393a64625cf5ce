//! Handlers for slaves and messages.
//!
//! A slave's id is often a GUID, which can be spelled in several ways; `known_as` returns the spelling that the cluster
//! has stored.
//!
//! For a caller without the `view` permission, `owned::pools` returns the pools that they own, and only the slaves of
//! those are shown.

pub(in crate::native) mod notice;

use std::collections::BTreeSet;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::EditSlave;
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::missed_days;
use quartermaster_core::projection::slave::search::{SlaveFilter, SlaveOrder};
use quartermaster_core::projection::slave::{self, SlaveStatus, SlaveView};
use quartermaster_core::projection::status::messages::{self, Category, MessageView};
use serde_json::json;

use super::list::{self, Rows};
use super::pool::owned;
use super::{Call, Result, done, missing};
use crate::auth::AuthError;
use crate::condition::quoted;
use crate::error::BadRequest;
use crate::native::errors;
use crate::native::schema::{self, Date, days_text};
use crate::native::views::PLAIN;
use crate::response::Response;

/// The supported sort orders for slaves.
pub(in crate::native) const ORDERS: [(&str, SlaveOrder); 4] = [
    ("label", SlaveOrder::Label),
    ("used", SlaveOrder::Used),
    ("warnings", SlaveOrder::Warnings),
    ("last_report", SlaveOrder::LastReport),
];

pub(in crate::native) fn get(call: &Call) -> Result {
    let state = &call.view().state;
    let id = call.path_param(0);
    let Some(pools) = owned::pools(call) else { return one(state, id) };

    // The error must not reveal whether a slave exists in another pool.
    let found = SlaveFilter { within: Some(pools), ..SlaveFilter::default() }.one(state, &known_as(state, id));
    Ok(respond(state, found.ok_or(AuthError::Forbidden { needs: Right::View })?))
}

pub(in crate::native) async fn edit(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::SlaveChanges>().await?;
    let command = EditSlave { slave: call.path_param(0).into(), label: request.label.map(Into::into) };
    let reply = call.submit(Command::EditSlave(command), &body).await?;
    one(&reply.view.state, call.path_param(0))
}

pub(in crate::native) async fn forget(call: &mut Call) -> Result {
    call.no_body().await?;
    if let Some(refusal) = refuse_missed_days(&call.view().state, call.path_param(0)) {
        return Ok(refusal);
    }
    call.submit(Command::ForgetSlave { slave: call.path_param(0).into() }, b"").await.map(|_| done())
}

/// Refuses to forget a slave with missed days. They are derived from its sequence numbers, so they would leave the
/// statement, and could no longer be reported.
fn refuse_missed_days(state: &State, id: &str) -> Option<Response> {
    let slave = state.slaves.get(&known_as(state, id))?;
    let missed = missed_days::of_slave(state, slave);
    let days: BTreeSet<Date> = missed.iter().flat_map(|one| one.days.iter()).map(Date::from).collect();
    let (from, to) = (*days.first()?, *days.last()?);

    let message =
        format!("slave {} has missed days that are not settled: {}", slave.id, days_text(&Vec::from_iter(days)));
    let numbers = json!({"slave": slave.id.as_str(), "from": from, "to": to});
    let hint = format!("report or accept them first; see quartermaster statement --from {from} --to {to}");
    Some(errors::conflict(quartermaster_types::api::Slave::HAS_MISSED_DAYS, message, numbers, &hint))
}

pub(in crate::native) fn get_message(call: &Call) -> Result {
    let found = messages::message(&call.view().state, call.path_param(0))
        .ok_or_else(|| missing("message", call.path_param(0)))?;
    Ok(Response::ok(&message(&found, call.head.flag(PLAIN)?)))
}

fn one(state: &State, id: &str) -> Result {
    let found = slave::slave(state, id).or_else(|| slave::slave(state, &known_as(state, id)));
    Ok(respond(state, found.ok_or_else(|| missing("slave", id))?))
}

fn respond(state: &State, view: SlaveView<'_>) -> Response {
    let etag = view.slave.version(state).map(quoted);
    Response::ok(&slave(state, view)).with_etag(etag.as_ref())
}

pub(in crate::native) fn list(call: &Call) -> Result {
    let param = |name| call.head.param(name).map(Name::from);
    let state = &call.view().state;
    // Each name matches both as it was typed, and in the spelling that the cluster knows.
    let names = call.head.query.iter().filter(|(param, _)| param == "name");
    let names = names.flat_map(|(_, name)| [name.into(), known_as(state, name)]).collect();
    let pool = param("pool");
    let within = owned::pools(call);
    if let Some(pool) = &pool {
        owned::check(call, pool)?;
    }
    let reported_before = call.head.number("silent_for_ms")?.map(|ms| state.now.minus_ms(ms));
    let filter =
        SlaveFilter { pool, status: param("state"), reported_before, search: list::search(call), names, within };

    if let Some(sort) = call.head.param("sort").filter(|sort| !sort.is_empty()) {
        let (name, descending) = sort.strip_prefix('-').map_or((sort, false), |name| (name, true));
        let (_, order) = ORDERS.into_iter().find(|(known, _)| *known == name).ok_or_else(|| BadRequest::BadQuery {
            name: "sort",
            what: format!(
                "expected one of {}, with a leading - for reverse order",
                ORDERS.map(|(name, _)| name).join(", ")
            ),
        })?;
        let limit = list::sorted(call, sort)?.unwrap_or_default();
        let (first, total) = filter.sorted(state, (order, descending), limit);
        return Ok(list::top(first.into_iter().map(|found| slave(state, found)), total));
    }

    let is_unfiltered =
        filter.pool.is_none() && filter.status.is_none() && filter.search.is_empty() && filter.names.is_empty();
    let total = (is_unfiltered && filter.within.is_none() && reported_before.is_none()).then(|| state.slaves.len());
    list::response(call, total, move |view, after, limit| {
        Rows::collect(
            filter.slaves(&view.state, after).map(|found| (&found.slave.id, Some(slave(&view.state, found)))),
            limit,
        )
    })
}

fn slave(state: &State, view: SlaveView<'_>) -> schema::QuickSlave {
    let slave = view.slave;
    let billed = figure::billed_to_slave(state, state.calendar.today, &slave.id, view.used_bytes);
    schema::QuickSlave {
        slave: slave.id.clone(),
        label: slave.label.clone(),
        state: view.status.name(),
        used_bytes: view.used_bytes,
        warning_count: view.warnings.len() as u64,
        warning_days: view.warnings.iter().map(|(day, _)| day.to_string()).collect(),
        in_violation: view.in_violation,
        pools: view.pools.into_iter().cloned().collect(),
        pool: view.active_pool.cloned(),
        used_bytes_by_pool: view.used_by_pool,
        disallowed_bytes: view.disallowed_bytes,
        features: view.features,
        first_report: slave.first_report.to_string(),
        last_report: slave.last_report.to_string(),
        silent: view.status == SlaveStatus::Silent,
        levels: view.levels.iter().map(|level| (level.name.clone(), level.value)).collect(),
        adjusted_bytes: (billed != view.used_bytes).then_some(billed),
    }
}

pub(in crate::native) fn list_messages(call: &Call) -> Result {
    let accepts = |name, found: &str| call.head.param(name).is_none_or(|expected| expected == found);
    let matches =
        |category: &Category| accepts("category", category.name()) && accepts("severity", category.severity());
    let categories: Vec<Category> = Category::ALL.into_iter().filter(matches).collect();
    let is_plain = call.head.flag(PLAIN)?;

    if let Some(limit) = list::sorted(call, "severity")? {
        let (worst, total) = messages::worst(&call.view().state, &categories, limit);
        return Ok(list::top(worst.iter().map(|found| message(found, is_plain)), total));
    }
    list::response(call, None, move |view, after, limit| {
        let later = messages::messages_after(&view.state, &categories, after);
        Rows::collect(later.map(|found| (found.id.clone(), Some(message(&found, is_plain)))), limit)
    })
}

fn message(view: &MessageView, is_plain: bool) -> schema::Message {
    let non_empty = |name: &Name| (!name.is_empty()).then(|| name.to_string());
    schema::Message {
        id: view.id.clone(),
        category: view.category.name().into(),
        severity: view.category.severity().into(),
        text: if is_plain { &view.plain } else { &view.description }.clone(),
        created: view.created.into(),
        pool: non_empty(&view.pool),
        slave: non_empty(&view.slave),
        stack: non_empty(&view.stack),
        license: view.license.as_ref().map(hex::encode),
    }
}
