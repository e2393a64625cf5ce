//! The metrics about sources, and about the seat types that are bound to them.
//!
//! Each function collects the series of several gauges in one pass.

use quartermaster_core::domain::source::survey::Holding;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::source::sharing::{Expiry, Sharing, all_expiries};
use quartermaster_core::projection::source::{current, is_silent, is_unlicensed, listed_seats, one_line};
use quartermaster_replica::metrics::{self, Exposition, value};

use super::metrics_endpoint::flag;

pub(super) fn write(text: &mut Exposition, state: &State) {
    let sharing = Sharing::new(state);
    meters(text, state, &sharing);
    licenses(text, state, &sharing);
    verdicts(text, state);
    bindings(text, state);
}

/// Exports each source's state and meters. A meter is *covered* if it needs no alert of its own, for example because it
/// counts toward a shared license.
fn meters<'a>(text: &mut Exposition, state: &'a State, sharing: &Sharing<'a>) {
    let mut up = Vec::new();
    let mut read = Vec::new();
    let mut used = Vec::new();
    let mut limits = Vec::new();
    let mut queued = Vec::new();
    let mut covered = Vec::new();
    let mut estimated = Vec::new();
    for (name, source) in &state.sources {
        up.push((vec![name, &source.kind], flag(source.problem.is_empty() && !is_silent(source, state.now))));
        read.extend(source.read.map(|at| (vec![name], value(at.seconds()))));
        estimated.extend(source.verdict.estimated.iter().map(|meter| (vec![name, meter], 1.0)));
        for (meter, is_covered) in sharing.meters(state, name, source) {
            let series = |number| (vec![name, &meter.name, &meter.unit], value(number));
            used.extend(current(source, meter, state.now).map(series));
            limits.extend(meter.limit.map(series));
            let requested = listed_seats(source, meter, Holding::Queued, state.now);
            queued.extend(requested.map(|seats| (vec![name, &meter.name], value(seats))));
            if is_covered {
                covered.push((vec![name, &meter.name], 1.0));
            }
        }
    }

    text.gauge(metrics::SOURCE_UP, up);
    text.gauge(metrics::SOURCE_READ, read);
    text.gauge(metrics::SOURCE_USED, used);
    text.gauge(metrics::SOURCE_LIMIT, limits);
    text.gauge(metrics::SOURCE_QUEUED, queued);
    text.gauge(metrics::SOURCE_METER_COVERED, covered);
    text.gauge(metrics::SOURCE_METER_ESTIMATED, estimated);
}

/// Exports the expiry of each license, and the combined usage of those that several sources share. An expiry that
/// repeats an earlier one is marked, so that alerts can skip it.
fn licenses(text: &mut Exposition, state: &State, sharing: &Sharing<'_>) {
    let mut ends = Vec::new();
    let mut repeats = Vec::new();
    for Expiry { source: name, license, is_repeat, .. } in all_expiries(state) {
        let labels = vec![name.to_string(), license.id.to_string(), one_line(&license.label)];
        if is_repeat {
            repeats.push((labels[..2].to_vec(), 1.0));
        }
        ends.push((labels, value(license.expires.seconds())));
    }

    let mut used = Vec::new();
    let mut limits = Vec::new();
    for shared in &sharing.licenses {
        let license = shared.license;
        let labels = vec![
            shared.sources[0].to_string(),
            license.id.to_string(),
            one_line(&license.label),
            license.unit.to_string(),
            shared.estimated.to_string(),
        ];
        used.push((labels.clone(), value(shared.used)));
        limits.push((labels, value(shared.limit)));
    }

    text.gauge(metrics::SOURCE_EXPIRY, ends);
    text.gauge(metrics::SOURCE_LICENSE_COPY, repeats);
    text.gauge(metrics::SOURCE_SHARED_USED, used);
    text.gauge(metrics::SOURCE_SHARED_LIMIT, limits);
}

/// Exports what each source reports about its own compliance.
fn verdicts(text: &mut Exposition, state: &State) {
    let mut unlicensed = Vec::new();
    let mut violation = Vec::new();
    let mut messages = Vec::new();
    let mut warnings = Vec::new();
    let mut limits = Vec::new();
    for (name, source) in &state.sources {
        let verdict = &source.verdict;
        unlicensed.push((vec![name], flag(is_unlicensed(source, state.now))));
        violation.push((vec![name], flag(verdict.violation)));
        messages.push((vec![name], value(verdict.messages.iter().filter(|one| one.needs_attention).count() as u64)));
        for warning in &verdict.warnings {
            warnings.push((vec![name, &warning.meter], value(warning.count)));
            limits.extend(warning.limit.map(|limit| (vec![name, &warning.meter], value(limit))));
        }
    }

    text.gauge(metrics::SOURCE_UNLICENSED, unlicensed);
    text.gauge(metrics::SOURCE_VIOLATION, violation);
    text.gauge(metrics::SOURCE_MESSAGES, messages);
    text.gauge(metrics::SOURCE_WARNINGS, warnings);
    text.gauge(metrics::SOURCE_WARNINGS_LIMIT, limits);
}

/// Exports the last reading of each bound seat type. `outside` counts the server's seats that are used without going
/// through this cluster, and `unmatched` those that this cluster has granted but the server does not list. Both are
/// omitted once the reading is too old.
fn bindings(text: &mut Exposition, state: &State) {
    let mut outside = Vec::new();
    let mut unmatched = Vec::new();
    let mut ages = Vec::new();
    let mut stale = Vec::new();
    for (name, bound) in &state.seats.bindings.types {
        let current = bound.current(state.now);
        if let Some(count) = current {
            outside.push((vec![name], value(count.outside)));
            unmatched.push((vec![name], value(count.unmatched)));
        }
        if let Some(count) = bound.count {
            ages.push((vec![name], value(state.now.0.saturating_sub(count.at.0) / 1_000)));
        }
        stale.push((vec![name, &bound.binding.source, &bound.binding.feature], flag(current.is_none())));
    }

    text.gauge(metrics::SEATS_OUTSIDE, outside);
    text.gauge(metrics::SEATS_UNMATCHED, unmatched);
    text.gauge(metrics::SEATS_READING_AGE, ages);
    text.gauge(metrics::SEATS_READING_STALE, stale);
}
