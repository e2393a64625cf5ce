//! A statement as CSV. Totals are omitted, so that the rows of each kind can be summed.
//!
//! The `kind` column says whether a row is about a pool, a user, a correction and so on, and each kind fills only its
//! own columns.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::quantity::human;

use super::super::missing_data;
use super::super::sheet::{Cell, Sheet, coverage, maybe, percent, text, value};
use crate::native::schema::{Cents, Date, MissingData, Statement, hours_text, range_text};
use crate::response::Response;

const COLUMNS: &[&str] = &[
    "from",
    "to",
    "complete",
    "kind",
    "stack",
    "type",
    "name",
    "used_bytes",
    "seat_hours",
    "share_percent",
    "cost",
    "peak_day",
    "peak_bytes",
    "days_over",
    "final",
    "provisional_days",
    "unknown_days",
    "owner",
    "reported_bytes",
    "worker_hours",
    "day",
    "index",
    "adjustment_bytes",
    "reason",
    "sessions",
    "missing_data",
    "overlap_bytes",
    "slave",
    "deleted",
    "source",
];

pub(super) fn response(statement: &Statement) -> Response {
    let Statement { from, to, .. } = statement;
    let mut sheet = Sheet::new(COLUMNS, vec![value("from", from), value("to", to)]);
    volume_rows(&mut sheet, statement);
    seat_rows(&mut sheet, statement);
    sheet.into_response(&format!("statement-{from}-to-{to}"))
}

fn charge(kind: &str, name: &str, share_ppm: u64, cost_cents: Option<u64>) -> [Cell; 4] {
    [
        text("kind", kind),
        text("name", name),
        value("share_percent", percent(share_ppm)),
        maybe("cost", cost_cents.map(Cents)),
    ]
}

/// The reasons why a row's volume may be wrong: missing data and overlaps.
struct Caveats<'a> {
    missing_by_pool: BTreeMap<Option<&'a str>, Vec<&'a MissingData>>,
    overlap_by_pool: BTreeMap<Option<&'a str>, u64>,
    /// The missing data of pools that have no row. It appears in the row of every other pool, so that the file cannot
    /// look complete.
    unassigned: Vec<&'a MissingData>,
    /// The caveats of all pools together. Every row of an index gets these, because any slave may have written to it.
    common_cells: [Cell; 2],
}

