//! The metrics about sources, and about the seat types that are bound to them.

use quartermaster_core::domain::state::State;
use quartermaster_core::projection::source_sharing::{Expiry, Sharing, all_expiries};
use quartermaster_core::projection::sources::{current, is_silent, is_unlicensed, one_line};
use quartermaster_replica::metrics::{self, Exposition, value};

use super::metrics_endpoint::yes;

pub(super) fn write(text: &mut Exposition, state: &State) {
    let sharing = Sharing::new(state);
    meters(text, state, &sharing);
    licenses(text, state, &sharing);
    verdicts(text, state);
    bindings(text, state);
}

fn meters<'a>(text: &mut Exposition, state: &'a State, sharing: &Sharing<'a>) {
    let [mut up, mut read, mut used, mut limits, mut covered, mut estimated] = [(); 6].map(|()| Vec::new());
    for (name, source) in &state.sources {
        up.push((vec![name, &source.kind], yes(source.problem.is_empty() && !is_silent(source, state.now))));
        read.extend(source.read.map(|at| (vec![name], value(at.seconds()))));
        estimated.extend(source.verdict.estimated.iter().map(|meter| (vec![name, meter], 1.0)));
        for (meter, is_covered) in sharing.meters(state, name, source) {
            let series = |number| (vec![name, &meter.name, &meter.unit], value(number));
            used.extend(current(source, meter, state.now).map(series));
            limits.extend(meter.limit.map(series));
            covered.extend(is_covered.then(|| (vec![name, &meter.name], 1.0)));
        }
    }
    text.gauge(metrics::SOURCE_UP, up);
    text.gauge(metrics::SOURCE_READ, read);
    text.gauge(metrics::SOURCE_USED, used);
    text.gauge(metrics::SOURCE_LIMIT, limits);
    text.gauge(metrics::SOURCE_METER_COVERED, covered);
    text.gauge(metrics::SOURCE_METER_ESTIMATED, estimated);
}

fn licenses(text: &mut Exposition, state: &State, sharing: &Sharing<'_>) {
    let [mut ends, mut repeats, mut used, mut limits] = [(); 4].map(|()| Vec::new());
    for Expiry { source: name, license, is_repeat, .. } in all_expiries(state) {
        let labels = vec![name.to_string(), license.id.to_string(), one_line(&license.label)];
        repeats.extend(is_repeat.then(|| (labels[..2].to_vec(), 1.0)));
        ends.push((labels, value(license.expires.seconds())));
    }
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

fn verdicts(text: &mut Exposition, state: &State) {
    let [mut unlicensed, mut violation, mut messages, mut warnings, mut limits] = [(); 5].map(|()| Vec::new());
    for (name, source) in &state.sources {
        let verdict = &source.verdict;
        unlicensed.push((vec![name], yes(is_unlicensed(source, state.now))));
        violation.push((vec![name], yes(verdict.violation)));
        messages.push((vec![name], value(verdict.messages.iter().filter(|one| one.needs_attention).count() as u64)));
        for one in &verdict.warnings {
            warnings.push((vec![name, &one.meter], value(one.count)));
            limits.extend(one.limit.map(|limit| (vec![name, &one.meter], value(limit))));
        }
    }
    text.gauge(metrics::SOURCE_UNLICENSED, unlicensed);
    text.gauge(metrics::SOURCE_VIOLATION, violation);
    text.gauge(metrics::SOURCE_MESSAGES, messages);
    text.gauge(metrics::SOURCE_WARNINGS, warnings);
    text.gauge(metrics::SOURCE_WARNINGS_LIMIT, limits);
}

fn bindings(text: &mut Exposition, state: &State) {
    let [mut outside, mut unmatched, mut ages, mut stale] = [(); 4].map(|()| Vec::new());
    for (name, bound) in &state.seats.bindings.types {
        let current = bound.current(state.now);
        outside.extend(current.map(|count| (vec![name], value(count.outside))));
        unmatched.extend(current.map(|count| (vec![name], value(count.unmatched))));
        ages.extend(bound.count.map(|count| (vec![name], value(state.now.0.saturating_sub(count.at.0) / 1_000))));
        stale.push((vec![name, &bound.binding.source, &bound.binding.feature], yes(current.is_none())));
    }
    text.gauge(metrics::SEATS_OUTSIDE, outside);
    text.gauge(metrics::SEATS_UNMATCHED, unmatched);
    text.gauge(metrics::SEATS_READING_AGE, ages);
    text.gauge(metrics::SEATS_READING_STALE, stale);
}
