//! The lists of a statement's open entries, and of those that were accepted.

use std::collections::BTreeSet;

use quartermaster_core::domain::accounting::acceptance::{self, Cause, Loss};
use quartermaster_core::domain::accounting::late_usage;
use quartermaster_core::domain::accounting::notice::{self, NoticeKind};
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::entries::{Entry, EntryKind};
use quartermaster_core::projection::accounting::missing_data::{Shortfall, slaves_text};
use quartermaster_core::projection::accounting::remedies::Remedies;
use quartermaster_presentation::health::option;
use quartermaster_types::quantity::human;

use super::super::missing_data;
use crate::native::schema::{
    AcceptedLoss, LossKind, MissingReason, OpenEntry, OpenEstimate, PossibleOverlap, Statement,
};
use crate::native::views::accounting::{adjust_command, name_of, own_label, settle_command};

/// Lists the missing data, the overlaps and the open estimates.
pub(super) fn add_entries(statement: &mut Statement, state: &State, entries: &[Entry<'_>]) {
    let mut shortfalls = Vec::new();
    for &Entry { slave, pool, days, kind, .. } in entries {
        match kind {
            EntryKind::Missing(shortfall) => shortfalls.push(shortfall),
            EntryKind::Overlap { bytes } => statement.possible_overlaps.push(PossibleOverlap {
                slave: slave.to_owned(),
                pool: name_of(state, pool),
                day: days.from.into(),
                bytes,
                settle_with: Some(settle_command(slave, days)),
                label: own_label(state, slave),
            }),
            EntryKind::Estimate { bytes } => statement.open_estimates.push(OpenEstimate {
                slave: slave.to_owned(),
                label: own_label(state, slave),
                pool: name_of(state, pool),
                from: days.from.into(),
                to: days.to.into(),
                bytes,
                drop_with: drop_command(slave, days),
                settle_with: settle_command(slave, days),
            }),
            // These are listed with the adjustments.
            EntryKind::Refusal(_) => {}
        }
    }

    // A list that is cut must keep what the statement waits for.
    shortfalls.sort_by_cached_key(|shortfall| !shortfall.holds_final(state));
    statement.missing_data = missing_data::list(state, &shortfalls, &mut statement.notes);
    note_overlaps(statement);
}

/// Returns the entries that can be settled, with their remedies. The refusals of a slave's day are one entry.
pub(super) fn with_remedies(state: &State, entries: &[Entry<'_>], remedies: &mut Remedies<'_>) -> Vec<OpenEntry> {
    let mut refusals = BTreeSet::new();
    let mut open: Vec<&Entry<'_>> = entries.iter().collect();
    open.retain(|entry| match entry.kind {
        EntryKind::Missing(shortfall) => shortfall.reason != MissingReason::Forgotten,
        EntryKind::Refusal(_) => refusals.insert((entry.slave, entry.pool, entry.days)),
        EntryKind::Overlap { .. } | EntryKind::Estimate { .. } => true,
    });
    open.sort_by_key(|entry| !entry.holds_final);

    let describe = |entry: &Entry<'_>| {
        let (kind, cause) = match entry.kind {
            EntryKind::Missing(shortfall) => {
                let kind = match shortfall.reason {
                    MissingReason::Silent => LossKind::Silent,
                    MissingReason::Missed => LossKind::Missed,
                    MissingReason::Gap => LossKind::Gap,
                    _ => LossKind::Unreadable,
                };
                (kind, missing_data::entry(state, &shortfall).cause())
            }
            EntryKind::Overlap { bytes } => (LossKind::Overlap, format!("up to {} may be counted twice", human(bytes))),
            EntryKind::Estimate { bytes } => (LossKind::Estimate, format!("estimates add {}", human(bytes))),
            EntryKind::Refusal(_) => match remedies.refused_bytes(entry) {
                0 => (LossKind::Refused, "more late usage was refused than can be listed".to_owned()),
                bytes => (LossKind::Refused, format!("{} of late usage was refused", human(bytes))),
            },
        };
        let (slave, pool, Days { from, to }) = (entry.slave.to_owned(), name_of(state, entry.pool), entry.days);
        OpenEntry { slave, pool, from: from.into(), to: to.into(), kind, cause, remedies: remedies.of(entry) }
    };
    open.into_iter().take(missing_data::MAX_LISTED).map(describe).collect()
}

/// Returns the command that removes what is left of a slave's estimates.
pub(super) fn drop_command(slave: &str, days: Days) -> String {
    adjust_command(days, &option("--slave", slave), "--drop-estimate")
}

fn note_overlaps(statement: &mut Statement) {
    let listed = &statement.possible_overlaps;
    if let Some(slaves) = slaves_text(listed.iter().map(|overlap| overlap.slave.as_str())) {
        let bytes = human(listed.iter().map(|overlap| overlap.bytes).fold(0, u64::saturating_add));
        statement
            .notes
            .push(format!("Up to {bytes} of {slaves} may be counted twice, because of a new state directory."));
    }
}

/// Returns the accepted losses of some pools in a period, oldest first.
pub(super) fn accepted(state: &State, period: Days, includes: impl Fn(Option<PoolUid>) -> bool) -> Vec<AcceptedLoss> {
    let of_pools = acceptance::all(state).filter(|(_, accepted)| includes(accepted.loss.pool));
    let rows = of_pools.filter_map(|(slave, accepted)| {
        let days = accepted.loss.days.overlap(period)?;
        let (kind, cause) = describe(state, slave, &accepted.loss)?;
        Some(AcceptedLoss {
            slave: slave.to_string(),
            label: own_label(state, slave),
            pool: name_of(state, accepted.loss.pool),
            from: days.from.into(),
            to: days.to.into(),
            kind,
            cause,
            reason: accepted.author.reason.to_string(),
        })
    });

    let mut rows: Vec<AcceptedLoss> = rows.collect();
    rows.sort_by_key(|row| row.from);
    rows
}

/// Describes a loss. Returns `None` if its usage has been billed since, so that nothing is lost.
fn describe(state: &State, slave: &str, loss: &Loss) -> Option<(LossKind, String)> {
    let Loss { days, cause, .. } = loss;
    let missing =
        |reason, notice| missing_data::entry(state, &Shortfall { slave, reason, days: *days, notice }).cause();
    Some(match cause {
        Cause::Silence => (LossKind::Silent, "it had stopped reporting".to_owned()),
        Cause::MissedDays => (LossKind::Missed, missing(MissingReason::Missed, None)),
        Cause::Estimate => (LossKind::Estimate, "its estimate is higher than its reports".to_owned()),
        Cause::Refusals(_) => {
            let refused = late_usage::all_refused(state, days.from, days.to);
            let covered = refused.filter(|one| one.slave == slave && one.pool == loss.pool && one.has_cause(cause));
            let bytes = covered.map(|one| one.bytes).reduce(u64::saturating_add)?;
            (LossKind::Refused, format!("{} of late usage was refused", human(bytes)))
        }
        Cause::Notice(key) => {
            let notice = notice::get(state, key)?;
            match notice.kind {
                NoticeKind::Gap => (LossKind::Gap, missing(MissingReason::Gap, Some(notice))),
                NoticeKind::Unreadable => (LossKind::Unreadable, missing(MissingReason::Unreadable, Some(notice))),
                NoticeKind::ExistingContent => {
                    (LossKind::Overlap, format!("up to {} may be counted twice", human(notice.bytes)))
                }
                NoticeKind::HostName => return None,
            }
        }
    })
}