impl<'a> Caveats<'a> {
    fn new(statement: &'a Statement) -> Caveats<'a> {
        let rows: BTreeSet<Option<&str>> = statement.pools.iter().map(|pool| pool.name.as_deref()).collect();
        let mut missing_by_pool: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut unassigned = Vec::new();
        for entry in &statement.missing_data {
            if rows.contains(&entry.pool.as_deref()) {
                missing_by_pool.entry(entry.pool.as_deref()).or_default().push(entry);
            } else {
                unassigned.push(entry);
            }
        }

        let mut overlap_by_pool = BTreeMap::new();
        for overlap in &statement.possible_overlaps {
            let sum: &mut u64 = overlap_by_pool.entry(overlap.pool.as_deref()).or_default();
            *sum = sum.saturating_add(overlap.bytes);
        }

        let overlap = overlap_by_pool.values().copied().reduce(u64::saturating_add);
        let common_cells = [missing_data::cell(&statement.missing_data), maybe("overlap_bytes", overlap)];
        Caveats { missing_by_pool, overlap_by_pool, unassigned, common_cells }
    }

    /// Returns the cells of a pool's row. If a deleted pool has the same name, only the first row gets the overlap, so that
    /// the column adds up.
    fn cells(&mut self, pool: Option<&'a str>) -> [Cell; 2] {
        let missing = self.missing_by_pool.get(&pool).into_iter().flatten().chain(&self.unassigned);
        [missing_data::cell(missing.copied()), maybe("overlap_bytes", self.overlap_by_pool.remove(&pool))]
    }
}

fn volume_rows(sheet: &mut Sheet, statement: &Statement) {
    let coverage = coverage(statement.volume_coverage.as_ref());
    let bytes = |used: u64, reported: Option<u64>| {
        [value("used_bytes", used), value("reported_bytes", reported.unwrap_or(used))]
    };

    let mut caveats = Caveats::new(statement);
    for pool in &statement.pools {
        let charge =
            charge("pool", pool.name.as_deref().unwrap_or(Statement::NO_POOL), pool.share_ppm, pool.cost_cents);
        let details = [
            text("stack", &pool.stack),
            maybe("peak_day", pool.peak_day),
            value("peak_bytes", pool.peak_bytes),
            value("days_over", pool.days_over),
            text("owner", pool.owner.as_deref().unwrap_or_default()),
            value("deleted", pool.deleted),
            text("reason", if pool.shared { "shared" } else { "" }),
        ];
        sheet.row(
            &[
                &coverage[..],
                &charge,
                &bytes(pool.used_bytes, pool.reported_bytes),
                &details,
                &caveats.cells(pool.name.as_deref()),
            ]
            .concat(),
        );
    }

    for index in &statement.indexes {
        let charge = charge("index", index.label(), index.share_ppm, index.cost_cents);
        sheet.row(
            &[&coverage[..], &charge, &bytes(index.used_bytes, index.reported_bytes), &caveats.common_cells].concat(),
        );
    }

    let included = statement.adjustments.iter().map(|one| (one, if one.late { "late_usage" } else { "adjustment" }));
    let excluded = statement.excluded_adjustments.iter();
    let excluded = excluded.map(|one| (one, if one.late { "refused_usage" } else { "excluded_adjustment" }));
    for (adjustment, kind) in included.chain(excluded) {
        let details = [
            text("kind", kind),
            text("name", adjustment.pool.as_deref().unwrap_or(Statement::NO_POOL)),
            value("day", adjustment.day),
            text("index", adjustment.index.as_deref().unwrap_or_default()),
            value("adjustment_bytes", adjustment.bytes),
            text("reason", &adjustment.reason),
            text("slave", adjustment.slave.as_deref().unwrap_or_default()),
        ];
        sheet.row(&[&coverage[..], &details].concat());
    }

    for one in &statement.open_estimates {
        let reason = format!("{}: estimates still add {}", range_text(one.from, one.to), human(one.bytes));
        sheet.row(
            &[&coverage[..], &remark("open_estimate", &one.slave, one.pool.as_deref(), one.from, &reason)].concat(),
        );
    }
    for one in &statement.accepted_losses {
        let reason = format!("{}: {} ({})", range_text(one.from, one.to), one.reason, one.cause);
        sheet.row(
            &[&coverage[..], &remark("accepted_loss", &one.slave, one.pool.as_deref(), one.from, &reason)].concat(),
        );
    }
}

/// Returns the cells of a row about some days of a slave that has no amount.
fn remark(kind: &str, slave: &str, pool: Option<&str>, first_day: Date, reason: &str) -> [Cell; 5] {
    let pool = text("name", pool.unwrap_or(Statement::NO_POOL));
    [text("kind", kind), pool, value("day", first_day), text("reason", reason), text("slave", slave)]
}

fn seat_rows(sheet: &mut Sheet, statement: &Statement) {
    let coverage = coverage(statement.seat_coverage.as_ref());
    for seats in &statement.seat_types {
        let groups = seats.groups.iter().map(|group| ("group", group, Statement::NO_GROUP));
        let users = seats.users.iter().map(|user| ("user", user, Statement::OTHER_USERS));
        for (kind, holder, unnamed) in groups.chain(users) {
            let charge = charge(kind, holder.name.as_deref().unwrap_or(unnamed), holder.share_ppm, holder.cost_cents);
            let details = [
                text("type", &seats.product),
                text("source", statement.source.as_deref().unwrap_or_default()),
                value("seat_hours", hours_text(holder.held_ms)),
                maybe("worker_hours", holder.worker_ms.map(hours_text)),
            ];
            sheet.row(&[&coverage[..], &charge, &details].concat());
        }

        if let Some(expired @ 1..) = seats.expired_sessions {
            let details = [text("kind", "expired_sessions"), text("type", &seats.product), value("sessions", expired)];
            sheet.row(&[&coverage[..], &details].concat());
        }
    }
}
