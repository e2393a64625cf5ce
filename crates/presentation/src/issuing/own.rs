//! Plans the operator's own quota and seats.
//!
//! The quota and each seat type get a license of their own, which is recognized by its label and owner, whichever key has
//! signed it. Issuing it again replaces that license, so an amount is set instead of being added to.

use std::collections::BTreeSet;

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::name::is_name;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_signing::claims::{Bound, ClaimsFile, parse_time};
use quartermaster_types::api::{License, LicenseState, Term, Timestamp};
use quartermaster_types::quantity::{self, counted, exact};
use serde_json::{Map, json};

use super::{Obstacle, ObstacleKind, Outcome, UnsignedLicense, plain};
use crate::health::option;

/// The owner of every self-issued license. Licenses with another owner are never replaced.
pub const OWNER: &str = "self-issued";
/// The stack that a quota is added to.
pub(super) const STACK: &str = "enterprise";

/// The entitlement of one self-issued license.
#[derive(Debug, Clone)]
pub enum Amount {
    Quota(u64),
    Seats(String, u64),
}

/// A requested amount, with the self-issued licenses that are already installed for it.
pub struct Target<'a> {
    pub amount: Amount,
    pub expires: Option<Timestamp>,
    pub previous: Vec<&'a License>,
}

/// Refuses two amounts for one seat type.
pub fn check_distinct(amounts: &[Amount]) -> Result<(), Obstacle> {
    let mut labels = BTreeSet::new();
    if let Some(Amount::Seats(name, _)) = amounts.iter().find(|amount| !labels.insert(amount.label())) {
        return Err(Obstacle::new(ObstacleKind::InvalidTerms, format!("seat type {name} is specified more than once")));
    }
    Ok(())
}

/// Refuses a seat type that has a license with a `Program` term. The vendor's own program rejects every seat of its
/// type once a license from anyone else adds to the type, so issuing one would lock its users out.
pub(super) fn check_not_for_program(name: &str, installed: &[License]) -> Result<(), Obstacle> {
    let has_program_term = |license: &&License| license.terms.iter().any(|term| matches!(term, Term::Program { .. }));
    if Amount::Seats(name.to_owned(), 0).granted_by(installed.iter().filter(has_program_term)) > 0 {
        let message = format!("cannot issue seats of {name}: a vendor licenses this seat type for its own program");
        return Err(Obstacle::new(ObstacleKind::ProgramSeats, message));
    }
    Ok(())
}

impl Amount {
    /// Returns the amount of a self-issued license, or `None` for any other license.
    pub fn of(license: &License) -> Option<Amount> {
        let mut amounts = license.terms.iter().filter_map(|term| match term {
            Term::Volume { quota_bytes, .. } => Some(Amount::Quota(*quota_bytes)),
            Term::Seats { seats, count, .. } => Some(Amount::Seats(seats.clone(), *count)),
            _ => None,
        });
        amounts.find(|amount| amount.is_self_issued(license))
    }

    /// Returns the option of `license issue` that sets this amount.
    pub fn option(&self) -> String {
        match self {
            Amount::Quota(bytes) => option("--quota", &exact(*bytes).replace(' ', "")),
            Amount::Seats(name, count) => format!("{}={count}", option("--seats", name)),
        }
    }

    pub fn label(&self) -> String {
        match self {
            Amount::Quota(_) => "local-quota".to_owned(),
            Amount::Seats(name, _) => format!("local-seats-{name}"),
        }
    }

    pub const fn number(&self) -> u64 {
        match self {
            Amount::Quota(number) | Amount::Seats(_, number) => *number,
        }
    }

    pub fn describe(&self) -> String {
        self.describe_number(self.number())
    }

    pub fn describe_number(&self, number: u64) -> String {
        match self {
            Amount::Quota(_) => format!("{} per day", exact(number)),
            Amount::Seats(name, _) => format!("{} of {}", counted(number, "seat"), plain(name)),
        }
    }

    /// Returns how much of the same resource these licenses currently grant.
    pub fn granted_by<'a>(&self, licenses: impl IntoIterator<Item = &'a License>) -> u64 {
        let valid = licenses.into_iter().filter(|license| license.state == LicenseState::Valid);
        let granted = valid.flat_map(|license| &license.terms).map(|term| match (self, term) {
            (Amount::Quota(_), Term::Volume { stack, quota_bytes, .. }) if stack == STACK => *quota_bytes,
            (Amount::Seats(name, _), Term::Seats { seats, count, .. }) if seats == name => *count,
            _ => 0,
        });
        granted.fold(0, u64::saturating_add)
    }

    fn is_self_issued(&self, license: &License) -> bool {
        license.owner == OWNER && license.label == self.label()
    }
}

