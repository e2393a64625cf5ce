//! Writes the response of `GET /renewals` as CSV.
//!
//! One file has rows for expiring licenses, stacks, and seat types or a feature. The `kind` column tells them apart, and each kind
//! fills only its own columns.

use super::super::missing_data;
use super::super::sheet::{self, Cell, Sheet, maybe, percent, text, value};
use crate::native::schema::{ExpiringLicense, Percentiles, PeriodCoverage, Renewals, SeatLevel, Verdict, hours_text};
use crate::response::Response;

const COLUMNS: &[&str] = &[
    "from",
    "to",
    "complete",
    "kind",
    "name",
    "license",
    "source",
    "expires",
    "loses",
    "unit",
    "licensed",
    "remaining",
    "current",
    "peak",
    "p50",
    "p90",
    "p95",
    "p99",
    "days_above",
    "days_over",
    "idle_days",
    "never_used",
    "true_denials",
    "served",
    "waited_hours",
    "seats",
    "hours",
    "covered_percent",
    "final",
    "provisional_days",
    "unknown_days",
    "verdict",
    "reason",
    "observed_days",
    "denied_users",
    "missing_data",
    "accepted_by",
    "seat_hours",
    "hours_at_limit",
    "last_used",
];

pub(super) fn response(renewals: &Renewals) -> Response {
    let Renewals { from, to, .. } = renewals;
    let mut sheet = Sheet::new(COLUMNS, vec![value("from", from), value("to", to)]);
    for license in &renewals.licenses {
        license_rows(&mut sheet, license);
    }
    stack_rows(&mut sheet, renewals);
    seat_rows(&mut sheet, renewals);
    feature_rows(&mut sheet, renewals);
    sheet.into_response(&format!("renewals-{from}-to-{to}"))
}

/// Returns the cells that identify a row, and say how complete its data is.
fn row_head(coverage: Option<&PeriodCoverage>, kind: &str, name: &str) -> Vec<Cell> {
    [sheet::coverage(coverage), vec![text("kind", kind), text("name", name)]].concat()
}

fn stack_rows(sheet: &mut Sheet, renewals: &Renewals) {
    for stack in &renewals.stacks {
        let cells = vec![
            text("unit", "bytes"),
            value("licensed", stack.quota_bytes),
            value("peak", stack.peak_bytes),
            value("days_over", stack.days_over),
            value("idle_days", stack.idle_days),
            missing_data::cell(&renewals.missing_data),
        ];
        let head = row_head(renewals.volume_coverage.as_ref(), "stack", &stack.stack);
        sheet.row(&[head, cells, percentiles(stack.percentiles.as_ref()), verdict(stack.verdict.as_ref())].concat());
    }
}

/// Writes a row for each seat type, followed by one for each number of seats that were in use at once.
fn seat_rows(sheet: &mut Sheet, renewals: &Renewals) {
    for seats in &renewals.seat_types {
        let head = |kind| row_head(renewals.seat_coverage.as_ref(), kind, &seats.product);
        let cells = vec![
            value("licensed", seats.count),
            value("peak", seats.peak_used),
            maybe("never_used", seats.never_used),
            value("true_denials", seats.true_denials),
            maybe("denied_users", seats.denied_users),
            value("served", seats.served),
            value("waited_hours", hours_text(seats.waited_ms)),
        ];
        sheet.row(
            &[head("seat_type"), cells, percentiles(seats.percentiles.as_ref()), verdict(seats.verdict.as_ref())]
                .concat(),
        );

        level_rows(sheet, &head("seat_level"), &seats.levels);
    }
}

/// Writes a row for the chosen feature, followed by one for each demand.
fn feature_rows(sheet: &mut Sheet, renewals: &Renewals) {
    let Some(demand) = &renewals.feature else { return };
    let head = |kind| {
        [row_head(renewals.seat_coverage.as_ref(), kind, &demand.feature), vec![text("source", &demand.source)]]
            .concat()
    };
    let cells = vec![
        maybe("licensed", demand.issued),
        maybe("peak", demand.usage.peak),
        maybe("p99", demand.usage.p99),
        maybe("seat_hours", demand.usage.held_ms.map(hours_text)),
        maybe("hours_at_limit", demand.usage.full_ms.map(hours_text)),
        maybe("last_used", demand.usage.last_used),
    ];
    sheet.row(&[head("feature"), cells, verdict(Some(&demand.verdict))].concat());
    level_rows(sheet, &head("seat_level"), &demand.levels);
}

fn level_rows(sheet: &mut Sheet, head: &[Cell], levels: &[SeatLevel]) {
    for level in levels {
        let cells = [
            value("seats", level.seats),
            value("hours", hours_text(level.ms)),
            value("covered_percent", percent(level.covered_ppm)),
        ];
        sheet.row(&[head, &cells].concat());
    }
}

/// Writes a row for each loss, or a single row if nothing is lost.
fn license_rows(sheet: &mut Sheet, license: &ExpiringLicense) {
    let head = |source: &str| {
        vec![
            text("kind", "license"),
            text("name", license.name()),
            text("license", &license.id),
            text("source", source),
            value("expires", license.expires),
            text("accepted_by", license.acceptance.as_ref().map_or("", |acceptance| &acceptance.user)),
        ]
    };

    if license.losses.is_empty() {
        sheet.row(&head(&license.sources.join(", ")));
    }
    for loss in &license.losses {
        let cells = vec![
            text("loses", &loss.what),
            text("unit", &loss.unit),
            maybe("licensed", loss.before),
            value("remaining", loss.after),
            maybe("current", loss.current),
            maybe("peak", loss.peak),
            maybe("days_above", loss.days_above),
        ];
        sheet.row(
            &[
                head(loss.source.as_deref().unwrap_or_default()),
                cells,
                percentiles(loss.daily.as_ref()),
                verdict(loss.verdict.as_ref()),
            ]
            .concat(),
        );
    }
}

fn percentiles(percentiles: Option<&Percentiles>) -> Vec<Cell> {
    let Some(Percentiles { p50, p90, p95, p99 }) = percentiles else { return Vec::new() };
    vec![value("p50", p50), value("p90", p90), value("p95", p95), value("p99", p99)]
}

fn verdict(verdict: Option<&Verdict>) -> Vec<Cell> {
    let Some(Verdict { result, reason, observed_days }) = verdict else { return Vec::new() };
    vec![text("verdict", result.as_str()), text("reason", reason), value("observed_days", observed_days)]
}
