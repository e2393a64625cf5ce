//! The use and the limit of everything that is licensed, and the limits that are exceeded.
//!
//! The cluster cannot always prevent an excess. Sessions and accounts are kept when licenses shrink, and slaves report
//! their levels and sourcetypes only afterwards.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::quantity::{of_accounts, of_level, used_of};

use crate::domain::account::license as accounts;
use crate::domain::job::limits::audited;
use crate::domain::license::allowance::{Allowance, stated_levels};
use crate::domain::license::in_force::{feature_of, is_fallback, is_out_of_force, vendor_of};
use crate::domain::license::{License, LicenseStatus, Term, format_name};
use crate::domain::state::State;
use crate::domain::usage;

/// Maximum number of features that are listed, because slaves choose their names.
const MAX_FEATURES: usize = 100;

/// How much of an allowance is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LicensedUse<'a> {
    pub allowance: Allowance<'a>,
    /// The amount in use, or `None` if nobody reports it.
    pub used: Option<u64>,
    /// The amount that the valid licenses allow, or `None` if it is unlimited.
    pub limit: Option<u64>,
}

/// A limit that is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Excess<'a> {
    pub allowance: Allowance<'a>,
    /// The amount in use.
    pub used: u64,
    /// The licensed amount.
    pub limit: u64,
}

/// Returns the use of everything that installed licenses limit. Seats come last, because there may be many types.
pub fn all(state: &State) -> impl Iterator<Item = LicensedUse<'_>> {
    let stacks = state.licensing.active_stacks.iter().filter_map(|id| state.licensing.stacks.get(id));
    let quotas = stacks.map(|stack| {
        LicensedUse::new(Allowance::Quota(&stack.id), stack.used.on(state.calendar.today), stack.quota_bytes)
    });

    // The order of licenses is that of their hashes, so it would change with every renewal.
    let mut licenses: Vec<&License> = state.licensing.licenses.values().map(AsRef::as_ref).collect();
    licenses.retain(|license| !is_out_of_force(state, license));
    licenses.sort_by_key(|license| license.format);
    quotas.chain(levels(state, &licenses)).chain(account_use(state)).chain(seat_limits(state))
}

/// Returns the limits that are exceeded, except daily quotas and the levels of licenses that are not valid, both of
/// which have their own messages. Visits slaves only if a license limits their levels, features or sourcetypes.
pub fn exceeded(state: &State) -> impl Iterator<Item = Excess<'_>> {
    let valid: Vec<&License> = valid_licenses(state).collect();

    // Workers are only limited if clients choose how many to take. Otherwise every seat gets an equal share of at least
    // one, which may rightly add up to more than the licensed number.
    let seats = seat_limits(state).filter(|row| match row.allowance {
        Allowance::Workers(name) => state.seats.types[name].can_choose_workers,
        _ => true,
    });

    let reported = levels(state, &valid).into_iter().chain(unlicensed_features(state, &valid));
    reported.chain(seats).chain(account_use(state)).chain(disallowed_volume(state)).filter_map(LicensedUse::excess)
}

impl<'a> LicensedUse<'a> {
    const fn new(allowance: Allowance<'a>, used: u64, limit: u64) -> LicensedUse<'a> {
        LicensedUse { allowance, used: Some(used), limit: Some(limit) }
    }

    fn excess(self) -> Option<Excess<'a>> {
        let (used, limit) = self.used.zip(self.limit)?;
        (used > limit).then_some(Excess { allowance: self.allowance, used, limit })
    }

    /// Describes the use, as in "23 of 24 shards".
    #[must_use]
    pub fn text(self) -> String {
        let allowance = self.allowance;
        let amount = |number: u64| match allowance {
            Allowance::Level(name) => of_level(number, name),
            Allowance::Accounts => of_accounts(number),
            _ => format!("{number} {allowance}"),
        };

        match (self.used, self.limit) {
            (Some(used), Some(limit)) => match allowance {
                Allowance::Quota(stack) => format!("{} today in stack {stack}", used_of(used, limit)),
                Allowance::Audited(name) => format!("{} audited today for {name}", used_of(used, limit)),
                _ => format!("{used} of {}", amount(limit)),
            },
            (Some(used), None) => format!("{}, no limit", amount(used)),
            (None, Some(0)) => format!("{} licensed", amount(0)),
            (None, Some(limit)) => format!("unknown use of {}", amount(limit)),
            (None, None) => format!("unknown use of {allowance}, no limit"),
        }
    }
}

/// The installed licenses that have a term for each allowance, whether or not they are valid. Of a product with a single
/// license in force, only that one counts.
pub struct Grantors<'a>(BTreeMap<Allowance<'a>, Vec<&'a License>>);

