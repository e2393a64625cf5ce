//! How sources stand: whether they are read, which of their values are current, and which expiries matter.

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

/// The meter whose limit a license gives, if the source uses it.
#[must_use]
pub fn meter_of<'a>(source: &'a Source, license: &SourceLicense) -> Option<&'a Meter> {
    source.description.meters.iter().find(|meter| meter.name == license.meter)
}

/// The licenses in use whose expiry lowers a limit. One that expired long ago is among them only if it was the last.
pub fn expiries(source: &Source, now: Moment) -> impl Iterator<Item = &SourceLicense> {
    source.description.licenses.iter().filter(move |license| {
        let alike = || source.description.licenses.iter().filter(|other| other.meter == license.meter);
        let limit_at = |at| -> u128 {
            let valid = alike().filter(|other| other.starts <= at && at < other.expires);
            valid.map(|other| u128::from(other.amount.unwrap_or(u64::MAX))).sum()
        };
        let is_recent = license.expires.plus_ms(EXPIRY_DAYS * DAY_MS) > now;
        let later = license.expires.plus_ms(RENEWAL_MS).max(now);
        license.expires != NEVER
            && meter_of(source, license).is_some()
            && (is_recent || alike().all(|other| other.expires <= license.expires))
            && limit_at(later) < limit_at(license.expires.minus_ms(1))
    })
}

/// Whether a license expires within [`EXPIRY_DAYS`], or has.
#[must_use]
pub fn is_due(license: &SourceLicense, now: Moment) -> bool {
    license.expires <= now.plus_ms(EXPIRY_DAYS * DAY_MS)
}
