//! The expiring licenses of the cluster and of its sources, with what is lost and how much of it was used.
//!
//! For example, if 10 seats drop to 6 and the daily peaks were 5, 7 and 9, the loss has a peak of 9 and 2 days above.
//!
//! A verdict here judges the limit that remains. The features of a source are summarized by contract. Limits use
//! `u64::MAX` for "unlimited".

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::allowance::Allowance;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::source::{MAX_METER_DAYS, Source, SourceLicense};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage;
use quartermaster_core::projection::accounting::verdict;
use quartermaster_core::projection::license::expiry::{
    Coverage, Loss, ending, ends_in_lockout, expiry, has_ended, is_long_past,
};
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::license::recent_use::RECENT_DAYS;
use quartermaster_core::projection::source::{RENEWAL_MS, has_features, lowerings};
use quartermaster_replica::View;

use super::super::period::count;
use super::{PastDemand, daily_percentiles, known_bytes};
use crate::native::handlers::license::acceptance;
use crate::native::handlers::source::watched;
use crate::native::schema::{ExpiringContract, ExpiringLicense, ExpiryLoss, NextLicense, Sufficiency, Verdict};

/// Returns the licenses that expire by `horizon`, soonest first. An expired license is included only if it still has a
/// loss, which means that no renewal has made up for it, and only for a month if that loss was accepted.
pub(super) fn expiring(past: &PastDemand<'_>, horizon: Moment) -> Vec<ExpiringLicense> {
    let mut all = of_cluster(past, horizon);
    all.extend(of_sources(past, horizon));
    all.sort_by(|one, other| (one.expires, &one.label).cmp(&(other.expires, &other.label)));
    all
}

/// Summarizes the features among these licenses by date and source.
pub(super) fn contracts(past: &PastDemand<'_>, licenses: &[ExpiringLicense]) -> Vec<ExpiringContract> {
    let waited_ms = |seat_type: &Name| {
        past.seats.get(seat_type).into_iter().flatten().map(|day| day.waited_ms).fold(0, u64::saturating_add)
    };
    // Waiting times are known only for the features that a seat type is bound to, whose jobs queue in this cluster.
    let bound = past.state.seats.bindings.types.iter();
    let waits: BTreeMap<(&str, &str), u64> =
        bound.map(|(name, bound)| ((&*bound.binding.source, &*bound.binding.feature), waited_ms(name))).collect();

    let mut all = BTreeMap::new();
    for license in licenses {
        let Some(source) = license.sources.first().filter(|name| has_features(&past.state.sources[name.as_str()]))
        else {
            continue;
        };
        let new =
            || ExpiringContract { source: source.clone(), expires: license.expires, ..ExpiringContract::default() };
        let contract = all.entry((license.expires, source)).or_insert_with(new);

        let labeled_verdict = license
            .verdict
            .clone()
            .map(|verdict| Verdict { reason: format!("{}: {}", license.label, verdict.reason), ..verdict });
        contract.verdict = worst(contract.verdict.iter().chain(&labeled_verdict));
        contract.features += 1;
        contract.reduced += u64::from(!license.losses.is_empty());
        contract.unobserved += u64::from(license.losses.iter().any(|loss| loss.peak.is_none()));
        contract.short.extend(license.losses.iter().filter(|loss| loss.peak > Some(loss.after)).cloned());
        if let Some(ms) = waits.get(&(source, &license.label)) {
            contract.waited_ms = Some(ms.saturating_add(contract.waited_ms.unwrap_or(0)));
        }
    }

    for contract in all.values_mut() {
        // The largest shortfall comes first.
        contract.short.sort_by_key(|loss| std::cmp::Reverse(loss.peak.unwrap_or(0) - loss.after));
    }
    all.into_values().collect()
}

/// Returns the worst verdict: "short" comes first, and "enough" last.
fn worst<'a>(verdicts: impl Iterator<Item = &'a Verdict>) -> Option<Verdict> {
    verdicts
        .min_by_key(|verdict| (verdict.result != Sufficiency::Short, verdict.result == Sufficiency::Enough))
        .cloned()
}