impl<'a> Target<'a> {
    pub fn new(amount: Amount, expires: Option<Moment>, installed: &'a [License]) -> Result<Target<'a>, Obstacle> {
        if let Amount::Seats(name, _) = &amount {
            check_not_for_program(name, installed)?;
        }

        let previous: Vec<&License> = installed.iter().filter(|license| amount.is_self_issued(license)).collect();
        // Without an expiry, the new license keeps the previous expiry, so that changing the amount does not make it
        // permanent.
        let unexpired = previous.iter().find(|license| license.state != LicenseState::Expired);
        let expires: Option<Timestamp> = match expires {
            Some(given) => given.unless_never(),
            None => unexpired.and_then(|license| license.expires),
        };
        Ok(Target { amount, expires, previous })
    }

    /// Returns the installed license if it already grants exactly the requested amount, with the same expiry.
    pub fn up_to_date_license(&self) -> Option<&'a License> {
        let [license] = self.previous[..] else { return None };
        let is_unchanged = self.amount.granted_by([license]) == self.amount.number() && license.expires == self.expires;
        is_unchanged.then_some(license)
    }

    pub fn outcome(&self) -> Outcome {
        match (self.up_to_date_license(), &*self.previous) {
            (Some(_), _) => Outcome::Unchanged,
            (None, []) => Outcome::Created,
            (None, _) => Outcome::Replaced,
        }
    }

    /// Returns the new license, as the next issue in the series of `predecessor` if there is one. `starts` must be the
    /// cluster's time, because another clock may be ahead, and the license has to be valid immediately.
    pub fn unsigned(&self, predecessor: Option<&License>, starts: Timestamp) -> Result<UnsignedLicense, Obstacle> {
        if let Some(expires) = self.expires.filter(|expires| *expires <= starts) {
            let message = format!("the expiry {expires} is in the past; choose a later one, or `never`");
            return Err(Obstacle::new(ObstacleKind::InvalidTerms, message));
        }

        // The API's field `issue` is the id of the series, whereas the claim `issue` below is the number within it.
        let series = predecessor.map_or_else(|| uuid::Uuid::new_v4().to_string(), |license| license.issue.clone());

        let mut claims = Map::new();
        claims.insert("id".to_owned(), series.into());
        claims.insert("label".to_owned(), self.amount.label().into());
        claims.insert("owner".to_owned(), OWNER.into());
        claims.insert("starts".to_owned(), starts.to_string().into());
        if let Some(expires) = self.expires {
            claims.insert("expires".to_owned(), expires.to_string().into());
        }
        claims.insert("issue".to_owned(), (predecessor.map_or(0, issue_number) + 1).into());
        match &self.amount {
            Amount::Quota(bytes) => claims.insert("quota".to_owned(), (*bytes).into()),
            Amount::Seats(name, count) => claims.insert("seats".to_owned(), json!([{ "type": name, "count": count }])),
        };

        let replaced = self.previous.iter().map(|license| license.id.clone()).collect();
        Ok(UnsignedLicense {
            format: Format::Native,
            claims: ClaimsFile(claims),
            now: Moment(starts.millis()),
            replaced,
        })
    }

    /// Returns a note with the total if licenses from other issuers add to the amount.
    pub fn note(&self, installed: &[License]) -> Option<String> {
        let others = self.amount.granted_by(installed.iter().filter(|license| !self.amount.is_self_issued(license)));
        let total = self.amount.describe_number(others.saturating_add(self.amount.number()));
        (others > 0).then(|| format!("including other licenses, the total is {total}"))
    }
}

fn issue_number(license: &License) -> u64 {
    let number = |term: &Term| if let Term::Issue { number, .. } = term { Some(*number) } else { None };
    license.terms.iter().find_map(number).unwrap_or(0)
}

pub fn parse_seats(text: &str) -> Result<Amount, String> {
    let (name, count) = text.rsplit_once('=').ok_or("expected TYPE=COUNT, such as sim=4")?;
    let name = name.trim();
    if !is_name(name) {
        return Err("a seat type must have 1 to 100 characters, without `/` or control characters".to_owned());
    }
    let count = quantity::count::<u64>(count).map_err(|error| error.to_string())?;
    non_zero(Amount::Seats(name.to_owned(), count))
}

pub fn parse_expiry(text: &str) -> Result<Moment, &'static str> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(NEVER);
    }
    parse_time(text, Bound::Last).map(Moment).ok_or("expected a date such as 2030-12-31, an RFC 3339 time, or never")
}

pub fn non_zero(amount: Amount) -> Result<Amount, String> {
    if amount.number() == 0 {
        return Err(format!(
            "the amount must be greater than 0; to grant nothing, remove the license {}",
            amount.label()
        ));
    }
    Ok(amount)
}
