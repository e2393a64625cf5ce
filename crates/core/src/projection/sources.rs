//! The status of sources: whether agents are polling them, which values are up to date, and when their licenses expire.

use std::collections::BTreeMap;

use super::messages::EXPIRY_DAYS;
use crate::domain::source::{Meter, Series, Source, SourceLicense};
use crate::domain::time::{Moment, NEVER};

/// Time for which a reading is current. Agents read every minute, but skip four minutes around a source's midnight.
pub const CURRENT_MS: u64 = 10 * 60_000;
const DAY_MS: u64 = 86_400_000;
/// A renewal that begins within this time after an expiry leaves no gap: vendors count in whole days.
pub const RENEWAL_MS: u64 = DAY_MS;

/// Returns true if no agent reports on the source any more.
#[must_use]
pub fn is_silent(source: &Source, now: Moment) -> bool {
    source.tried.plus_ms(CURRENT_MS) < now
}

/// Returns a meter's value, unless that is old or was never read.
#[must_use]
pub fn current(source: &Source, meter: &Meter, now: Moment) -> Option<u64> {
    let is_current = |series: &&Series| series.at.plus_ms(CURRENT_MS) >= now;
    source.series.get(&meter.name).filter(is_current).map(|series| series.latest)
}

/// Returns the meter with this name. Nodes sort the meters of a description before they propose it.
#[must_use]
pub fn meter_named<'a>(source: &'a Source, name: &str) -> Option<&'a Meter> {
    let meters = &source.description.meters;
    meters.binary_search_by(|meter| meter.name.as_str().cmp(name)).ok().map(|at| &meters[at])
}

/// Returns the licenses in use whose expiry lowers a limit. A license that expired long ago is included only if it was
/// the last to expire.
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

/// The combined limit of one meter's licenses over time.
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

/// Returns text from a source as a single line. License and meter names may contain line feeds and tabs.
#[must_use]
pub fn one_line(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}'), " ")
}

/// Returns true if a license has expired or expires within [`EXPIRY_DAYS`].
#[must_use]
pub fn is_due(license: &SourceLicense, now: Moment) -> bool {
    license.expires <= now.plus_ms(EXPIRY_DAYS * DAY_MS)
}
