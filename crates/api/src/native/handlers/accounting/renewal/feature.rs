//! The renewal view of one feature of a source, and the figures that the list of features has for a period.

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::binding::UNIT;
use quartermaster_core::domain::source::Source;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::demand::PastDemand;
use quartermaster_core::projection::accounting::features::{FeatureDays, FeatureSummary};
use quartermaster_core::projection::accounting::verdict;
use quartermaster_core::projection::source::{has_features, issued};

use super::super::period::{CoverageNotes, bad};
use super::cumulative_levels;
use crate::native::handlers::{Call, Result, missing};
use crate::native::schema::{DayState, FeatureDemand, FeatureUse, Renewals};

/// Returns the source and the feature that a request names, if any.
pub(in crate::native) fn requested(call: &Call) -> Result<Option<(&str, &str)>> {
    match ["source", "feature"].map(|name| call.head.param(name).filter(|value| !value.is_empty())) {
        [None, None] => Ok(None),
        [Some(source), Some(feature)] => Ok(Some((source, feature))),
        [Some(_), None] => Err(bad("feature", "is required if `source` is given")),
        [None, Some(_)] => Err(bad("source", "is required if `feature` is given")),
    }
}

/// Returns a source, provided that it lists the feature or has its history.
pub(in crate::native) fn find<'a>(state: &'a State, name: &str, feature: &str) -> Result<&'a Source> {
    let source = state.sources.get(name).ok_or_else(|| missing("source", name))?;
    let is_known = source.description.meter(feature).is_some() || source.series.contains_key(feature);
    if is_known && has_features(source) { Ok(source) } else { Err(missing("feature", feature)) }
}

/// Sums up a feature's use in the period of `days`.
pub(in crate::native) fn usage(
    state: &State,
    days: &FeatureDays,
    source: (&str, &Source),
    feature: &str,
) -> FeatureUse {
    let FeatureSummary { peak, p99, full_ms, held_ms, last_used, unknown_days } = days.summary(state, source, feature);
    FeatureUse { peak, p99, full_ms, held_ms, last_used: last_used.map(Into::into), unknown_days }
}

/// Adds the demand for a feature, and removes the licenses of anything else.
pub(super) fn add(renewals: &mut Renewals, past: &PastDemand<'_>, name: &str, feature: &str) -> Result<()> {
    let source = find(past.state, name, feature)?;
    renewals.licenses.retain(|license| license.label == feature && license.sources == [name]);

    let history = past.features.of(name, feature);
    let mut gaps = CoverageNotes::new(past.state, past.period);
    renewals.seat_coverage = Some(gaps.of_feature(&history));
    renewals.notes = gaps.notes;

    // The verdict "enough" requires data for every day.
    let first_known = history.days().into_iter().find(|day| history.state(past.state, *day) != DayState::Unknown);
    if let Some(first) = first_known.filter(|first| *first > past.period.from) {
        renewals.notes.push(format!("To judge only the days that were measured, begin the period on {first}."));
    }

    let issued = issued(source, past.state.now)(feature);
    let limit = issued.unwrap_or(u64::MAX);
    let is_shared = false;
    renewals.feature = Some(FeatureDemand {
        source: name.to_owned(),
        feature: feature.to_owned(),
        issued,
        usage: usage(past.state, &past.features, (name, source), feature),
        levels: cumulative_levels(&history.levels()),
        verdict: verdict::of_meter(past, (&Name::from(name), source), (&Name::from(feature), UNIT), limit, is_shared),
    });
    Ok(())
}
