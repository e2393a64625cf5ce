//! Handlers that list, show, create, edit and delete pools, and move slaves between them.
//!
//! A pool has three forms here. `Pool` is what the cluster stores, `PoolView` adds computed figures such as the
//! effective quota and the warnings, and `schema::Pool` is the JSON of a response.
//!
//! The request fields `near_at`, `close_at` and `warn_only` configure a pool's gate.

pub(super) mod misnamed;
pub(super) mod owned;

use std::collections::{BTreeMap, BTreeSet};

use hyper::StatusCode;
use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::accounting::withdrawal::Meter;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::DayUse;
use quartermaster_core::domain::name::{Name, SlaveId};
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, MoveSlaves, Pool, Quota};
use quartermaster_core::domain::slave::pattern;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_core::projection::pool::{self, PoolView};
use quartermaster_types::quantity;

use super::account::list_after;
use super::list::{self, Rows};
use super::{Call, Result, bad_body, done, gate, missing};
use crate::condition::etag;
use crate::native::schema;
use crate::native::schema::{PoolFilter, QuotaState, QuotaWord};
use crate::native::views::accounting::own_label;
use crate::response::Response;

/// Maximum number of slaves in the `slaves_used_bytes` of one response.
const MAX_SLAVES: usize = 10_000;

/// Lists the pools that match all filters of the query: in pages by name, or the fullest ones with `sort=fullest`.
pub(in crate::native) fn list(call: &Call) -> Result {
    let stack = call.head.param("stack").map(str::to_lowercase);
    let state = &call.view().state;
    let search = list::search(call);
    // A caller without the `view` permission sees only the pools that they own. For other callers, this is `None`.
    let owned = owned::pools(call);
    // The `state` parameter is a condition such as `over` or `violating`, and is unrelated to the cluster's `state`.
    let condition = call.head.param("state").filter(|word| !word.is_empty()).map(PoolFilter::from);
    let in_condition = condition.map(|condition| names_in_condition(state, condition));

    // The total of a filtered page is omitted, because counting it would require a scan.
    let visible_count = owned.as_ref().map_or(state.pools.by_name.len(), BTreeSet::len);
    let total = (stack.is_none() && search.is_empty() && condition.is_none()).then_some(visible_count);
    let matches = move |pool: &&Pool| {
        stack.as_deref().is_none_or(|stack| *pool.stack == *stack)
            && search.is_in(&pool.name)
            && owned.as_ref().is_none_or(|owned| owned.contains(&pool.name))
            && in_condition.as_ref().is_none_or(|names| names.contains(&pool.name))
    };

    if let Some(limit) = list::sorted(call, "fullest")? {
        let matching: Vec<&Pool> = state.pools.by_name.values().filter(matches).collect();
        let fullest = pool::views(state, pool::fullest(state, &matching, limit));
        return Ok(list::top(fullest.map(|view| to_schema(state, &view)), matching.len()));
    }

    // The closure returns one page: up to `limit` matching pools whose names follow `after`. It selects them first, so
    // that it computes the figures of those pools only.
    list::response(call, total, move |snapshot, after, limit| {
        let state = &snapshot.state;
        let later = state.pools.by_name.range::<_, str>(list_after(after));
        let Rows { items, next } = Rows::collect(later.map(|(name, pool)| (name, Some(pool).filter(&matches))), limit);
        Rows { items: pool::views(state, items).map(|view| to_schema(state, &view)).collect(), next }
    })
}

/// Returns the names of the pools that meet a condition. Conditions are defined on the API form, so every pool is
/// converted.
fn names_in_condition(state: &State, condition: PoolFilter) -> BTreeSet<Name> {
    let matching = pool::pools(state).filter(|view| condition.matches(&to_schema(state, view)));
    matching.map(|view| view.pool.name.clone()).collect()
}

pub(in crate::native) fn get(call: &Call) -> Result {
    owned::check(call, call.path_param(0))?;
    let after = call.head.param("slaves_after").map(list::position);
    one(&call.view().state, call.path_param(0), after.as_deref(), StatusCode::OK)
}

pub(in crate::native) async fn delete(call: &mut Call) -> Result {
    call.no_body().await?;
    call.submit(Command::DeletePool { pool: call.path_param(0).into() }, b"").await.map(|_| done())
}

fn quota(value: &QuotaWord) -> Result<Quota> {
    match value {
        QuotaWord::Bytes(bytes) => Ok(Quota::Bytes(*bytes)),
        QuotaWord::Text(text) if text.trim().eq_ignore_ascii_case("max") => Ok(Quota::Max),
        QuotaWord::Text(text) => {
            let message =
                || format!("quota must be a number of bytes, a size such as \"50MB\", or \"MAX\", not {text:?}");
            quantity::bytes(text).map(Quota::Bytes).map_err(|_reason| bad_body(message()))
        }
    }
}

/// Parses the members of a pool, where `*` means all slaves. Unlike stack names, slave ids are not converted to lower
/// case.
fn slaves(names: &[String]) -> Members {
    let named = names.iter().filter(|name| *name != "*").map(|name| SlaveId::from(name.trim()));
    Members { all: names.iter().any(|name| name == "*"), named: named.collect() }
}

