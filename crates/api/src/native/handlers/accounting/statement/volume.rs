//! The part of a statement that says how many bytes each pool or index used, and splits a cost accordingly.
//!
//! It also lists what qualifies those figures: adjustments, late usage and overlaps. An owner sees only their own
//! pools. An *open* entry of any pool keeps the statement from being final, because each share depends on all of them.

use std::collections::BTreeSet;

use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::accounting::{adjustment, late_usage};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::entries;
use quartermaster_core::projection::accounting::remedies::Remedies;
use quartermaster_core::projection::accounting::statement::{self, PoolSum};
use quartermaster_core::projection::usage::Dimension;
use quartermaster_core::projection::usage::breakdown::{Breakdown, By};

use super::super::period::{bad, provisional_note};
use super::{Call, CoverageNotes, Query, Result, finality, lists, shares, tasks};
use crate::native::handlers::missing;
use crate::native::handlers::pool::owned;
use crate::native::schema::{Statement, StatementIndex, StatementPool};
use crate::native::views::accounting::{self as views, counted_usage, refused_usage, usage_adjustment};

/// Selects the pools whose details a statement lists.
struct PoolFilter<'a> {
    state: &'a State,
    stack: Option<&'a str>,
    /// The only pools that the caller may see.
    owned: Option<&'a BTreeSet<Name>>,
}

impl PoolFilter<'_> {
    fn is_in_stack(&self, pool: Option<PoolUid>) -> bool {
        let history = pool.and_then(|pool| self.state.pools.histories.get(&pool));
        self.stack.is_none_or(|stack| history.is_some_and(|pool| pool.stack.eq_ignore_ascii_case(stack)))
    }

    fn may_see(&self, pool: Option<PoolUid>) -> bool {
        let current = pool.and_then(|pool| self.state.pools.names.get(&pool));
        self.owned.is_none_or(|owned| current.is_some_and(|name| owned.contains(name)))
    }

    fn includes(&self, pool: Option<PoolUid>) -> bool {
        self.is_in_stack(pool) && self.may_see(pool)
    }
}

/// Adds the rows of the pools or indexes, and everything that qualifies their figures. `statement.seat_types` must
/// already be filled, because the notes and the coverage depend on it.
pub(super) fn add(
    statement: &mut Statement,
    call: &Call,
    query: &Query<'_>,
    gaps: &mut CoverageNotes<'_>,
) -> Result<()> {
    let state = &*call.view().state;
    let owned = owned::pools(call);
    let by = if query.by == Some("index") { By::Dimension(Dimension::Index) } else { By::Pool };
    let breakdown = Breakdown { state, usage: &call.view().usage, by, pools: None };
    let period = Days { from: query.period.from.max(breakdown.kept_from()), ..query.period };

    let filter = PoolFilter { state, stack: query.stack, owned: owned.as_ref() };
    list_adjustments(statement, period, &filter);
    let entries: Vec<_> = entries::in_period(state, period).filter(|entry| filter.is_in_stack(entry.pool)).collect();
    let (own, others): (Vec<_>, Vec<_>) = entries.iter().partition(|entry| filter.may_see(entry.pool));
    lists::add_entries(statement, state, &own);
    let mut remedies = Remedies::new(state, &call.view().usage);
    statement.entries = lists::with_remedies(state, &own, &mut remedies);
    statement.accepted_losses = lists::accepted(state, period, |pool| filter.includes(pool));

    if by == By::Pool {
        statement.pools = pools(state, query, owned.as_ref())?;
    } else {
        statement.indexes = indexes(breakdown, period, query.cost);
        statement.adjustments.retain(|one| !one.moved && one.bytes != 0);
        if statement.adjustments.iter().any(|one| one.index.is_none()) {
            statement.excluded_adjustments.extend(statement.adjustments.extract_if(.., |one| one.index.is_none()));
            statement.excluded_adjustments.sort_by_key(|one| one.day);
            statement.notes.push("This period has adjustments that name no index. They are not included.".to_owned());
        }
    }

    let pools = statement.pools.iter().map(|pool| (pool.used_bytes, pool.cost_cents));
    let rows: Vec<_> =
        pools.chain(statement.indexes.iter().map(|index| (index.used_bytes, index.cost_cents))).collect();
    statement.used_bytes = rows.iter().map(|(bytes, _)| *bytes).fold(0, u64::saturating_add);
    // Say which days have volume data, unless the statement has only seats.
    if !rows.is_empty() || statement.seat_types.is_empty() {
        let mut coverage = gaps.of_volume(period.from, &entries, |pool| filter.may_see(pool));
        coverage.is_final &= statement.excluded_adjustments.is_empty();
        statement.volume_coverage = Some(coverage);
        statement.not_final_because = finality::of_entries(statement, state, &own, &others);
        statement.tasks = tasks::list(call, &own, &mut remedies);
    }

    let notes = &mut statement.notes;
    if own.iter().any(|entry| entry.holds_final) {
        notes.push("This statement is not final until its open entries are settled.".to_owned());
    } else if others.iter().any(|entry| entry.holds_final) {
        notes.push("This statement is not final, because another pool has an open entry.".to_owned());
    }
    if !rows.is_empty() {
        notes.extend(provisional_note(state, query.period));
    }
    let for_seats = "To split it by seat time, choose a seat type.";
    if query.cost.is_some() && rows.iter().all(|(_, cost)| cost.is_none()) {
        notes.push(format!("The cost was not split, because there is no volume. {for_seats}"));
    } else if query.cost.is_some() && !statement.seat_types.is_empty() {
        notes.push(format!("The cost was split among the pools only. {for_seats}"));
    }
    Ok(())
}