/// Returns the expiring licenses that are installed in this cluster.
fn of_cluster(past: &PastDemand<'_>, horizon: Moment) -> Vec<ExpiringLicense> {
    let all = past.state.licensing.licenses.values().map(AsRef::as_ref);
    let due: Vec<&License> = all.filter(|license: &&License| expiry(past.state, license) <= horizon).collect();
    let described = due.iter().zip(describe(past, &due));
    let listed = described.filter(|(license, shown)| {
        let is_closed =
            shown.acceptance.is_some() && is_long_past(past.state, license) && !ends_in_lockout(past.state, license);
        !has_ended(past.state, license) || !(shown.losses.is_empty() || is_closed)
    });
    listed.map(|(_, shown)| shown).collect()
}

/// Describes the expiries of installed licenses with the use of the last weeks, including today's.
pub(in crate::native) fn with_recent_use(view: &View, licenses: &[&License]) -> Vec<ExpiringLicense> {
    let today = view.state.calendar.today;
    let mut described = describe(
        &PastDemand::new(&view.state, &view.usage, Days { from: today.back(RECENT_DAYS), to: today }),
        licenses,
    );
    for loss in described.iter_mut().flat_map(|license| &mut license.losses) {
        // Without any reported use, the peak is unknown. The use may be on the vendor's own server.
        loss.peak = loss.peak.filter(|peak| *peak > 0);
    }
    described
}

fn describe(past: &PastDemand<'_>, licenses: &[&License]) -> Vec<ExpiringLicense> {
    let coverage = Coverage::new(past.state);
    let levels = LazyCell::new(|| usage::levels(past.state));
    let level = |name: &str| levels.get(name).copied();

    let described = licenses.iter().map(|&license| {
        let with_verdict = |loss| {
            let shown = own_loss(past, loss, &level);
            ExpiryLoss { verdict: Some(verdict::of_loss(past, &coverage, license, loss, shown.current)), ..shown }
        };
        let losses: Vec<_> = coverage.losses(license).into_iter().map(with_verdict).collect();
        let (expires, next) =
            ending(past.state, license).map_or((license.expires, None), |one| (one.expires, one.next));
        ExpiringLicense {
            id: hex::encode(license.id),
            label: license.label.to_string(),
            display_name: Some(display_name(license)).filter(|name| license.label != *name),
            sources: Vec::new(),
            expires: expires.into(),
            next: next.map(|next| NextLicense { id: hex::encode(next.id), from: next.starts.max(expires).into() }),
            verdict: worst(losses.iter().filter_map(|loss| loss.verdict.as_ref())),
            acceptance: acceptance::shown(past.state, &coverage, license),
            losses,
        }
    });
    described.collect()
}

/// Describes a loss of one of the cluster's licenses. `level` returns the current value of a quantity that slaves
/// report, such as shards.
fn own_loss(past: &PastDemand<'_>, loss: Loss<'_>, level: &dyn Fn(&str) -> Option<u64>) -> ExpiryLoss {
    let Loss { allowance, before, after } = loss;
    let [kind, name] = allowance.labels();
    let mut loss = new_loss(kind, name, allowance.to_string(), before, after);

    match allowance {
        Allowance::Quota(stack) => {
            let days = past.stacks.get(stack).map_or(&[][..], Vec::as_slice);
            loss.unit = "bytes".to_owned();
            loss.daily = daily_percentiles(&known_bytes(days));
            set_peak_and_days_above(&mut loss, &days.iter().map(|day| day.bytes).collect::<Vec<_>>());
        }
        Allowance::Seats(_) => set_peak_and_days_above(&mut loss, &past.peaks(name, |day| day.peak_held)),
        Allowance::Workers(_) => set_peak_and_days_above(&mut loss, &past.peaks(name, |day| day.peak_workers)),
        Allowance::Accounts => loss.current = Some(past.state.accounts.seats_taken),
        Allowance::Level(name) => loss.current = level(name),
        _not_measured => {}
    }
    loss
}

