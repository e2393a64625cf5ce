//! Finds usage that exceeds a license limit other than the daily quota.
//!
//! The cluster cannot prevent such usage. Sessions and accounts are kept when licenses shrink. Slaves only report
//! afterwards which sourcetypes (kinds of data) they have processed, and what their *levels* are. A level is a current
//! count, such as a number of shards. [`Allowance`] describes each limit.

use std::collections::BTreeSet;

use super::allowance::Allowance;
use crate::domain::account::license as accounts;
use crate::domain::job::limits::audited;
use crate::domain::license::in_force::feature_of;
use crate::domain::license::{License, LicenseStatus, Term};
use crate::domain::state::State;
use crate::domain::usage::{self, shards};

/// Maximum number of features that are listed, because slaves choose their names.
const MAX_FEATURES: usize = 100;

/// A limit that is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Excess<'a> {
    pub allowance: Allowance<'a>,
    /// The amount in use.
    pub used: u64,
    /// The licensed amount.
    pub limit: u64,
}

/// Returns the excess if `used` is above the limit. A limit of `None` is never exceeded.
fn excess(allowance: Allowance<'_>, used: u64, limit: Option<u64>) -> Option<Excess<'_>> {
    limit.filter(|limit| used > *limit).map(|limit| Excess { allowance, used, limit })
}

/// Returns all limits that are exceeded. Visits slaves only if a license limits their levels or sourcetypes.
pub fn exceeded(state: &State) -> impl Iterator<Item = Excess<'_>> {
    let accounts =
        excess(Allowance::Accounts, state.accounts.seats_taken, accounts::seats(state).map(|seats| seats.hard));
    exceeded_levels(state)
        .into_iter()
        .chain(exceeded_seat_limits(state))
        .chain(accounts)
        .chain(disallowed_volume(state))
}

/// Returns the levels that are above their limit, and the features that are used without a license.
fn exceeded_levels(state: &State) -> Vec<Excess<'_>> {
    let all = state.licensing.licenses.values().map(AsRef::as_ref);
    let valid: Vec<&License> =
        all.filter(|license: &&License| license.status(state, state.now) == LicenseStatus::Valid).collect();

    // Summing the levels visits every slave, so it is skipped if no license limits them.
    let terms = || valid.iter().flat_map(|license| &license.terms);
    let lists_features = terms().any(|term| matches!(term, Term::Features(_)));
    if !lists_features && !terms().any(|term| matches!(term, Term::Level(_))) {
        return Vec::new();
    }

    let used = usage::levels(state);
    let levels = valid.iter().flat_map(|license| license.levels()).filter_map(|term| {
        // Slaves may report RAM and flash shards instead of a total, in which case `shards` adds them up.
        let used = if term.level == "shards" { shards(&used) } else { *used.get(&*term.level)? };
        excess(Allowance::Level(&term.level), used, term.limit)
    });

    // Slaves report the use of a feature as a level too. A feature that no license lists has a limit of 0.
    let stack_features = valid.iter().flat_map(|license| license.meters()).flat_map(|meter| &meter.features);
    let licensed: BTreeSet<_> =
        valid.iter().flat_map(|license| license.features()).chain(stack_features).map(|name| name.as_str()).collect();
    let features = used.iter().filter_map(|(level, used)| {
        let feature = feature_of(level).filter(|feature| lists_features && !licensed.contains(feature))?;
        excess(Allowance::Feature(feature), *used, Some(0))
    });
    levels.chain(features.take(MAX_FEATURES)).collect()
}

fn exceeded_seat_limits(state: &State) -> impl Iterator<Item = Excess<'_>> {
    // Types whose seats come from another license server have no licenses here, and so no limits.
    let own = state.seats.types.iter().filter(|(name, _)| !state.seats.bindings.is_external(name));
    let types = own.flat_map(|(name, seat_type)| {
        let tally = state.seats.tally(name);
        let users = state.seats.user_counts.get(name).copied().unwrap_or(0);
        let holds = state.jobs.holds.get(name).copied().unwrap_or(0);

        let limits = state.jobs.limits.get(name);
        // Workers (parallel tasks) are only limited if clients choose how many to take. Otherwise every seat gets an
        // equal share of at least one, which may rightly add up to more than the licensed number.
        let worker_limit = seat_type.can_choose_workers.then_some(seat_type.workers);
        let has_threshold = seat_type.audited && seat_type.audit_threshold_bytes > 0;
        let threshold = has_threshold.then_some(seat_type.audit_threshold_bytes);

        [
            excess(Allowance::Seats(name), tally.held, Some(seat_type.count)),
            excess(Allowance::Workers(name), tally.workers, worker_limit),
            excess(Allowance::Users(name), users, limits.and_then(|limits| limits.users)),
            excess(Allowance::Holds(name), holds, limits.and_then(|limits| limits.holds)),
            excess(Allowance::Audited(name), audited(state, name), threshold),
        ]
    });
    types.flatten()
}

/// Returns today's volume of sourcetypes that their stack does not allow, if there is any.
fn disallowed_volume(state: &State) -> Option<Excess<'_>> {
    let today = state.calendar.today;
    let is_restricted =
        state.licensing.stacks.values().any(|stack| stack.sourcetypes.is_some() && stack.used.on(today) > 0);
    if !is_restricted {
        return None;
    }

    let bytes = state.slaves.values().map(|slave| slave.disallowed.on(today)).fold(0, u64::saturating_add);
    excess(Allowance::OtherSourcetypes, bytes, Some(0))
}
