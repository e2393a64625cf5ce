//! A statement as CSV. Totals are omitted, so that the rows of each kind can be summed.

use super::super::sheet::{Cell, Sheet, coverage, maybe, percent, text, value};
use crate::native::schema::{Cents, Statement, hours_text};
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

fn volume_rows(sheet: &mut Sheet, statement: &Statement) {
    let coverage = coverage(statement.volume_coverage.as_ref());
    let bytes = |used: u64, reported: Option<u64>| {
        [value("used_bytes", used), value("reported_bytes", reported.unwrap_or(used))]
    };

    for pool in &statement.pools {
        let charge =
            charge("pool", pool.name.as_deref().unwrap_or(Statement::NO_POOL), pool.share_ppm, pool.cost_cents);
        let details = [
            text("stack", &pool.stack),
            maybe("peak_day", pool.peak_day),
            value("peak_bytes", pool.peak_bytes),
            value("days_over", pool.days_over),
            text("owner", pool.owner.as_deref().unwrap_or_default()),
        ];
        sheet.row(&[&coverage[..], &charge, &bytes(pool.used_bytes, pool.reported_bytes), &details].concat());
    }

    for index in &statement.indexes {
        let charge = charge("index", index.label(), index.share_ppm, index.cost_cents);
        sheet.row(&[&coverage[..], &charge, &bytes(index.used_bytes, index.reported_bytes)].concat());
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
        ];
        sheet.row(&[&coverage[..], &details].concat());
    }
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
