//! What a status program reports about a license server, and the parsing that several formats share.
//!
//! Here, a *pool* is one batch of a feature's seats, and is *uncounted* if it has no limit.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use quartermaster_types::api::{FeatureHolder, Holding, SourceProblem};

/// The parsed output of a status program.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The features by name.
    pub features: BTreeMap<String, Feature>,
    /// A line that says that a part of the server is down, in which case features may be missing.
    pub outage: Option<String>,
    /// The lines that were not fully understood. They may contain user names.
    pub unclear: Vec<String>,
    /// The features whose seats are the sum of several servers or vendor daemons.
    pub summed: BTreeSet<String>,
    /// The seats of each FlexNet vendor daemon.
    pub by_daemon: ByDaemon,
    /// True if only two of three redundant servers are up.
    pub lacks_redundancy: bool,
}

/// Maps the name of a counted feature to its seats in each vendor daemon.
pub type ByDaemon = BTreeMap<String, BTreeMap<String, Feature>>;

/// The reason why a status program's output has no counts.
#[derive(Debug, PartialEq, Eq)]
pub struct StatusError {
    pub(crate) problem: SourceProblem,
    pub(crate) reason: String,
}

impl From<String> for StatusError {
    fn from(reason: String) -> StatusError {
        StatusError { problem: SourceProblem::Unreadable, reason }
    }
}

/// The usage of one feature.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Feature {
    /// The number of seats; `None` if it is unlimited or unknown.
    pub issued: Option<u64>,
    /// The number of seats that are in use or reserved; `None` if it is unknown.
    pub used: Option<u64>,
    /// The checkouts, idle reservations and queued requests.
    pub holders: Vec<FeatureHolder>,
    /// The licenses that provide the seats.
    pub expiries: Expiries,
}

/// Maps the last valid day to the number of seats that expire after it. The key is `None` for seats that never expire,
/// and the value is `None` if their number is unlimited or unknown.
pub type Expiries = BTreeMap<Option<Date>, Option<u64>>;

impl Feature {
    /// Returns the number of seats in use without the idle reservations, if it is known.
    #[must_use]
    pub fn checked_out(&self) -> Option<u64> {
        let reserved = self.holders.iter().filter(|holder| holder.state == Holding::Reserved);
        Some(reserved.map(|holder| holder.seats).fold(self.used?, u64::saturating_sub))
    }

    /// Limits the licenses to the issued seats. A license file also lists lines that have expired, were superseded or
    /// start later, so the seats are assigned to the lines that last longest. Unlimited lines get what remains.
    ///
    /// For example, 10 seats are issued, and the file lists 8 until 2028, 5 until 2027 and 4 until 2026. The result is
    /// 8 until 2028 and 2 until 2027.
    pub(super) fn reconcile_expiries(&mut self) {
        let Some(mut unassigned) = self.issued.filter(|issued| *issued > 0) else { return };
        let mut longest_first = Vec::from_iter(std::mem::take(&mut self.expiries));
        longest_first
            .sort_by_key(|(last_day, seats)| (seats.is_none(), std::cmp::Reverse(last_day.unwrap_or(Date::MAX))));

        for (last_day, seats) in longest_first {
            let seats = seats.unwrap_or(unassigned).min(unassigned);
            if seats > 0 {
                self.expiries.insert(last_day, Some(seats));
            }
            unassigned -= seats;
        }
    }
}

/// Returns a holder whose user and start time are unknown.
pub(super) fn holder(state: Holding, name: &str, seats: u64) -> FeatureHolder {
    FeatureHolder { state, seats, name: name.to_owned(), ..FeatureHolder::default() }
}

impl Status {
    /// Adds the counts of one server or pool to a feature, and returns the feature unless the pool is ignored.
    ///
    /// Counted pools take precedence over uncounted ones, which are normally locked to one host. Both take precedence over
    /// pools with an error, which grant nothing.
    pub(super) fn add(&mut self, name: &str, issued: Option<u64>, used: Option<u64>) -> Option<&mut Feature> {
        let feature = self.features.entry(name.to_owned()).or_default();
        // A counted pool has both numbers, an uncounted one only `used`, and one with an error has neither.
        let new_rank = (issued.is_some(), used.is_some());
        let known_rank = (feature.issued.is_some(), feature.used.is_some());
        match new_rank.cmp(&known_rank) {
            Ordering::Less => return None,
            Ordering::Greater => *feature = Feature { issued, used, ..Feature::default() },
            Ordering::Equal => {
                feature.issued = sum(feature.issued, issued);
                feature.used = sum(feature.used, used);
            }
        }
        Some(feature)
    }

    /// Fails unless the usage of at least one feature is known.
    pub(super) fn finish(self) -> Result<Status, StatusError> {
        if self.features.values().any(|feature| feature.used.is_some()) {
            return Ok(self);
        }

        Err(match (self.outage, self.unclear.first()) {
            // Both lmstat and rlmstat print such a line if they cannot query the server.
            (Some(reason), _) if reason.starts_with("Error") => {
                StatusError { problem: SourceProblem::Unreachable, reason }
            }
            (Some(reason), _) => reason.into(),
            (None, Some(line)) => format!("cannot parse the line `{line}`").into(),
            (None, None) => "the output has no feature with a count".to_owned().into(),
        })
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