impl<'a> Grantors<'a> {
    #[must_use]
    pub fn new(state: &'a State) -> Grantors<'a> {
        let mut licenses: Vec<&License> = state.licensing.licenses.values().map(AsRef::as_ref).collect();
        licenses.retain(|license| !is_out_of_force(state, license));
        licenses.sort_by_cached_key(|license| license.status(state, state.now));

        let mut by_allowance: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for license in licenses {
            for allowance in main_allowances(license) {
                by_allowance.entry(allowance).or_default().push(license);
            }
        }
        Grantors(by_allowance)
    }

    /// Returns the licenses for an allowance, valid ones first. All limits of a seat type have the same licenses.
    #[must_use]
    pub fn of(&self, allowance: Allowance<'a>) -> &[&'a License] {
        use Allowance::{Audited, Holds, Seats, Users, Workers};
        let main = match allowance {
            Workers(name) | Users(name) | Holds(name) | Audited(name) => Seats(name),
            other => other,
        };
        self.0.get(&main).map_or(&[], Vec::as_slice)
    }

    /// Returns the vendor of an allowance, or `None` if only native licenses grant it.
    #[must_use]
    pub fn vendor(&self, allowance: Allowance<'a>) -> Option<&'static str> {
        self.of(allowance).iter().find_map(|license| vendor_of(license)).map(format_name)
    }
}

/// Returns the stacks, seat types, levels and accounts that a license adds to.
pub(super) fn main_allowances(license: &License) -> BTreeSet<Allowance<'_>> {
    let quotas = license.meters().map(|meter| Allowance::Quota(&meter.stack));
    let seats = license.seat_grants().map(|grant| Allowance::Seats(&grant.seat_type));
    let levels = license.levels().map(|term| Allowance::Level(&term.level));
    quotas.chain(seats).chain(levels).chain(license.account_grant().map(|_| Allowance::Accounts)).collect()
}

pub(super) fn valid_licenses(state: &State) -> impl Iterator<Item = &License> {
    let all = state.licensing.licenses.values().map(AsRef::as_ref);
    all.filter(|license: &&License| license.status(state, state.now) == LicenseStatus::Valid)
}

/// Returns the levels of these licenses. They are not added up, because their products have one license at a time.
fn levels<'a>(state: &'a State, licenses: &[&'a License]) -> Vec<LicensedUse<'a>> {
    let reported = LazyCell::new(|| usage::levels(state));
    let mut rows = Vec::new();
    for license in licenses {
        for term in stated_levels(license) {
            let used = reported.get(term.level.as_str()).copied();
            // Every cluster starts with this license, even at a site without Elasticsearch.
            if used.is_none() && is_fallback(license) {
                continue;
            }

            let limit = if license.status(state, state.now) == LicenseStatus::Valid { term.limit } else { Some(0) };
            rows.push(LicensedUse { allowance: Allowance::Level(&term.level), used, limit });
        }
    }
    rows
}

/// Returns the features that slaves report as a level, although no valid license lists them.
fn unlicensed_features<'a>(state: &'a State, valid: &[&'a License]) -> Vec<LicensedUse<'a>> {
    if !valid.iter().flat_map(|license| &license.terms).any(|term| matches!(term, Term::Features(_))) {
        return Vec::new();
    }

    let stack_features = valid.iter().flat_map(|license| license.meters()).flat_map(|meter| &meter.features);
    let licensed: BTreeSet<_> =
        valid.iter().flat_map(|license| license.features()).chain(stack_features).map(|name| name.as_str()).collect();
    let features = usage::levels(state).into_iter().filter_map(|(level, used)| {
        let feature = feature_of(level)?;
        (used > 0 && !licensed.contains(feature)).then(|| LicensedUse::new(Allowance::Feature(feature), used, 0))
    });
    features.take(MAX_FEATURES).collect()
}

fn account_use(state: &State) -> Option<LicensedUse<'_>> {
    accounts::seats(state).map(|seats| LicensedUse::new(Allowance::Accounts, state.accounts.seats_taken, seats.hard))
}

fn seat_limits(state: &State) -> impl Iterator<Item = LicensedUse<'_>> {
    // Types whose seats come from another license server have no licenses here, and so no limits.
    let own = state.seats.types.iter().filter(|(name, _)| !state.seats.bindings.is_external(name));
    let rows = own.flat_map(|(name, seat_type)| {
        let tally = state.seats.tally(name);
        let users = state.seats.user_counts.get(name).copied().unwrap_or(0);
        let holds = state.jobs.holds.get(name).copied().unwrap_or(0);

        let limits = state.jobs.limits.get(name);
        let has_workers = seat_type.workers > 0 || tally.workers > 0;
        let has_threshold = seat_type.audited && seat_type.audit_threshold_bytes > 0;
        [
            (Allowance::Seats(name), tally.held, Some(seat_type.count)),
            (Allowance::Workers(name), tally.workers, has_workers.then_some(seat_type.workers)),
            (Allowance::Users(name), users, limits.and_then(|limits| limits.users)),
            (Allowance::Holds(name), holds, limits.and_then(|limits| limits.holds)),
            (Allowance::Audited(name), audited(state, name), has_threshold.then_some(seat_type.audit_threshold_bytes)),
        ]
    });
    rows.filter_map(|(allowance, used, limit)| Some(LicensedUse::new(allowance, used, limit?)))
}

/// Returns today's volume of sourcetypes that their stack does not allow, if any stack that is in use restricts them.
fn disallowed_volume(state: &State) -> Option<LicensedUse<'_>> {
    let today = state.calendar.today;
    let is_restricted =
        state.licensing.stacks.values().any(|stack| stack.sourcetypes.is_some() && stack.used.on(today) > 0);
    if !is_restricted {
        return None;
    }

    let bytes = state.slaves.values().map(|slave| slave.disallowed.on(today)).fold(0, u64::saturating_add);
    Some(LicensedUse::new(Allowance::OtherSourcetypes, bytes, 0))
}
