//! Builds the tables of an explanation: the rows of a historical state that concern a record's subjects.
//!
//! Each table filters a collection of the state by those subjects. Empty tables are dropped, so most are added
//! unconditionally.

use std::sync::Arc;

use quartermaster_core::domain::account::license::takes_seat;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::in_force::feature_of;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::{Session, queue};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::level;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::pool;
use quartermaster_types::quantity::of_accounts;
use serde_json::{Value, json};

use super::{Explanation, ExplanationExt as _, HolderFilter, Subject};
use crate::native::views::license::standing;
use crate::native::views::pool::pool_name;
use crate::native::views::seat::{shown_order, shown_reason};

/// Maximum number of names in one cell.
const MAX_NAMES: usize = 20;

/// Adds the type of each seat and the stack of each pool. Both states are searched, since the record may have freed the
/// seat or deleted the pool.
pub(super) fn resolve(mut subjects: Vec<Subject>, before: &State, after: &State) -> Vec<Subject> {
    for subject in subjects.clone() {
        let container = match container_of(&subject, after).or_else(|| container_of(&subject, before)) {
            Some(container) => container,
            // The pool does not exist, so all stacks and their pools are shown instead.
            None if matches!(subject, Subject::Pool(_)) => Subject::Stacks,
            None => continue,
        };
        if !subjects.contains(&container) {
            subjects.push(container);
        }
    }
    subjects
}

/// Returns the type of a seat, or the stack of a pool.
fn container_of(subject: &Subject, state: &State) -> Option<Subject> {
    match subject {
        Subject::Seat(id) => {
            let held = state.seats.sessions.get(id).map(|session| &session.seat_type);
            let seat_type = held.or_else(|| state.seats.queue_entries.get(id).map(|entry| &entry.seat_type))?;
            Some(Subject::Seats(seat_type.clone(), HolderFilter::All))
        }
        Subject::Pool(name) => state.pools.by_name.get(name).map(|pool| Subject::Stack(pool.stack.clone())),
        _other => None,
    }
}

/// Adds all tables that have rows about the subjects.
pub(super) fn add(explanation: &mut Explanation, subjects: &[Subject], state: &State) {
    let relevant = SubjectFilter(subjects);
    seats(explanation, relevant, state);
    volumes(explanation, relevant, state);
    accounts(explanation, relevant, state);

    let licenses = state.licensing.licenses.values().filter(|license| relevant.license(license));
    explanation.table("licenses", licenses, |one| license(one, state));

    if relevant.has(&Subject::Keys) {
        explanation.table("keys", state.licensing.keys.values(), |key| {
            let distrusted = key.distrusted.map(|at| at.to_string());
            json!({"key": key.id, "label": key.label, "distrusted": distrusted})
        });
    }
    if relevant.has(&Subject::Nodes) {
        explanation.table("nodes", state.nodes.by_id.iter(), |(id, node)| {
            let removed = node.removed.map(|at| at.to_string());
            json!({"node": id, "name": node.address.name, "removed": removed})
        });
    }
}

/// Tests whether an object concerns one of the subjects.
#[derive(Clone, Copy)]
pub(super) struct SubjectFilter<'a>(pub &'a [Subject]);

impl SubjectFilter<'_> {
    pub(super) fn has(self, subject: &Subject) -> bool {
        self.0.contains(subject)
    }

    pub(super) fn stack(self, stack: &Name) -> bool {
        self.has(&Subject::Stacks) || self.has(&Subject::Stack(stack.clone()))
    }

    pub(super) fn seat_type(self, seat_type: &Name) -> bool {
        self.0.iter().any(|subject| match subject {
            Subject::Seats(name, _) | Subject::Jobs(name) => name == seat_type,
            other => *other == Subject::SeatTypes,
        })
    }

    pub(super) fn license(self, license: &License) -> bool {
        self.has(&Subject::Licenses)
            || license.meters().any(|meter| self.stack(&meter.stack))
            || license.seat_grants().any(|grant| self.seat_type(&grant.seat_type))
            || (license.account_grant().is_some() && self.has(&Subject::Accounts))
    }

    /// Returns a predicate on the type, user, address and borrowed flag of a seat or queue entry.
    fn seat_filter(self) -> impl Fn(&Name, &Name, &Name, bool) -> bool {
        let types: Vec<_> = self
            .0
            .iter()
            .filter_map(|one| if let Subject::Seats(name, selection) = one { Some((name, selection)) } else { None })
            .collect();
        move |seat_type, user, address, borrowed| {
            types.iter().filter(|(name, _)| *name == seat_type).any(|(_, selection)| match selection {
                HolderFilter::All => true,
                HolderFilter::User(name) => name == user,
                HolderFilter::Address(name) => name == address || address.strip_prefix("::ffff:") == Some(name),
                HolderFilter::Borrowers => borrowed,
            })
        }
    }

    /// Returns the relevant sessions, oldest first.
    pub(super) fn holders(self, state: &State) -> impl Iterator<Item = &Arc<Session>> {
        let matches = self.seat_filter();
        state.seats.sessions.values().filter(move |one| matches(&one.seat_type, &one.user, &one.address, one.borrowed))
    }
}

