//! How a cluster moves from older rules to newer ones.
//!
//! Newer rules may rely on data that the older ones did not keep, so this module creates it at the moment of the
//! upgrade. Each predicate, such as `covers_last_day`, is true from a certain version on, and is explained in
//! `domain::rules`.

use super::ADMIN_ROLE;
use crate::domain::account::user::Right;
use crate::domain::accounting::seats::Unit;
use crate::domain::event::Event;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::seat::{cover, history};
use crate::domain::state::{FIRST_RULES, State};
use crate::domain::{accounting, license, seat, usage};

/// Decides `AdoptRules` as the first release does: only the rules that it already has are accepted.
pub(in crate::domain) fn adopt(state: &State, rules: Rules) -> Result<Vec<Event>, Refusal> {
    if rules == state.rules && rules == FIRST_RULES {
        return Ok(vec![]);
    }
    Err(Refusal::RulesUnknown { asked: rules.number(), current: state.rules.number(), newest: FIRST_RULES.number() })
}

/// Returns the events that `rules` would have recorded by now, but the rules in force have not.
pub(super) fn backfill(state: &State, rules: Rules) -> Vec<Event> {
    if rules.backfills_final_totals() && !state.rules.backfills_final_totals() {
        return usage::legacy::backfill_final_totals(state).collect();
    }
    Vec::new()
}

/// Adapts a state that was built under the rules `before` to the rules that it has just adopted. An upgrade can skip
/// versions, so several steps may apply.
pub(super) fn migrate(state: &mut State, before: Rules) {
    let rules = state.rules;
    if rules.covers_last_day() && !before.covers_last_day() {
        license::legacy::cover_last_days(state);
    }
    if rules.has_exact_seat_history() && !before.has_exact_seat_history() {
        history::carry_over(state);
    }
    if rules.keeps_accounting() && !before.keeps_accounting() {
        accounting::legacy::start_measuring_time(state, Unit::Seats);
    }
    if rules.records_demand() && !before.records_demand() {
        accounting::legacy::start_measuring_time(state, Unit::Workers);
        accounting::legacy::start_measuring_demand(state);
    }
    if rules.has_covers() && !before.has_covers() {
        cover::legacy::cover_existing(state);
    }
    if rules.needs_seat_evidence() && !before.needs_seat_evidence() {
        seat::legacy::start_collecting_evidence(state);
    }
    if (rules.gives_workers_to_waiting_clients() && !before.gives_workers_to_waiting_clients())
        || (rules.has_shared_queues() && !before.has_shared_queues())
    {
        seat::adopt_rules(state);
    }
    if rules.has_late_usage() && !before.has_late_usage() {
        accounting::forgotten::start(state);
    }
    if rules.has_backup_right()
        && !before.has_backup_right()
        && let Some(admin) = state.accounts.roles.get_mut(ADMIN_ROLE)
    {
        admin.rights.insert(Right::SaveBackups);
    }
}