pub(in crate::native) async fn create(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewPool>().await?;
    let name = request.name.trim();
    let create = CreatePool {
        pool: name.into(),
        stack: request.stack.to_lowercase().into(),
        quota: quota(&request.quota)?,
        members: slaves(&request.slaves),
        description: request.description.into(),
        owner: request.owner.map(Name::from),
        policy: gate::change(request.near_at, request.close_at, request.warn_only),
    };
    let reply = call.submit(Command::CreatePool(create), &body).await?;
    one(&reply.view.state, name, None, StatusCode::CREATED)
}

pub(in crate::native) async fn edit(call: &mut Call) -> Result {
    let name = call.path_param(0).to_owned();
    let (request, body) = call.json::<schema::PoolChanges>().await?;
    let edit = EditPool {
        pool: name.as_str().into(),
        quota: request.quota.as_ref().map(quota).transpose()?,
        members: request.slaves.as_deref().map(slaves),
        append: request.append_slaves,
        description: request.description.map(Into::into),
        // A missing field keeps the owner, and null removes it.
        owner: request.owner.map(|owner| owner.map(Name::from)),
        policy: gate::change(request.near_at, request.close_at, request.warn_only),
    };
    let reply = call.submit(Command::EditPool(edit), &body).await?;
    one(&reply.view.state, &name, None, StatusCode::OK)
}

pub(in crate::native) async fn move_slaves(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::MovedSlaves>().await?;
    let slaves = request.slaves.iter().map(|slave| slave.trim().into()).collect();
    let reply = call.submit(Command::MoveSlaves(MoveSlaves { pool: call.path_param(0).into(), slaves }), &body).await?;
    one(&reply.view.state, call.path_param(0), None, StatusCode::OK)
}

/// Responds with one pool, including a page of its slaves' usage that starts after the slave `after`.
pub(super) fn one(state: &State, name: &str, after: Option<&str>, status: StatusCode) -> Result {
    let view = pool::pool(state, name).ok_or_else(|| missing("pool", name))?;
    let mut converted = to_schema(state, &view);

    let (used, next) = slaves_used(state, view.pool, after);
    converted.slaves_used_bytes = Some(used);
    // The outer `Some` includes the field in the JSON. Its value is null on the last page.
    converted.slaves_next = Some(next.as_deref().map(list::cursor));

    let named = view.pool.members.named.iter();
    converted.slave_labels = named.filter_map(|id| Some((id.to_string(), own_label(state, id)?))).collect();
    Ok(Response::json(status, &converted).with_etag(converted.etag.as_ref()))
}

/// Returns one page of the bytes that each slave used of a pool today, and the last slave if more pages follow.
fn slaves_used(state: &State, pool: &Pool, after: Option<&str>) -> (BTreeMap<String, u64>, Option<String>) {
    let mut used = BTreeMap::new();
    let mut last = None;
    for (slave, bytes) in pool::slaves_used(state, pool, after).filter(|(_, bytes)| *bytes > 0) {
        if used.len() == MAX_SLAVES {
            return (used, last);
        }
        used.insert(slave.to_string(), bytes);
        last = Some(slave.to_string());
    }
    (used, None)
}

/// Converts a pool to its API form, without the usage and labels of its slaves, which only `one` adds.
fn to_schema(state: &State, view: &PoolView<'_>) -> schema::Pool {
    let pool = view.pool;
    let billed = figure::billed_to_pool(state, state.calendar.today, Some(pool.uid), view.used_bytes);
    let reported = DayUse { used_bytes: view.used_bytes, quota_bytes: view.effective_quota_bytes };
    let counted = figure::counted(state, state.calendar.today, &Meter::Pool(pool.uid), reported).used_bytes;
    schema::Pool {
        name: pool.name.to_string(),
        stack: pool.stack.to_string(),
        active: view.is_active,
        quota_bytes: view.quota_bytes,
        effective_quota_bytes: view.effective_quota_bytes,
        used_bytes: view.used_bytes,
        adjusted_bytes: (billed != view.used_bytes).then_some(billed),
        counted_bytes: (counted != view.used_bytes).then_some(counted),
        state: Some(QuotaState::of(view.used_bytes, view.effective_quota_bytes)),
        gate: state.rules.has_gates().then(|| gate::view(state, pool)),
        slaves: pool.members.written(),
        // These ids end in `*`, but are not patterns, because they were entered before the cluster supported patterns.
        literal_slaves: pool.members.named.iter().filter(|id| pattern::is_literal(id)).map(Name::to_string).collect(),
        owner: state.pools.owners.get(&pool.name).map(Name::to_string),
        slaves_used_bytes: None,
        slaves_next: None,
        description: pool.description.to_string(),
        fixed: pool.fixed,
        warning_count: view.days_over.len() as u64,
        warning_days: view.days_over.iter().map(|&day| day.into()).collect(),
        in_violation: view.in_violation,
        slave_count: view.warnings.slaves,
        violating_slaves: view.warnings.violating,
        created: pool.created.into(),
        slave_labels: BTreeMap::new(),
        etag: etag(state, VersionedObject::Pool(&pool.name)),
    }
}
