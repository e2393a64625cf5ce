//! How sources stand: whether they are read, which of their values are current, and which expiries matter.

use std::collections::BTreeMap;

use super::messages::EXPIRY_DAYS;
use crate::domain::source::{Meter, Series, Source, SourceLicense};
use crate::domain::time::{Moment, NEVER};

/// For how long a reading is current: agents read each minute, and leave out four around a source's midnight.
pub const CURRENT_MS: u64 = 10 * 60_000;
const DAY_MS: u64 = 86_400_000;
/// A renewal that begins within this time after an expiry leaves no gap: vendors count in whole days.
const RENEWAL_MS: u64 = DAY_MS;

/// Whether no agent reports on it any more.
#[must_use]
pub fn is_silent(source: &Source, now: Moment) -> bool {
    source.tried.plus_ms(CURRENT_MS) < now
}

/// A meter's value, unless that is old or was never read.
#[must_use]
pub fn current(source: &Source, meter: &Meter, now: Moment) -> Option<u64> {
    let is_current = |series: &&Series| series.at.plus_ms(CURRENT_MS) >= now;
    source.series.get(&meter.name).filter(is_current).map(|series| series.latest)
}

/// The meter with this name. Nodes sort the meters of a description before they propose it.
#[must_use]
pub fn meter_named<'a>(source: &'a Source, name: &str) -> Option<&'a Meter> {
    let meters = &source.description.meters;
    meters.binary_search_by(|meter| meter.name.as_str().cmp(name)).ok().map(|at| &meters[at])
}

/// The licenses in use whose expiry lowers a limit. One that expired long ago is among them only if it was the last.
pub fn expiries(source: &Source, now: Moment) -> impl Iterator<Item = &SourceLicense> {
    let mut by_meter: BTreeMap<&str, Vec<&SourceLicense>> = BTreeMap::new();
    for license in &source.description.licenses {
        by_meter.entry(&license.meter).or_default().push(license);
    }
    let in_use = by_meter.into_iter().filter(|(meter, _)| meter_named(source, meter).is_some());
    let timelines: BTreeMap<&str, Timeline> = in_use.map(|(meter, all)| (meter, Timeline::new(&all))).collect();
    source.description.licenses.iter().filter(move |license| {
        let Some(timeline) = timelines.get(license.meter.as_str()) else { return false };
        let is_recent = license.expires.plus_ms(EXPIRY_DAYS * DAY_MS) > now;
        let later = license.expires.plus_ms(RENEWAL_MS).max(now);
        license.expires != NEVER
            && (is_recent || license.expires == timeline.last_expiry)
            && timeline.limit_at(later) < timeline.limit_at(license.expires.minus_ms(1))
    })
}

/// What the licenses of one meter give together over time.
struct Timeline {
    /// The limit from each moment on at which a license starts or expires, in order.
    steps: Vec<(Moment, i128)>,
    last_expiry: Moment,
}

impl Timeline {
    fn new(licenses: &[&SourceLicense]) -> Timeline {
        let mut steps = Vec::new();
        for license in licenses.iter().filter(|license| license.starts < license.expires) {
            let amount = i128::from(license.amount.unwrap_or(u64::MAX));
            steps.extend([(license.starts, amount), (license.expires, -amount)]);
        }
        steps.sort_unstable();
        let mut limit = 0;
        for (_, step) in &mut steps {
            limit += *step;
            *step = limit;
        }
        Timeline { steps, last_expiry: licenses.iter().map(|license| license.expires).max().unwrap_or_default() }
    }

    fn limit_at(&self, at: Moment) -> i128 {
        self.steps[..self.steps.partition_point(|(from, _)| *from <= at)].last().map_or(0, |(_, limit)| *limit)
    }
}

/// A text of a source on one line. Its licenses and meters may have line feeds and tabs in their names.
#[must_use]
pub fn one_line(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}'), " ")
}

/// Whether a license expires within [`EXPIRY_DAYS`], or has.
#[must_use]
pub fn is_due(license: &SourceLicense, now: Moment) -> bool {
    license.expires <= now.plus_ms(EXPIRY_DAYS * DAY_MS)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::domain::source::Description;

    /// The definition of [`expiries`], which takes quadratic time.
    fn lowers_limit(all: &[SourceLicense], license: &SourceLicense, now: Moment) -> bool {
        let alike = || all.iter().filter(|other| other.meter == license.meter);
        let limit_at = |at| -> u128 {
            let valid = alike().filter(|other| other.starts <= at && at < other.expires);
            valid.map(|other| u128::from(other.amount.unwrap_or(u64::MAX))).sum()
        };
        license.expires != NEVER
            && (license.expires.plus_ms(EXPIRY_DAYS * DAY_MS) > now || alike().all(|it| it.expires <= license.expires))
            && limit_at(license.expires.plus_ms(DAY_MS).max(now)) < limit_at(license.expires.minus_ms(1))
    }

    #[test]
    fn expiries_agree_with_their_definition() {
        let mut seed = 1_u64;
        let mut below = |end: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) % end
        };
        let meter = |name: &str| Meter { name: name.into(), unit: "".into(), daily: false, limit: None };
        for _ in 0..500 {
            let license = |id: u64| SourceLicense {
                id: id.to_string().into(),
                label: "".into(),
                kind: "".into(),
                starts: Moment(below(8) * 10 * DAY_MS),
                expires: if below(9) == 0 { NEVER } else { Moment(below(12) * 10 * DAY_MS) },
                meter: below(3).to_string().into(),
                amount: below(4).checked_sub(1),
                unit: "".into(),
            };
            let licenses: Vec<_> = (0..9).map(license).collect();
            let description = Description { licenses: licenses.clone(), meters: vec![meter("0"), meter("1")] };
            let source = Source { description: Arc::new(description), ..Source::default() };
            let now = Moment(below(150) * DAY_MS);
            let expected = licenses.iter().filter(|one| one.meter != "2" && lowers_limit(&licenses, one, now));
            assert!(expiries(&source, now).eq(expected), "{licenses:?} at {now}");
        }
    }
}
