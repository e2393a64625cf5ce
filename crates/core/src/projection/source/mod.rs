//! The status of sources: whether agents are polling them, which values are up to date, and when their licenses expire.
//!
//! Each license of a source adds to the limit of one meter.

pub mod mirror;
pub mod sharing;

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::api::SourceState;
use quartermaster_types::duration::DAY_MS;

use crate::domain::name::Name;
use crate::domain::source::survey::{Holding, holders_of};
use crate::domain::source::{Meter, Series, Source, SourceLicense};
use crate::domain::time::{Moment, NEVER};
use crate::projection::license::expiry::EXPIRY_DAYS;

/// Time for which a reading is current. Agents read every minute, but skip four minutes around a source's midnight.
pub const CURRENT_MS: u64 = 10 * 60_000;
/// A renewal that begins within this time after an expiry leaves no gap: vendors count in whole days.
pub const RENEWAL_MS: u64 = DAY_MS;
/// A license that starts within this time before another one expires is taken to be its renewal. A contract can have
/// thousands of features, so nobody could accept each drop, as is done for installed licenses.
const EARLY_RENEWAL_MS: u64 = 90 * DAY_MS;
/// Number of days whose usage must fit into an early renewal.
const PEAK_DAYS: usize = 7;
/// The percentage of its limit at which a meter is nearly full.
pub const NEARLY_FULL: u128 = 90;

/// Returns true if the source's meters are features, of which one contract may have thousands.
#[must_use]
pub fn has_features(source: &Source) -> bool {
    quartermaster_types::api::SourceKind::from(source.kind.as_str()).has_features()
}

/// Returns true if no agent reports on the source any more.
#[must_use]
pub fn is_silent(source: &Source, now: Moment) -> bool {
    source.tried.plus_ms(CURRENT_MS) < now
}

/// Returns true if the server has no valid license in use, either by its own verdict or by the licenses' dates. A source
/// that has never been read is not known to be unlicensed.
#[must_use]
pub fn is_unlicensed(source: &Source, now: Moment) -> bool {
    let is_valid = |license: &SourceLicense| {
        (license.starts..license.expires).contains(&now) && source.description.meter(&license.meter).is_some()
    };
    let licenses = &source.description.licenses;
    let is_known = source.problem.is_empty() || !licenses.is_empty();
    source.verdict.unlicensed || (is_known && !licenses.iter().any(is_valid))
}

/// Returns the state of a source. `Silent` and `Failing` take precedence, because the others need a current reading.
#[must_use]
pub fn state_of(source: &Source, now: Moment) -> SourceState {
    if is_silent(source, now) {
        SourceState::Silent
    } else if !source.problem.is_empty() {
        SourceState::Failing
    } else if is_unlicensed(source, now) {
        SourceState::Unlicensed
    } else if source.verdict.violation {
        SourceState::Violation
    } else {
        SourceState::Ok
    }
}

/// Returns a predicate for the meters that need no alert of their own, because another alert about the source has the
/// same cause. That is true of all meters if the server is unlicensed or in violation. It is also true of a meter with
/// no license, such as a pool, if a licensed meter of the same unit has at least as much usage and as severe an alert.
///
/// For example, a stack at 95 of 100 GB covers a pool at 48 of 50 GB. It does not cover a pool at 55 of 50 GB, because
/// that pool is over its limit and the stack is not.
pub fn is_covered(source: &Source, now: Moment) -> impl Fn(&Meter) -> bool {
    let covers_all = source.verdict.violation || is_unlicensed(source, now);
    let licensed: BTreeSet<&Name> = source.description.licenses.iter().map(|license| &license.meter).collect();

    // Find the highest reading among the licensed meters, by unit and by whether the meter is over its limit.
    let mut highest: BTreeMap<(&str, bool), u64> = BTreeMap::new();
    for meter in source.description.meters.iter().filter(|meter| licensed.contains(&meter.name)) {
        if let Some(reading) = high_reading(source, meter, now) {
            let used = highest.entry((meter.unit.as_str(), reading.is_over)).or_default();
            *used = reading.used.max(*used);
        }
    }

    move |meter: &Meter| {
        if covers_all {
            return true;
        }
        if licensed.contains(&meter.name) {
            return false;
        }
        let Some(part) = high_reading(source, meter, now) else { return false };

        let [highest_over, highest_near] =
            [true, false].map(|is_over| highest.get(&(meter.unit.as_str(), is_over)).copied());
        let whole = if part.is_over { highest_over } else { highest_over.max(highest_near) };
        whole.is_some_and(|whole| whole >= part.used)
    }
}

/// The current value of a meter that is near or over its limit.
struct HighReading {
    used: u64,
    is_over: bool,
}

fn high_reading(source: &Source, meter: &Meter, now: Moment) -> Option<HighReading> {
    let used = current(source, meter, now)?;
    let limit = meter.limit?;
    let is_high = u128::from(used) * 100 > u128::from(limit) * NEARLY_FULL;
    is_high.then_some(HighReading { used, is_over: used > limit })
}

/// Returns the highest value that a daily meter had on its latest day, if it is above the current value.
#[must_use]
pub fn fell_from(source: &Source, meter: &Meter, now: Moment) -> Option<u64> {
    if !meter.daily {
        return None;
    }

    let used = current(source, meter, now)?;
    source.series.get(&meter.name)?.days.last().map(|day| day.used).filter(|peak| *peak > used)
}

