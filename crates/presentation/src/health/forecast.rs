//! Selects the part of the forecast that belongs in an overview.
//!
//! An overview shows two lists: the attention items, and the forecast of what will run out. Something that runs out
//! soon can be in both, and is then dropped from the forecast. An attention item either names one object, or has no
//! name and summarizes several of its kind.

use quartermaster_core::projection::license::expiry::EXPIRY_DAYS;
use quartermaster_types::api::{AttentionItem, ForecastItem, ForecastKind, Timestamp};

use super::Kind;

/// How far ahead an overview looks. Only license expiries are forecast beyond this.
const HORIZON_MS: u64 = 90 * 86_400_000;
/// How long before its expiry a license needs attention.
const EXPIRY_NOTICE_MS: u64 = EXPIRY_DAYS * 86_400_000;

/// Returns the items that run out within 90 days and are not already listed or counted as needing attention.
pub fn upcoming<'a>(
    forecast: &'a [ForecastItem],
    attention: &'a [AttentionItem],
    now: Timestamp,
) -> impl Iterator<Item = &'a ForecastItem> {
    let horizon = now.millis().saturating_add(HORIZON_MS);
    let is_listed = move |prediction: &ForecastItem| attention.iter().any(|item| covers(item, prediction, now));
    forecast.iter().filter(move |prediction| prediction.runs_out_at.millis() <= horizon && !is_listed(prediction))
}

/// Returns true if an attention item names or summarizes an item of the forecast. The texts cannot be compared, because
/// they come from separate requests and their numbers change in between.
fn covers(item: &AttentionItem, prediction: &ForecastItem, now: Timestamp) -> bool {
    if Kind::of(item).is_none_or(|kind| kind.forecast != Some(prediction.kind)) {
        return false;
    }

    match (prediction.kind, &item.name) {
        (ForecastKind::License, None) => {
            prediction.runs_out_at.millis() <= now.millis().saturating_add(EXPIRY_NOTICE_MS)
        }
        (ForecastKind::License, name) => *name == prediction.license,
        (_, name) => name.as_ref().is_none_or(|name| *name == prediction.name),
    }
}
