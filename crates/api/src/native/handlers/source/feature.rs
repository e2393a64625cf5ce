//! Lists the features of sources, and their holders.
//!
//! A feature is stored as a `Meter`. Its holders come from the `survey` of the latest reading.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::source::survey::{Holding, holders_of};
use quartermaster_core::domain::source::{Series, Source};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::accounting::features::FeatureDays;
use quartermaster_core::projection::source::{checked_out, has_features, issued, listed_seats};
use quartermaster_replica::needs_upgrade;

use crate::native::handlers::accounting::period;
use crate::native::handlers::accounting::renewal::feature::usage;
use crate::native::handlers::list::Rows;
use crate::native::handlers::{Call, Result, list, missing};
use crate::native::schema;

/// A feature of another license server, and the seat type that is bound to it.
struct Feature<'a> {
    source_name: &'a Name,
    source: &'a Source,
    name: &'a Name,
    issued: Option<u64>,
    seat_type: Option<&'a Name>,
}

/// Returns the features that the query selects. `feature` may also be the name of a bound seat type. With a
/// period, the result includes the features that were read in it, but are no longer listed.
fn selected<'a>(call: &Call, state: &'a State, period: Option<Days>) -> Result<Vec<Feature<'a>>> {
    let [only_source, only_feature] =
        ["source", "feature"].map(|name| call.head.param(name).filter(|value| !value.is_empty()));
    if let Some(name) = only_source.filter(|name| !state.sources.contains_key(*name)) {
        return Err(missing("source", name));
    }

    let mut all = Vec::new();
    for (source_name, source) in &state.sources {
        if !has_features(source) || only_source.is_some_and(|name| name != source_name) {
            continue;
        }
        let bound: BTreeMap<_, _> =
            state.seats.bindings.of_source(source_name).map(|(name, bound)| (&bound.binding.feature, name)).collect();
        let mut names: BTreeSet<&Name> = source.description.meters.iter().map(|meter| &meter.name).collect();
        if let Some(Days { from, to }) = period {
            let was_read = |series: &Series| series.days.iter().any(|one| (from..=to).contains(&one.day));
            names.extend(source.series.iter().filter(|(_, series)| was_read(series)).map(|(name, _)| name));
        }

        let issued = issued(source, state.now);
        let feature = |name: &'a Name| Feature {
            source_name,
            source,
            name,
            issued: issued(name),
            seat_type: bound.get(name).copied(),
        };
        all.extend(names.into_iter().map(feature));
    }

    let Some(name) = only_feature else { return Ok(all) };
    // The name means a seat type only if no feature has it.
    let is_feature = all.iter().any(|feature| feature.name == name);
    all.retain(
        |feature| {
            if is_feature { feature.name == name } else { feature.seat_type.is_some_and(|bound| bound == name) }
        },
    );
    if all.is_empty() { Err(missing("feature", name)) } else { Ok(all) }
}

/// Responds with a page of rows. Their order changes with each reading, so the cursor is only a position.
fn page<T: serde::Serialize + Clone + Send + Sync + 'static>(call: &Call, rows: Vec<T>) -> Result {
    list::response(call, Some(rows.len()), move |_, after, limit| {
        let skipped = after.and_then(|after| after.parse().ok()).unwrap_or(0);
        Rows::collect(
            rows.iter().enumerate().skip(skipped).map(|(index, row)| (index as u64 + 1, Some(row.clone()))),
            limit,
        )
    })
}

/// Lists features, the fullest first. With a period, lists them by name, and adds their use in that period.
pub(in crate::native) fn features(call: &Call) -> Result {
    let state = &call.view().state;
    let search = list::search(call);
    let only_source = call.head.param("source").filter(|name| !name.is_empty());
    let period = period::selected(call)?;
    let days = period.map(|period| FeatureDays::new(state, period, only_source));

    let mut rows = Vec::new();
    for Feature { source_name, source, name, issued, seat_type } in selected(call, state, period)? {
        if ![name, source_name].into_iter().chain(seat_type).any(|text| search.is_in(text)) {
            continue;
        }

        let meter = source.description.meter(name);
        let listed = |holding| listed_seats(source, meter?, holding, state.now);
        rows.push(schema::SourceFeature {
            source: source_name.to_string(),
            feature: name.to_string(),
            issued,
            used: meter.and_then(|meter| checked_out(source, meter, state.now)),
            reserved: listed(Holding::Reserved),
            queued: listed(Holding::Queued),
            seat_type: seat_type.map(ToString::to_string),
            read_at: source.series.get(name).map(|series| series.at.into()),
            usage: days.as_ref().map(|days| usage(state, days, (source_name, source), name)),
        });
    }
    if days.is_some() {
        return page(call, rows);
    }

    // Sort by the share that is taken, in parts per million. A feature without a limit counts as empty.
    rows.sort_by_key(|row| {
        let taken: u128 = [row.used, row.reserved, row.queued].into_iter().flatten().map(u128::from).sum();
        Reverse((taken * 1_000_000 / u128::from(row.issued.unwrap_or(u64::MAX).max(1)), row.used))
    });
    page(call, rows)
}

/// Lists holders, the largest first.
pub(in crate::native) fn holders(call: &Call) -> Result {
    let state = &call.view().state;
    if !state.rules.has_surveys() {
        return Err(needs_upgrade("listing the holders of features").into());
    }

    let search = list::search(call);
    let mut rows = Vec::new();
    for Feature { source_name, source, name: feature, .. } in selected(call, state, None)? {
        for (holder, seats) in holders_of(&source.survey.holders, feature) {
            if ![&holder.name, &holder.user, feature].iter().any(|text| search.is_in(text)) {
                continue;
            }
            let state = match holder.holding {
                Holding::CheckedOut => schema::Holding::CheckedOut,
                Holding::Reserved => schema::Holding::Reserved,
                Holding::Queued => schema::Holding::Queued,
            };
            let [name, user, since] = [&holder.name, &holder.user, &holder.since].map(ToString::to_string);
            rows.push(schema::SourceHolder {
                source: source_name.to_string(),
                feature: feature.to_string(),
                holder: schema::FeatureHolder { state, seats, name, user, since },
                read_at: source.survey.began.into(),
            });
        }
    }

    rows.sort_by_key(|row| Reverse(row.holder.seats));
    page(call, rows)
}