/// Returns a meter's value, unless that is old or was never read.
#[must_use]
pub fn current(source: &Source, meter: &Meter, now: Moment) -> Option<u64> {
    let is_current = |series: &&Series| series.at.plus_ms(CURRENT_MS) >= now;
    source.series.get(&meter.name).filter(is_current).map(|series| series.latest)
}

/// Returns a function that gives the seats that a source has issued of a feature. It gives `None` if they are unlimited
/// or unknown, and 0 once the server no longer has the feature.
pub fn issued(source: &Source, now: Moment) -> impl Fn(&str) -> Option<u64> {
    let valid = source.description.licenses.iter().filter(|license| license.expires > now);
    let licensed: BTreeSet<&str> = valid.map(|license| license.meter.as_str()).collect();

    move |feature| {
        // The feature of one vendor daemon, `NAME@DAEMON`, has the licenses of `NAME`.
        let is_licensed =
            licensed.contains(feature) || feature.rsplit_once('@').is_some_and(|(name, _)| licensed.contains(name));
        let is_missing = source.series.get(feature).is_some_and(|series| Some(series.at) < source.read);
        match source.description.meter(feature) {
            Some(meter) if is_licensed || !is_missing => meter.limit,
            _ => Some(0),
        }
    }
}

/// Returns the seats of a feature that are checked out. They are unknown if the last reading lacks the feature, because
/// its vendor daemon may be down.
#[must_use]
pub fn checked_out(source: &Source, meter: &Meter, now: Moment) -> Option<u64> {
    let is_in_last_reading = source.series.get(&meter.name).map(|series| series.at) == source.read;
    if is_in_last_reading { current(source, meter, now) } else { None }
}

/// Returns the seats of a feature that the server lists as held in this way, if they are known.
#[must_use]
pub fn listed_seats(source: &Source, meter: &Meter, holding: Holding, now: Moment) -> Option<u64> {
    let is_known = checked_out(source, meter, now).is_some() && source.survey.values.contains_key(&meter.name);
    let holders = holders_of(&source.survey.holders, &meter.name).filter(|(holder, _)| holder.holding == holding);
    is_known.then(|| holders.map(|(_, seats)| seats).fold(0, u64::saturating_add))
}

/// The lowering of a meter's limit by the expiry of a license.
pub struct Lowering<'a> {
    pub license: &'a SourceLicense,
    /// The limits before and after the expiry. `u64::MAX` stands for "unlimited".
    pub limits: [u64; 2],
    /// True if it only ends the overlap with an early renewal, into which the recent usage fits.
    pub is_renewed: bool,
}

/// Returns the licenses whose [lowering](lowerings) of a limit needs a warning.
pub fn expiries(source: &Source, now: Moment) -> impl Iterator<Item = &SourceLicense> {
    lowerings(source, now).filter(|lowering| !lowering.is_renewed).map(|lowering| lowering.license)
}

/// Returns the expiries of licenses in use that lower a limit. A license that expired long ago is included only if it was
/// the last to expire. The end of an overlap with an early renewal only counts while it is ahead.
pub fn lowerings(source: &Source, now: Moment) -> impl Iterator<Item = Lowering<'_>> {
    let in_use = source
        .description
        .licenses_by_meter()
        .into_iter()
        .filter(|(meter, _)| source.description.meter(meter).is_some());
    let timelines: BTreeMap<&str, Timeline> =
        in_use.map(|(meter, all)| (meter.as_str(), Timeline::new(&all))).collect();

    // An old expiry is only reported if it was the last one of its meter. A source with features often still lists
    // those that were dropped on purpose, so there it must be the last one of the whole source.
    let last_of_all =
        if has_features(source) { timelines.values().map(|timeline| timeline.last_expiry).max() } else { None };

    source.description.licenses.iter().filter_map(move |license| {
        let timeline = timelines.get(license.meter.as_str())?;
        let is_recent = license.expires.plus_ms(EXPIRY_DAYS * DAY_MS) > now;
        let is_last = license.expires == last_of_all.unwrap_or(timeline.last_expiry);
        if license.expires == NEVER || !(is_recent || is_last) {
            return None;
        }

        // Nothing is lost if the limit is back at its old value a day after the expiry, or by now if that is later.
        let remaining = timeline.limit_at(license.expires.plus_ms(RENEWAL_MS).max(now));
        let before = timeline.limit_at(license.expires.minus_ms(1));
        if remaining >= before {
            return None;
        }

        // The limit drops. Check whether it only returns to what it was before an early renewal began.
        let before_overlap = license.expires.minus_ms(EARLY_RENEWAL_MS).max(license.starts);
        let is_renewed = remaining >= timeline.limit_at(before_overlap)
            && (license.expires <= now || remaining >= i128::from(recent_peak(source, &license.meter)));
        let limits = [before, remaining].map(|limit| u64::try_from(limit).unwrap_or(u64::MAX));
        (!is_renewed || license.expires > now).then_some(Lowering { license, limits, is_renewed })
    })
}

/// Returns a meter's highest value on the last days with a reading.
fn recent_peak(source: &Source, meter: &Name) -> u64 {
    let days = source.series.get(meter).into_iter().flat_map(|series| series.days.iter().rev());
    days.take(PEAK_DAYS).map(|day| day.used).max().unwrap_or(0)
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
            // A license without an amount is unlimited. `i128` can hold the sum of several of those.
            let amount = i128::from(license.amount.unwrap_or(u64::MAX));
            steps.extend([(license.starts, amount), (license.expires, -amount)]);
        }
        steps.sort_unstable();

        // Replace each change with the running total.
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
