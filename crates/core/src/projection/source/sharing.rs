//! Licenses that several sources share, so that their combined usage counts against one limit.
//!
//! If one license is installed on several servers, each of them reports a *copy* of it. For example, two servers that
//! use 6 and 7 nodes of the same license for 10 each appear to be within the limit, but together they exceed it.
//!
//! Some sources instead have a license for each of thousands of features. Those that expire on the same date are taken
//! to be one *contract*. Copies and contracts are both marked in the list of expiries, so that one expiry causes only
//! one alert.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::api::SourceKind;

use super::{current, expiries, has_features, is_covered};
use crate::domain::name::Name;
use crate::domain::source::{Meter, Source, SourceLicense};
use crate::domain::state::State;

/// A source by name, and one of its licenses.
pub type LicenseCopy<'a> = (&'a Name, &'a Source, &'a SourceLicense);

/// Returns a key that is equal for the copies of a shared license, and differs for all other licenses. Copies with
/// different terms have different keys, so that one source cannot hide what another reports.
fn identity<'a>((name, source, license): LicenseCopy<'a>) -> impl Ord + use<'a> {
    let SourceLicense { id, label, kind, starts, expires, meter: _, amount, unit } = license;
    // A license that cannot be shared has its source in the key, so it never equals that of another source.
    let is_shareable = SourceKind::from(source.kind.as_str()).shares_licenses(kind);
    let owner = if is_shareable { None } else { Some(name) };
    (id, owner, expires, starts, amount, unit, kind, label)
}

/// Returns the licenses of all sources, with the copies of each shared license in one group. The groups, and the copies
/// in each, are ordered by source.
#[must_use]
pub fn copies(state: &State) -> Vec<Vec<LicenseCopy<'_>>> {
    let mut by_identity: BTreeMap<_, Vec<LicenseCopy<'_>>> = BTreeMap::new();
    for (name, source) in &state.sources {
        for license in &source.description.licenses {
            let copy: LicenseCopy<'_> = (name, source, license);
            by_identity.entry(identity(copy)).or_default().push(copy);
        }
    }

    let mut groups: Vec<_> = by_identity.into_values().collect();
    groups.sort_by_key(|copies| copies[0].0);
    groups
}

/// A license whose expiry lowers a limit.
pub struct Expiry<'a> {
    pub source: &'a Name,
    pub license: &'a SourceLicense,
    /// The license's label. For the first feature of a contract, it also says how many others expire with it.
    pub label: String,
    /// True if an earlier item is a copy of the same shared license, or a feature of the same source and date.
    pub is_repeat: bool,
}

/// The features of one source that expire on the same date.
struct Contract {
    /// The index of the first feature in the list of expiries.
    first: usize,
    features: usize,
}

/// Returns the [`expiries`] of all sources.
#[must_use]
pub fn all_expiries(state: &State) -> Vec<Expiry<'_>> {
    let mut all = Vec::new();
    let mut seen = BTreeSet::new();
    for (name, source) in &state.sources {
        let mut contracts = BTreeMap::new();
        for license in expiries(source, state.now) {
            let is_repeat = if has_features(source) {
                let contract = contracts.entry(license.expires).or_insert(Contract { first: all.len(), features: 0 });
                contract.features += 1;
                contract.features > 1
            } else {
                !seen.insert(identity((name, source, license)))
            };
            all.push(Expiry { source: name, license, label: license.label.to_string(), is_repeat });
        }

        for contract in contracts.into_values().filter(|contract| contract.features > 1) {
            let more = contract.features - 1;
            all[contract.first].label += &format!(" (and {more} more with this date)");
        }
    }
    all
}

/// The combined usage of a valid license that several sources share.
#[derive(Debug)]
pub struct SharedUsage<'a> {
    pub license: &'a SourceLicense,
    /// The sources that use the license, in order. There are at least two.
    pub sources: Vec<&'a Name>,
    /// The sum of the current values. If a source has none, this is a lower bound.
    pub used: u64,
    pub limit: u64,
    /// True if one of the values is an estimate.
    pub estimated: bool,
}

/// The shared licenses of all sources.
#[derive(Debug, Default)]
pub struct Sharing<'a> {
    pub licenses: Vec<SharedUsage<'a>>,
    /// The sources and meters that count toward those licenses.
    meters: BTreeSet<(&'a Name, &'a Name)>,
}

impl<'a> Sharing<'a> {
    /// Finds the shared licenses that are valid now and have a limit.
    #[must_use]
    pub fn new(state: &'a State) -> Sharing<'a> {
        let mut sharing = Sharing::default();
        for copies in copies(state).into_iter().filter(|copies| copies.len() > 1) {
            let (_, _, license) = copies[0];
            let Some(limit) = license.amount else { continue };
            if !(license.starts..license.expires).contains(&state.now) {
                continue;
            }

            // Count a source only if its meter's limit equals this license's amount. Otherwise the meter has further
            // licenses, and its usage cannot be attributed to this one.
            let in_use = |(name, source, own): LicenseCopy<'a>| {
                let meter = source.description.meter(&own.meter).filter(|meter| meter.limit == Some(limit))?;
                Some((name, source, meter))
            };
            let users: Vec<_> = copies.into_iter().filter_map(in_use).collect();
            if users.len() < 2 {
                continue;
            }

            let mut usage = SharedUsage { license, sources: Vec::new(), used: 0, limit, estimated: false };
            for (name, source, meter) in users {
                usage.sources.push(name);
                usage.used = usage.used.saturating_add(current(source, meter, state.now).unwrap_or(0));
                usage.estimated |= source.verdict.estimated.contains(&meter.name);
                sharing.meters.insert((name, &meter.name));
            }
            sharing.licenses.push(usage);
        }
        sharing
    }

    /// Returns a source's meters. The flag is true if a meter needs no alert of its own, because it counts toward a
    /// shared license or [is covered](is_covered) by another alert about its source.
    pub fn meters(&self, state: &State, name: &'a Name, source: &'a Source) -> Vec<(&'a Meter, bool)> {
        let is_covered = is_covered(source, state.now);
        let meters = source.description.meters.iter();
        meters.map(|meter| (meter, self.meters.contains(&(name, &meter.name)) || is_covered(meter))).collect()
    }
}