pub(super) fn holder(session: &Arc<Session>) -> Value {
    json!({
        "seat": session.id, "type": session.seat_type, "user": session.user, "address": session.address,
        "client": session.client, "workers": session.workers, "since": session.since.to_string(),
        "until": session.ends.unless_never(), "borrowed": session.borrowed,
    })
}

pub(super) fn license(license: &License, state: &State) -> Value {
    let volumes =
        license.meters().map(|meter| format!("{} a day for {}", super::volume(meter.quota_bytes), meter.stack));
    let seats = license.seat_grants().map(|grant| format!("{} of {}", grant.count, grant.seat_type));
    let accounts = license.account_grant().map(|grant| of_accounts(grant.seats + grant.soft_seats));
    let levels = license.levels().filter_map(|level| Some(format!("{} {}", level.limit?, level.level)));
    json!({
        "license": hex::encode(license.id), "label": license.label, "state": standing(license.status(state, state.now)),
        "gives": list(volumes.chain(seats).chain(accounts).chain(levels)), "expires": license.expires.unless_never(),
        "display_name": display_name(license),
    })
}

fn seats(explanation: &mut Explanation, relevant: SubjectFilter<'_>, state: &State) {
    let seats = &*state.seats;
    explanation.table("seat_types", seats.types.values().filter(|kind| relevant.seat_type(&kind.name)), |kind| {
        let tally = seats.tally(&kind.name);
        let rules = seats.rules_of(&kind.name);
        json!({
            "type": kind.name, "count": kind.count, "held": tally.held, "waiting": tally.waiting,
            "workers": kind.workers, "workers_held": tally.workers, "deny": list(&rules.deny),
            "allow": rules.allow.as_ref().map_or_else(|| "everybody".to_owned(), list),
            "order": shown_order(seats.sharing.order_of(&kind.name)),
        })
    });

    let bound = seats.bindings.types.iter().filter(|(seat_type, _)| relevant.seat_type(seat_type));
    explanation.table("bindings", bound, |(seat_type, bound)| {
        json!({
            "type": seat_type, "source": bound.binding.source, "feature": bound.binding.feature,
            "outside": bound.count.map(|count| count.outside), "spare": bound.binding.spare,
        })
    });

    // The record's own seat comes first, so that truncation cannot drop it.
    let own = if let Some(Subject::Seat(id)) = relevant.0.first() { seats.sessions.get(id) } else { None };
    let others = relevant.holders(state).filter(|other| own.is_none_or(|own| own.id != other.id));
    explanation.table("holders", own.into_iter().chain(others), holder);
    queues(explanation, relevant, state);

    let reservations = seats.reservations.iter().filter(|((seat_type, _), _)| relevant.seat_type(seat_type));
    explanation.table("reservations", reservations, |((seat_type, owner), reserved)| {
        json!({"type": seat_type, "for": owner.to_string(), "seats": reserved.seats, "used": reserved.used})
    });

    let jobs =
        state.jobs.jobs.values().filter(|job| job.is_open() && relevant.has(&Subject::Jobs(job.seat_type.clone())));
    explanation.table("jobs", jobs, |job| {
        let since = job.asked.to_string();
        json!({"seat": job.session, "user": job.user, "label": job.label, "read_bytes": job.bytes, "since": since})
    });
}

/// Adds the waiting jobs in order, and the limits on how many seats a user or group may hold.
fn queues(explanation: &mut Explanation, relevant: SubjectFilter<'_>, state: &State) {
    let seats = &*state.seats;
    let seat_types = || seats.types.keys().filter(|seat_type| relevant.seat_type(seat_type));

    let matches = relevant.seat_filter();
    let is_borrowed = false;
    let waiting = seat_types().flat_map(|seat_type| queue::in_order(seats, seat_type));
    explanation.table(
        "queue",
        waiting.filter(|one| matches(&one.seat_type, &one.user, &one.address, is_borrowed)),
        |entry| {
            let reason = shown_reason(state, &entry.seat_type, &queue::wait_reason(seats, entry, state.now));
            json!({
                "seat": entry.id, "type": entry.seat_type, "user": entry.user, "since": entry.since.to_string(),
                "reason": reason,
            })
        },
    );

    let limits = seat_types().flat_map(|name| seats.sharing.limits_of(name).map(move |limit| (name, limit)));
    explanation.table("limits", limits, |(seat_type, (owner, tokens))| {
        let used = queue::held_tokens(seats, seat_type, owner);
        json!({"type": seat_type, "for": owner.to_string(), "tokens": tokens, "used": used})
    });
}

