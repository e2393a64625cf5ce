//! Licenses that cannot be installed again, because they were revoked or superseded by a later revision.
//!
//! Installing revision 3 of a series removes revision 2, and bars it from then on. Two stored names are easy to
//! confuse: `License::issue` is the id that the issuer gave the license, whereas `Term::Issue` and `Licensing::issues`
//! hold revision numbers.

use super::{Format, License, LicenseId, Term, in_force};
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of revoked licenses. Revocation corrects an issuer's mistakes, so it is rare.
const MAX_REVOKED: usize = 10_000;
/// Maximum number of licenses whose latest revision is remembered.
const MAX_SERIES: usize = 10_000;

/// Refuses a license that was revoked, or superseded by a later revision.
pub(in crate::domain) fn check(state: &State, license: &License) -> Result<(), Refusal> {
    let series = (license.format, license.issue.clone());
    if state.licensing.revoked.contains(&license.id) || state.licensing.revoked_series.contains(&series) {
        return Err(Refusal::LicenseRevoked { license: license.id });
    }

    // A native license without a number is revision 0 of its series.
    if state.rules.has_extended_licenses()
        && !license.is_numbered()
        && let Some(series) = license.series()
        && let Some(newest) = state.licensing.issues.get(&(license.format, series))
    {
        return Err(Refusal::LicenseSuperseded { number: 0, newest: *newest });
    }

    for (series, number) in issues(license) {
        match state.licensing.issues.get(&series) {
            Some(newest) if number < *newest => return Err(Refusal::LicenseSuperseded { number, newest: *newest }),
            None if state.licensing.issues.len() >= MAX_SERIES => {
                return Err(Refusal::TooMany { what: Word::LICENSE_SERIES, limit: MAX_SERIES as u64 });
            }
            Some(_) | None => {}
        }
    }
    Ok(())
}

/// Returns the license's series and revision numbers.
fn issues(license: &License) -> impl Iterator<Item = ((Format, Name), u64)> + '_ {
    license.terms.iter().filter_map(|term| match term {
        Term::Issue(issue) => Some(((license.format, issue.series.clone()), issue.number)),
        Term::Meter(_) | Term::Seats(_) | Term::Accounts(_) | Term::SeatLimits(_) => None,
        Term::Level(_) | Term::Features(_) | Term::Cluster(_) | Term::Program(_) => None,
    })
}

/// Returns the installed licenses that this one supersedes.
pub(in crate::domain) fn superseded<'a>(state: &'a State, license: &License) -> Vec<&'a License> {
    let own_series = if state.rules.has_extended_licenses() && license.is_numbered() { license.series() } else { None };

    let is_superseded = |other: &License| {
        // A numbered native license replaces its whole series. A later revision cannot be present at this point, and a
        // revision that was signed twice must not count twice.
        if own_series.is_some() {
            return other.id != license.id && other.issue == license.issue && other.series() == own_series;
        }
        is_lower_revision(other, license)
    };
    state.licensing.licenses.values().map(AsRef::as_ref).filter(|other| is_superseded(other)).collect()
}

/// Returns true if `old` has a lower number than `new` in one of its series.
pub(super) fn is_lower_revision(old: &License, new: &License) -> bool {
    issues(old)
        .any(|(old_series, old_number)| issues(new).any(|(series, number)| series == old_series && old_number < number))
}

/// Revokes a license permanently, whether or not it is installed. With `series`, the license must be installed, and all
/// licenses with the same issuer-assigned id are revoked too.
pub(in crate::domain) fn revoke(state: &State, id: &LicenseId, series: bool) -> Result<Vec<Event>, Refusal> {
    let installed = state.licensing.licenses.get(id);
    let in_series = installed.filter(|license| series && !license.issue.is_empty());
    let revoked_series = in_series.map(|license| (license.format, license.issue.clone()));
    if installed.is_some_and(|license| license.key.is_none()) || (series && revoked_series.is_none()) {
        return Err(Refusal::NoSuchLicense { license: hex::encode(id).into() });
    }

    if state.licensing.revoked.contains(id) && revoked_series.is_none() {
        return Ok(vec![]);
    }
    if state.licensing.revoked.len() >= MAX_REVOKED {
        return Err(Refusal::TooMany { what: Word::REVOKED_LICENSES, limit: MAX_REVOKED as u64 });
    }

    let mut events = vec![Event::LicenseRevoked { license: *id, series: revoked_series.clone() }];
    let is_revoked =
        |license: &License| license.id == *id || revoked_series == Some((license.format, license.issue.clone()));
    for license in state.licensing.licenses.values().filter(|license| is_revoked(license)) {
        events.extend(super::removal(state, license));
        events.extend(in_force::fall_back(state, license));
    }
    Ok(events)
}

pub(in crate::domain) fn revoked(state: &mut State, id: &LicenseId, series: Option<&(Format, Name)>) {
    state.licensing.revoked.insert(*id);
    if let Some(series) = series {
        state.licensing.revoked_series.insert(series.clone());
    }
}

/// Remembers the latest revision of each series.
pub(in crate::domain) fn installed(state: &mut State, license: &License) {
    for (series, number) in issues(license) {
        let newest = state.licensing.issues.get(&series).copied().unwrap_or(0).max(number);
        state.licensing.issues.insert(series, newest);
    }
}