/// Returns the rows of the pools. `owned` is set if the caller is an owner.
fn pools(state: &State, query: &Query<'_>, owned: Option<&BTreeSet<Name>>) -> Result<Vec<StatementPool>> {
    let mut sums = statement::pools(state, query.period);
    if let Some(stack) = query.stack {
        let id = stack.to_ascii_lowercase();
        sums.retain(|sum| !id.is_empty() && *sum.stack == *id);
        if sums.is_empty() && !state.licensing.stacks.contains_key(id.as_str()) {
            return Err(missing("stack", stack));
        }
    }

    // Shares are computed over all pools, including those that the caller may not see.
    let is_shared = |sum: &PoolSum| sum.name.as_ref().is_some_and(|name| query.shared_pools.contains(name));
    let volumes: Vec<u64> = sums.iter().map(|sum| sum.bytes).collect();
    let paying: Vec<u64> = sums.iter().map(|sum| if is_shared(sum) { 0 } else { sum.bytes }).collect();
    check_shared(state, query, &paying)?;
    let shares = shares(&volumes, None).zip(shares(&paying, query.cost));

    let mut rows = Vec::new();
    for (sum, ((share_ppm, _), (_, cost_cents))) in sums.into_iter().zip(shares) {
        let current = if sum.exists { sum.name.as_ref() } else { None };
        let is_visible = owned.is_none_or(|owned| current.is_some_and(|name| owned.contains(name)));
        if !is_visible {
            continue;
        }

        rows.push(StatementPool {
            owner: current.and_then(|name| state.pools.owners.get(name)).map(Name::to_string),
            shared: is_shared(&sum),
            deleted: sum.name.is_some() && !sum.exists,
            name: sum.name.map(Into::into),
            stack: sum.stack.into(),
            ids: sum.uids,
            used_bytes: sum.bytes,
            reported_bytes: (sum.reported_bytes != sum.bytes).then_some(sum.reported_bytes),
            share_ppm,
            cost_cents,
            peak_day: sum.peak_day.map(Into::into),
            peak_bytes: sum.peak_bytes,
            days_over: sum.days_over,
        });
    }
    Ok(rows)
}

/// Rejects a misspelled pool, which would otherwise pay its own part, and a cost that no pool is left to pay.
fn check_shared(state: &State, query: &Query<'_>, paying: &[u64]) -> Result<()> {
    if query.shared_pools.is_empty() {
        return Ok(());
    }

    let known: BTreeSet<&Name> = state.pools.histories.values().map(|pool| &pool.name).collect();
    if let Some(name) = query.shared_pools.iter().find(|name| !known.contains(name)) {
        return Err(missing("pool", name));
    }
    if paying.iter().all(|bytes| *bytes == 0) {
        return Err(bad("shared", "no other pool has volume in this period, so none could pay"));
    }
    Ok(())
}

fn indexes(breakdown: Breakdown<'_>, period: Days, cost: Option<u64>) -> Vec<StatementIndex> {
    let sums = statement::indexes(breakdown.state, breakdown.usage, period);
    let shares = shares(&sums.iter().map(|(_, bytes, _)| *bytes).collect::<Vec<_>>(), cost);
    let rows = sums.into_iter().zip(shares).map(|((name, used_bytes, reported), (share_ppm, cost_cents))| {
        let reported_bytes = (reported != used_bytes).then_some(reported);
        StatementIndex { name: name.into(), used_bytes, share_ppm, cost_cents, reported_bytes }
    });
    rows.collect()
}

fn list_adjustments(statement: &mut Statement, period: Days, filter: &PoolFilter<'_>) {
    let state = filter.state;
    for day in period.recent_days(state) {
        let late = late_usage::counted(state, day, day).filter(|one| filter.includes(one.target.pool));
        statement.adjustments.extend(late.map(|one| counted_usage(state, one)));

        let manual = adjustment::between(state, day, day).filter(|one| filter.includes(one.target.pool));
        statement.adjustments.extend(manual.map(usage_adjustment));

        let of_slaves = views::listed_corrections(state, day, day).filter(|one| filter.includes(one.target.pool));
        statement.adjustments.extend(of_slaves.map(|effect| views::correction(state, &effect)));

        let refused = late_usage::refused(state, day, day).filter(|one| filter.includes(one.pool));
        statement.excluded_adjustments.extend(refused_usage(state, refused));
    }
}