fn volumes(explanation: &mut Explanation, relevant: SubjectFilter<'_>, state: &State) {
    if !relevant.0.iter().any(Subject::shows_usage) {
        return;
    }

    let today = state.calendar.today;
    explanation.table("stacks", state.licensing.stacks.values().filter(|stack| relevant.stack(&stack.id)), |stack| {
        let used = stack.used.on(today);
        json!({"stack": stack.id, "group": stack.group, "quota_bytes": stack.quota_bytes, "used_bytes": used})
    });

    // The record's own pool comes first, followed by the largest ones.
    let mut pools: Vec<_> = pool::pools(state).filter(|view| relevant.stack(&view.pool.stack)).collect();
    pools.sort_by_cached_key(|view| {
        std::cmp::Reverse((relevant.has(&Subject::Pool(view.pool.name.clone())), view.effective_quota_bytes))
    });
    explanation.table("pools", pools, |view| {
        json!({
            "pool": view.pool.name, "stack": view.pool.stack, "quota_bytes": view.effective_quota_bytes,
            "max": view.quota_bytes.is_none(), "used_bytes": view.used_bytes, "warnings": view.days_over.len(),
        })
    });

    let slaves =
        relevant.0.iter().filter_map(|one| if let Subject::Slave(id) = one { state.slaves.get(id) } else { None });
    explanation.table("slaves", slaves, |slave| {
        let pool = slave.pool.and_then(|pool| pool_name(state, pool));
        json!({"slave": slave.id, "label": slave.label, "pool": pool, "used_bytes": slave.used.on(today)})
    });

    if let Some(Subject::Gauge(gauge)) = relevant.0.first() {
        let slaves = state.usage.slaves_with_gauges.iter().filter_map(|id| state.slaves.get(id));
        let levels = slaves.flat_map(|slave| level::of_slave(state, slave).iter().map(move |level| (slave, level)));
        // A gauge, stored as a `level`, is a current value that a slave reports. One that reports the use of a feature
        // is shown only if that feature is the subject. All others, such as shard counts, are always shown, because a
        // limit may apply to their sum.
        let levels = levels.filter(|(_, level)| feature_of(&level.name).is_none_or(|feature| feature == &**gauge));
        explanation.table("gauges", levels, |(slave, level)| {
            let reported = slave.last_report.to_string();
            json!({"slave": slave.id, "gauge": level.name, "value": level.value, "last_report": reported})
        });
    }
}

fn accounts(explanation: &mut Explanation, relevant: SubjectFilter<'_>, state: &State) {
    let accounts = &state.accounts;
    let is_named = |role: &Name| relevant.has(&Subject::Role(role.clone()));
    let users = accounts.users.iter().filter(|(name, user)| {
        relevant.has(&Subject::User((*name).clone()))
            || user.roles.iter().any(is_named)
            || (relevant.has(&Subject::Accounts) && takes_seat(state, name, user))
    });
    explanation.table("users", users, |(name, user)| {
        json!({
            "user": name, "roles": list(&user.roles), "groups": list(accounts.user_groups.of_user(name)),
            "disabled": user.disabled, "created": user.created.to_string(),
        })
    });

    let roles = accounts.roles.iter().filter(|(name, role)| {
        relevant.has(&Subject::Roles)
            || is_named(name)
            || role.rights.iter().any(|one| relevant.has(&Subject::Right(*one)))
    });
    explanation.table(
        "roles",
        roles,
        |(name, role)| json!({"role": name, "rights": list(role.rights.iter().map(|right| right.name()))}),
    );

    let groups = accounts.user_groups.by_name().iter();
    let groups = groups.filter(|(_, group)| relevant.has(&Subject::UserGroups) || group.roles.iter().any(is_named));
    explanation.table(
        "user_groups",
        groups,
        |(name, group)| json!({"group": name, "roles": list(&group.roles), "members": group.members.len()}),
    );
}

/// Joins names for one cell.
fn list<T: ToString>(names: impl IntoIterator<Item = T>) -> String {
    let mut names = names.into_iter();
    let first = names.by_ref().take(MAX_NAMES).map(|name| name.to_string()).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