/// Returns the expiring licenses of sources. A license that several sources have is listed once, with a loss for each.
fn of_sources(past: &PastDemand<'_>, horizon: Moment) -> Vec<ExpiringLicense> {
    let state = past.state;
    // Only the licenses whose expiry lowers a limit cause a loss.
    let lowering_ids: BTreeMap<&Name, BTreeSet<&Name>> = state
        .sources
        .iter()
        .map(|(name, source)| (name, lowerings(source, state.now).map(|lowering| &lowering.license.id).collect()))
        .collect();
    let by_meter: BTreeMap<_, _> =
        state.sources.iter().map(|(name, source)| (name, source.description.licenses_by_meter())).collect();

    // Each copy is a source's name, the source, and the license as that source reports it.
    let due = watched(state).into_values().filter(|copies| copies[0].2.expires <= horizon);
    let listed = due.filter_map(|copies| {
        let license = copies[0].2;
        let lost = copies.iter().filter(|(name, _, copy)| lowering_ids[name].contains(&copy.id));
        let losses = lost.map(|&(name, source, copy)| {
            let loss = source_loss(past, name, source, copy, &by_meter[name][&copy.meter]);
            let is_shared = copies.len() > 1;
            let verdict = verdict::of_meter(past, (name, source), (&copy.meter, &copy.unit), loss.after, is_shared);
            ExpiryLoss { verdict: Some(verdict), ..loss }
        });
        let losses: Vec<_> = losses.collect();
        (license.expires > state.now || !losses.is_empty()).then(|| ExpiringLicense {
            id: license.id.to_string(),
            label: license.label.to_string(),
            display_name: None,
            sources: copies.iter().map(|(name, ..)| name.to_string()).collect(),
            expires: license.expires.into(),
            verdict: worst(losses.iter().filter_map(|loss| loss.verdict.as_ref())),
            next: None,
            acceptance: None,
            losses,
        })
    });
    listed.collect()
}

/// Returns the loss on the source `name`. `of_meter` holds all of the source's licenses for the same meter.
fn source_loss(
    past: &PastDemand<'_>,
    name: &str,
    source: &Source,
    license: &SourceLicense,
    of_meter: &[&SourceLicense],
) -> ExpiryLoss {
    let limit_at = |at: Moment| {
        let valid = of_meter.iter().filter(|other| (other.starts..other.expires).contains(&at));
        valid.map(|other| other.amount.unwrap_or(u64::MAX)).fold(0, u64::saturating_add)
    };
    let before = limit_at(license.expires.minus_ms(1));
    // A license that starts shortly afterwards counts as a renewal.
    let after = limit_at(license.expires.plus_ms(RENEWAL_MS).max(past.state.now));

    // A day on which the meter was not read is unknown rather than idle, so it is left out.
    let readings = source.series.get(&license.meter).into_iter().flat_map(|series| series.days.iter());
    let retained_days = past.period.from.max(past.state.calendar.today.back(MAX_METER_DAYS - 1))..=past.period.to;
    let days: Vec<u64> = readings.filter(|one| retained_days.contains(&one.day)).map(|one| one.used).collect();

    let mut loss = ExpiryLoss {
        source: Some(name.to_owned()),
        unit: license.unit.to_string(),
        daily: daily_percentiles(&days),
        ..new_loss("meter", &license.meter, format!("{} on {name}", license.meter), before, after)
    };
    set_peak_and_days_above(&mut loss, &days);
    loss
}

fn new_loss(kind: &str, name: &str, what: String, before: u64, after: u64) -> ExpiryLoss {
    ExpiryLoss {
        kind: kind.to_owned(),
        name: name.to_owned(),
        source: None,
        what,
        unit: String::new(),
        before: (before != u64::MAX).then_some(before),
        after,
        current: None,
        peak: None,
        days_above: None,
        daily: None,
        verdict: None,
    }
}

/// Compares the daily use with the limit that remains.
fn set_peak_and_days_above(loss: &mut ExpiryLoss, days: &[u64]) {
    loss.peak = days.iter().copied().max();
    loss.days_above = loss.peak.map(|_| count(days.iter().filter(|used| **used > loss.after).count()));
}
