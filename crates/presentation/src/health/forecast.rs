//! Selects the part of the forecast that belongs in an overview.

use quartermaster_types::api::{AttentionItem, ForecastItem, ForecastKind, Timestamp};

/// How far ahead an overview looks. Only license expiries are forecast beyond this.
const HORIZON_MS: u64 = 90 * 86_400_000;

/// Returns the items that run out within 90 days and are not already listed as needing attention.
pub fn upcoming<'a>(
    forecast: &'a [ForecastItem],
    attention: &'a [AttentionItem],
    now: Timestamp,
) -> impl Iterator<Item = &'a ForecastItem> {
    let horizon = now.millis().saturating_add(HORIZON_MS);
    let is_listed = move |ahead: &ForecastItem| attention.iter().any(|item| is_same(ahead, item));
    forecast.iter().filter(move |ahead| ahead.runs_out_at.millis() <= horizon && !is_listed(ahead))
}

/// The texts cannot be compared, because they come from separate requests and their numbers change in between.
fn is_same(ahead: &ForecastItem, item: &AttentionItem) -> bool {
    match (ahead.kind, item.kind.as_str()) {
        (ForecastKind::License, "license_expiring") => item.name.is_some() && item.name == ahead.license,
        (ForecastKind::Stack, "stack_runs_out")
        | (ForecastKind::Pool, "pool_runs_out")
        | (ForecastKind::Warnings, "violation_ahead")
        | (ForecastKind::Seats, "no_seat_free" | "seats_run_out") => item.name.as_ref() == Some(&ahead.name),
        _ => false,
    }
}
