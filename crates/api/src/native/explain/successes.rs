//! Explains successful records: their subjects, the numbers that they changed, and the warnings of a closed day.
//!
//! An explanation consists of named numbers, tables, and the conditions under which a refusal or a warning would have
//! been avoided (`would_pass_if`).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::{DayClosed, DayUse, Event, ReportCounted};
use quartermaster_core::domain::gate::GateEvent;
use quartermaster_core::domain::gate::policy::GatePolicy;
use quartermaster_core::domain::license::warning;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::objects::{Object, Relation};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::slave::ReportStatus;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::backlog::result_of;
use quartermaster_core::projection::pool;
use quartermaster_core::projection::slave;
use quartermaster_types::quantity::at_least;
use serde_json::json;

use super::{Explanation, ExplanationExt as _, HolderFilter, MAX_ROWS, Subject, rules, tables};
use crate::native::views::pool::{gate_settings, pool_name};
use crate::native::views::usage::report_status;

/// Returns the subjects of the record's events, and adds the numbers in those events to the explanation.
pub(super) fn subjects(explanation: &mut Explanation, record: &Record) -> Vec<Subject> {
    let mut subjects = Vec::new();
    for event in record.outcome.events().iter() {
        if let Some(report) = result_of(event) {
            count_report(explanation, report);
        }
        for subject in of_event(event) {
            if !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
    }
    subjects
}

/// Returns the subjects of an event.
pub(super) fn of_event(event: &Event) -> Vec<Subject> {
    let shown = event.objects().into_iter().filter(|(relation, _)| *relation != Relation::Mentioned);
    shown.flat_map(|(_, object)| of_object(object)).collect()
}

/// Returns the subjects whose tables show an object.
fn of_object(object: Object<'_>) -> Vec<Subject> {
    match object {
        Object::Node(_) | Object::AllNodes => vec![Subject::Nodes],
        Object::Key(_) => vec![Subject::Keys, Subject::Licenses],
        Object::License(_) => vec![Subject::Licenses],
        Object::LicenseGroup(_) | Object::AllStacks => vec![Subject::Stacks],
        Object::Stack(name) => vec![Subject::Stack(name.clone())],
        Object::Pool(name) => vec![Subject::Pool(name.clone())],
        Object::Slave(id) => vec![Subject::Slave(id.clone())],
        Object::User(name) => vec![Subject::User(name.clone())],
        Object::Users(names) => names.iter().cloned().map(Subject::User).collect(),
        Object::Role(name) => vec![Subject::Role(name.clone())],
        Object::UserGroup(_) => vec![Subject::UserGroups],
        Object::LicensedAccounts => vec![Subject::Accounts],
        Object::SeatType(name) => vec![Subject::Seats(name.clone(), HolderFilter::All)],
        Object::AllSeatTypes => vec![Subject::SeatTypes],
        Object::Seat(id) | Object::NewSeat(id, _) => vec![Subject::Seat(id)],
        Object::Jobs(seat_type) => vec![Subject::Jobs(seat_type.clone())],
        // `changes` adds these tables, because they need the state before the record.
        Object::Day(_) | Object::OverQuota(_) | Object::PoolMembers(_) => Vec::new(),
        // These have no table of their own.
        Object::Cluster(_)
        | Object::Policy(_)
        | Object::Label(_)
        | Object::PoolUid(_)
        | Object::Host(_)
        | Object::Source(_)
        | Object::Provider(_) => Vec::new(),
    }
}

fn count_report(explanation: &mut Explanation, report: &ReportCounted) {
    let (status, ..) = report_status(&report.status);
    *explanation.numbers.entry(format!("reports_{status}")).or_default() += 1;
    let counted = explanation.numbers.entry("counted_bytes".to_owned()).or_default();
    *counted = counted.saturating_add(report.bytes);
    if let ReportStatus::Refused(refusal) = &report.status {
        let condition = rules::of_report(refusal);
        if !explanation.would_pass_if.contains(&condition) {
            explanation.would_pass_if.push(condition);
        }
    }
}

/// Adds the details that need the state before the record, such as a pool's previous quota or the sessions that ended.
pub(super) fn changes(explanation: &mut Explanation, record: &Record, before: &State, after: &State) {
    let Outcome::Done(events) = &record.outcome else { return };
    warnings(explanation, record, before);

    for event in events {
        if let Event::PoolEdited { name, .. } | Event::PoolDeleted { name } = event {
            moved_slaves(explanation, name, before, after);
        }

        // The arms that match a length of 1 add numbers with fixed names, such as `quota_bytes`. In a record with
        // several events, these would overwrite each other.
        match (event, events.len()) {
            (Event::DayClosed(closed), _) => closed_day(explanation, closed, before, after),
            (Event::Seat(SeatEvent::Ended { ids, .. }), _) => {
                explanation.table("ended", ids.iter().filter_map(|id| before.seats.sessions.get(id)), tables::holder);
            }
            (Event::Seat(SeatEvent::Taken { session, .. }), 1) => {
                explanation.number("count", after.seats.types.get(&session.seat_type).map_or(0, |kind| kind.count));
                explanation.number("held", after.seats.tally(&session.seat_type).held);
                explanation.number("waited_ms", session.waited_ms);
            }
            (Event::PoolCreated { name, .. } | Event::PoolEdited { name, .. } | Event::PoolDeleted { name }, 1) => {
                for (number, state) in [("previous_quota_bytes", before), ("quota_bytes", after)] {
                    let quota = pool::pool(state, name).map(|pool| (number.to_owned(), pool.effective_quota_bytes));
                    explanation.numbers.extend(quota);
                }
            }
            (Event::Gate(event), _) => gate_changes(explanation, event, before),
            (Event::LicenseRemoved { license }, _) => {
                explanation
                    .table("removed", before.licensing.licenses.get(license), |one| tables::license(one, before));
            }
            (Event::LockedOut { .. }, _) => {
                explanation.number("lockout_failures", before.settings.lockout_failures.into());
                explanation.number("lockout_ms", before.settings.lockout_ms);
            }
            _other => {}
        }
    }
}

/// Adds the old and the new value of each changed setting of a pool's gate, which enforces its log budget.
fn gate_changes(explanation: &mut Explanation, event: &GateEvent, before: &State) {
    let GateEvent::Configured { pool, policy } = event else { return };
    let pairs = gate_settings(GatePolicy::of(before, pool)).into_iter().zip(gate_settings(*policy));
    let changed = pairs.filter(|(old, new)| old != new);
    explanation.table(
        "gate_changes",
        changed,
        |((field, from), (_, to))| json!({"pool": pool, "field": field, "from": from, "to": to}),
    );
}

/// Adds the slaves that were added to a pool or removed from it.
fn moved_slaves(explanation: &mut Explanation, pool: &Name, before: &State, after: &State) {
    let members_in = |state: &State| -> BTreeSet<String> {
        state.pools.by_name.get(pool).map_or_default(|pool| pool.members.written().into_iter().collect())
    };
    let old = members_in(before);
    let new = members_in(after);

    let row = |slave: &String| json!({"slave": slave, "label": slave::label(after, slave), "pool": pool});
    explanation.table("added_slaves", new.difference(&old), row);
    explanation.table("removed_slaves", old.difference(&new), row);
}

/// Returns the day that a record closes.
pub(super) fn day_of(record: &Record) -> Option<&DayClosed> {
    let Outcome::Done(events) = &record.outcome else { return None };
    events.iter().find_map(|event| if let Event::DayClosed(closed) = event { Some(&**closed) } else { None })
}

/// If the record closes a day, adds its totals and what would have avoided each warning. `state` is used only to look
/// up the names of pools.
pub(super) fn warnings(explanation: &mut Explanation, record: &Record, state: &State) {
    let Some(DayClosed { totals, .. }) = day_of(record) else { return };
    explanation.number("used_bytes", totals.bytes);
    explanation.number("unpooled_bytes", totals.unpooled_bytes);
    explanation.number("reports", totals.reports);
    explanation.number("pools_over", totals.pools.values().filter(|used| used.is_over()).count() as u64);
    explanation.number("stacks_over", totals.stacks.values().filter(|used| used.is_over()).count() as u64);

    let stacks = totals.stacks.iter().map(|(stack, used)| (format!("stack {stack}"), used));
    let pools = totals.pools.iter().map(|(uid, used)| (format!("pool {}", name_of(state, *uid)), used));
    for (meter, used) in stacks.chain(pools).filter(|(_, used)| used.is_over()).take(MAX_ROWS) {
        let excess = at_least(over_bytes(used));
        let total = at_least(used.used_bytes);
        explanation.would_pass_if.push(format!("if {meter} had used {excess} less, or if its quota had been {total}."));
    }
}

/// Adds the day's pools and stacks, the licenses behind them, and the slaves of those that exceeded their quota.
fn closed_day(explanation: &mut Explanation, closed: &DayClosed, before: &State, after: &State) {
    let totals = &closed.totals;
    let stack_of = |uid: &PoolUid| before.pools.histories.get(uid).map(|pool| &pool.stack);

    let mut pools: Vec<_> = totals.pools.iter().collect();
    pools.sort_by_key(|(_, used)| Reverse((over_bytes(used), used.used_bytes)));
    explanation.table("pools", pools, |(uid, used)| {
        json!({
            "pool": name_of(before, *uid), "stack": stack_of(uid), "used_bytes": used.used_bytes,
            "quota_bytes": used.quota_bytes, "over_bytes": over_bytes(used),
            "warnings": warning::pool_days(after, *uid).len(), "in_violation": after.pools.violating.contains_key(uid),
        })
    });

    explanation.table("stacks", &totals.stacks, |(name, used)| {
        let stack = before.licensing.stacks.get(name);
        json!({
            "stack": name, "used_bytes": used.used_bytes, "quota_bytes": used.quota_bytes,
            "over_bytes": over_bytes(used), "max_violations": stack.map(|stack| stack.max_violations),
            "window_days": stack.map(|stack| stack.window_days),
        })
    });

    let licenses = before.licensing.licenses.values();
    let licenses = licenses.filter(|license| license.meters().any(|meter| totals.stacks.contains_key(&meter.stack)));
    explanation.table("licenses", licenses, |license| tables::license(license, before));

    let is_pool_or_stack_over = |uid: &PoolUid| {
        let stack = stack_of(uid).and_then(|stack| totals.stacks.get(stack));
        totals.pools.get(uid).into_iter().chain(stack).any(|used| used.is_over())
    };
    let mut slaves = Vec::new();
    for slave in before.slaves.values().filter(|slave| slave.used.day == closed.day) {
        for (pool, bytes) in &slave.by_pool {
            if let Some(pool) = pool.filter(is_pool_or_stack_over) {
                slaves.push((slave, pool, *bytes));
            }
        }
    }
    slaves.sort_by_key(|(.., bytes)| Reverse(*bytes));
    explanation.table("slaves", slaves, |(slave, pool, bytes)| {
        json!({"slave": slave.id, "label": slave.label, "pool": name_of(before, pool), "used_bytes": bytes})
    });
}

const fn over_bytes(used: &DayUse) -> u64 {
    used.used_bytes.saturating_sub(used.quota_bytes)
}

fn name_of(state: &State, pool: PoolUid) -> String {
    pool_name(state, pool).map_or_else(|| format!("#{pool}"), ToString::to_string)
}
