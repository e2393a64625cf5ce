//! What a status program reports about a license server, and the parsing that several formats share.

use std::collections::BTreeMap;

use jiff::civil::Date;

/// The parsed output of a status program.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The features by name.
    pub features: BTreeMap<String, Feature>,
    /// A line that says that a part of the server is down, in which case features may be missing.
    pub outage: Option<String>,
}

/// The usage of one feature.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Feature {
    /// The number of seats; `None` if it is unlimited or unknown.
    pub issued: Option<u64>,
    /// The number of seats that are in use or reserved; `None` if it is unknown.
    pub used: Option<u64>,
    /// The seats in use by host. Seats whose host is unclear are omitted.
    pub hosts: BTreeMap<String, u64>,
    /// The licenses that provide the seats.
    pub expiries: Expiries,
}

/// Numbers of seats by the last day on which they are valid. A day of `None` means that they never expire, and a number
/// of `None` that it is unlimited.
pub type Expiries = BTreeMap<Option<Date>, Option<u64>>;

impl Feature {
    pub(super) fn add_holder(&mut self, host: &str, seats: u64) {
        let sum = self.hosts.entry(host.to_owned()).or_default();
        *sum = sum.saturating_add(seats);
    }
}

impl Status {
    /// Adds the counts of one server or pool to a feature, and returns the feature.
    pub(super) fn add(&mut self, name: &str, issued: Option<u64>, used: Option<u64>) -> &mut Feature {
        let empty = || Feature { issued: Some(0), used: Some(0), ..Feature::default() };
        let feature = self.features.entry(name.to_owned()).or_insert_with(empty);
        feature.issued = sum(feature.issued, issued);
        feature.used = sum(feature.used, used);
        feature
    }

    /// Fails unless the usage of at least one feature is known.
    pub(super) fn finish(self) -> Result<Status, String> {
        if self.features.values().any(|feature| feature.used.is_some()) {
            Ok(self)
        } else {
            Err(self.outage.unwrap_or_else(|| "the output has no feature with a count".to_owned()))
        }
    }
}

pub(super) fn add_expiry(expiries: &mut Expiries, last_day: Option<Date>, seats: Option<u64>) {
    let total = expiries.entry(last_day).or_insert(Some(0));
    *total = sum(*total, seats);
}

fn sum(left: Option<u64>, right: Option<u64>) -> Option<u64> {
    Some(left?.saturating_add(right?))
}

/// Parses an expiry date such as `31-dec-2027`. The inner value is `None` for `permanent` and for the year 0.
pub(super) fn expiry(text: &str) -> Option<Option<Date>> {
    const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
    let text = text.to_ascii_lowercase();
    if text.starts_with("permanent") {
        return Some(None);
    }
    let (day, rest) = text.split_once('-')?;
    let (month, year) = rest.split_once('-')?;
    let (month, _) = (1..).zip(MONTHS).find(|(_, name)| *name == month)?;
    match year.parse().ok()? {
        0 => Some(None),
        year @ 1970.. => Date::new(year, month, day.parse().ok()?).ok().map(Some),
        _ => None,
    }
}
