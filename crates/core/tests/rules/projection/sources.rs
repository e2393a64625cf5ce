//! Expiry warnings for the licenses of sources.

use std::sync::Arc;

use quartermaster_core::domain::source::{Description, Meter, Source, SourceLicense};
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::projection::license::expiry::EXPIRY_DAYS;
use quartermaster_core::projection::source::expiries;

const DAY_MS: u64 = 86_400_000;

/// The definition of [`expiries`] for a source without usage, which takes quadratic time.
fn lowers_limit(all: &[SourceLicense], license: &SourceLicense, now: Moment) -> bool {
    let alike = || all.iter().filter(|other| other.meter == license.meter);
    let limit_at = |at| -> u128 {
        let valid = alike().filter(|other| other.starts <= at && at < other.expires);
        valid.map(|other| u128::from(other.amount.unwrap_or(u64::MAX))).sum()
    };
    let remaining = limit_at(license.expires.plus_ms(DAY_MS).max(now));
    license.expires != NEVER
        && (license.expires.plus_ms(EXPIRY_DAYS * DAY_MS) > now || alike().all(|it| it.expires <= license.expires))
        && remaining < limit_at(license.expires.minus_ms(1))
        && remaining < limit_at(license.expires.minus_ms(90 * DAY_MS).max(license.starts))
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
