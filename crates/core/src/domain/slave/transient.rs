//! Transient slaves (since rules version 9). For example, an agent that measures several teams on one host reports each
//! team's usage as a transient slave of its own.
//!
//! A slave declares itself transient with a prefix in the name of its epoch. That needs no new field in usage reports,
//! which older nodes would reject, and only an account that may report for the slave can do it.
//!
//! Transient slaves are removed after a week without a report. An index by expiry would have to be updated by every
//! usage report, so a *sweep* examines the next few slaves in the order of their ids instead. The first sweep is made
//! after a day closes, and others follow until they reach the last slave. Before rules version 12, each check-in of an
//! agent makes one sweep.

use std::ops::Bound;

use super::Slave;
use crate::domain::accounting::silence::PoolDays;
use crate::domain::gate::agent::silent_hosts;
use crate::domain::name::SlaveId;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// The prefix of an epoch's name that marks its slave as transient.
pub const EPOCH_PREFIX: &str = "qm-transient:";
/// How long an idle transient slave is kept. Removing it discards the sequence numbers that detect duplicates. By
/// then, its days no longer accept ordinary reports, and `usage/backlog.rs` has its own check for older ones.
const KEPT_MS: u64 = 7 * 86_400_000;
/// How long a pool whose slaves have stopped causes a warning.
pub const DEAD_POOL_MS: u64 = 35 * 86_400_000;
/// Maximum number of slaves that one sweep examines.
const MAX_SWEPT: usize = 500;

/// Returns true if a slave is transient.
#[must_use]
pub fn is_transient(state: &State, slave: &Slave) -> bool {
    state.rules.has_transient_slaves() && slave.epochs.last().is_some_and(|epoch| epoch.name.starts_with(EPOCH_PREFIX))
}

/// Returns true if a slave is transient and has not reported lately, so that it needs nobody's attention.
#[must_use]
pub fn is_idle(state: &State, id: &str) -> bool {
    let is_quiet = |slave: &Slave| slave.last_report.plus_ms(state.settings.silent_after_ms) < state.now;
    state.slaves.get(id).is_some_and(|slave| is_quiet(slave) && is_transient(state, slave))
}

/// Returns the host in the id of a team's slave, `TEAM@HOST`.
#[must_use]
pub fn host_of(id: &str) -> Option<&str> {
    id.split_once('@').map(|(_, host)| host)
}

/// Examines the slaves that follow `after`. Returns those that have expired by `at`, and the value of `after` for the
/// next sweep.
pub(in crate::domain) fn sweep(state: &State, after: &str, at: Moment) -> (Vec<SlaveId>, SlaveId) {
    let slaves: Vec<_> = state.slaves.range(Bound::Excluded(after), Bound::Unbounded).take(MAX_SWEPT).collect();
    // At the end of the table, the empty id makes the next sweep start from the beginning.
    let next = slaves.get(MAX_SWEPT - 1).map_or_default(|last| last.id.clone());

    let is_expired = |slave: &Slave| slave.last_report.plus_ms(KEPT_MS) < at && is_transient(state, slave);
    let mut days = PoolDays::new(state);
    let expired =
        slaves.into_iter().filter(|slave| is_expired(slave) && !is_last_of_dead_pool(state, &mut days, slave, at));
    let mut expired: Vec<SlaveId> = expired.map(|slave| slave.id.clone()).collect();

    // The teams of a silent agent are not known to be idle, and their statements must be able to name them.
    if state.rules.sweeps_slaves_daily() && expired.iter().any(|id| host_of(id).is_some()) {
        let silent = silent_hosts(state);
        expired.retain(|id| host_of(id).is_none_or(|host| !silent.contains_key(host)));
    }
    (expired, next)
}

/// Returns true for a slave from the last day of a pool that was used daily until then. The warning about that pool rests on
/// such slaves, so that forgetting them ends it.
fn is_last_of_dead_pool(state: &State, days: &mut PoolDays<'_>, slave: &Slave, at: Moment) -> bool {
    let is_recent = state.rules.keeps_slaves_of_dead_pools() && at <= slave.last_report.plus_ms(DEAD_POOL_MS);
    let Some(pool) = slave.pool.filter(|_| is_recent) else { return false };

    let mut later = state.calendar.estimated_day_of(slave.last_report).0 + 1..=state.calendar.today.0;
    later.all(|day| days.bytes(pool, Day(day)) == 0) && days.was_steady(pool, slave.last_report)
}

pub(in crate::domain) fn expired(state: &mut State, slaves: &[SlaveId]) {
    for slave in slaves {
        // The slave may be missing in `Ledger::replay_without_usage`, which skips the reports that create slaves.
        if state.slaves.contains_key(slave) {
            super::forgotten(state, slave);
        }
    }
}
