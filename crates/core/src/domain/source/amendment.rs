//! Changes to the description of a source that is read by a status program (since rules version 9).
//!
//! The source's description has a meter for each licensed feature, and a license for each of the feature's expiry
//! dates.
//!
//! There may be thousands of features, and one reading may show only some of them. [`FeatureObservation`] therefore
//! merges a reading with the stored description, and an [`Amendment`] puts only the difference into the journal.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Description, MAX_LICENSES_PER_SOURCE, MAX_METERS_PER_SOURCE, Meter, Source, SourceLicense};
use crate::domain::name::Name;
use crate::domain::time::{Moment, NEVER};

/// How long a feature stays listed after it was last read. Its history stays for longer.
const MISSING_FEATURE_MS: u64 = 30 * 24 * 3_600_000;

/// A feature that disappears within this time before its license ends is taken to have expired.
const EXPIRY_MARGIN_MS: u64 = 24 * 3_600_000;

/// The difference between two descriptions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The new and changed items.
    pub put: Description,
    pub removed_licenses: Vec<Name>,
    pub removed_meters: Vec<Name>,
}

/// Returns the items that are new or have changed, and the keys of those that were removed.
fn difference<T: Clone + PartialEq>(old: &[T], new: &[T], key: fn(&T) -> &Name) -> (Vec<T>, Vec<Name>) {
    let mut unmatched: BTreeMap<&Name, &T> = old.iter().map(|item| (key(item), item)).collect();
    let mut put = Vec::new();
    for item in new {
        if unmatched.remove(key(item)) != Some(item) {
            put.push(item.clone());
        }
    }
    (put, unmatched.into_keys().cloned().collect())
}

fn patched<T: Clone>(old: &[T], put: &[T], removed: &[Name], key: fn(&T) -> &Name) -> Vec<T> {
    let mut all: BTreeMap<&Name, &T> = old.iter().chain(put).map(|item| (key(item), item)).collect();
    for name in removed {
        all.remove(name);
    }
    all.into_values().cloned().collect()
}

impl Amendment {
    pub(in crate::domain) fn between(old: &Description, new: &Description) -> Amendment {
        let (licenses, removed_licenses) = difference(&old.licenses, &new.licenses, |license| &license.id);
        let (meters, removed_meters) = difference(&old.meters, &new.meters, |meter| &meter.name);
        Amendment { put: Description { licenses, meters }, removed_licenses, removed_meters }
    }

    pub(in crate::domain) fn applied_to(&self, old: &Description) -> Description {
        Description {
            licenses: patched(&old.licenses, &self.put.licenses, &self.removed_licenses, |license| &license.id),
            meters: patched(&old.meters, &self.put.meters, &self.removed_meters, |meter| &meter.name),
        }
    }
}

impl Description {
    /// Returns the meter with this name. Nodes sort the meters of a description before they propose it.
    #[must_use]
    pub fn meter(&self, name: &str) -> Option<&Meter> {
        self.meters.binary_search_by(|meter| meter.name.as_str().cmp(name)).ok().map(|at| &self.meters[at])
    }

    /// Returns the licenses by the name of their meter.
    #[must_use]
    pub fn licenses_by_meter(&self) -> BTreeMap<&Name, Vec<&SourceLicense>> {
        let mut all: BTreeMap<&Name, Vec<&SourceLicense>> = BTreeMap::new();
        for license in &self.licenses {
            all.entry(&license.meter).or_default().push(license);
        }
        all
    }
}

/// What one reading says about the features of a source.
pub struct FeatureObservation<'a> {
    pub description: &'a Description,
    /// The features for which the reading has a number of seats in use.
    pub counted: BTreeSet<&'a Name>,
    /// The features that seat types are bound to, which means that jobs queue for them in this cluster.
    pub bound: BTreeSet<&'a Name>,
    /// False if the agent knows that expiry dates may be missing.
    pub has_all_dates: bool,
    /// True if the agent knows that no vendor daemon is down, so that the server no longer has a feature that is missing.
    pub is_complete: bool,
}

impl FeatureObservation<'_> {
    /// Returns this reading's description, completed with the stored features and dates that it does not contradict.
    /// Also returns how many of the reading's features were omitted because the description was full. Bound features
    /// are added first, so that they are not omitted.
    ///
    /// For example, the source has the features A and B with their expiry dates, and a reading shows only A, without a
    /// date. A keeps its dates, unless all of them have passed. B stays listed until 30 days after it was last read.
    /// If the reading is complete, a renewal has dropped or renamed B, which loses the licenses that had not yet expired.
    #[must_use]
    pub fn merged_with(&self, source: &Source, now: Moment) -> (Description, usize) {
        let mut old_licenses = source.description.licenses_by_meter();
        let mut new_licenses = self.description.licenses_by_meter();

        let mut merged = Description::default();
        let mut omitted = 0;
        for meter in self.meters_by_priority(source, now) {
            let is_counted = self.counted.contains(&meter.name);
            let mut old = old_licenses.remove(&meter.name).unwrap_or_default();
            if self.is_complete && self.description.meter(&meter.name).is_none() {
                old.retain(|license| license.expires <= now.plus_ms(EXPIRY_MARGIN_MS));
            }

            let new = new_licenses.remove(&meter.name).unwrap_or_default();
            // Keep the old dates if the reading adds nothing to them. But if they have all passed and the server still
            // counts the feature, it must have been renewed, so they are dropped.
            let are_old_dates_plausible =
                !is_counted || old.iter().any(|license| !is_undated(license) && license.expires > now);
            let licenses = if are_old_dates_plausible && self.adds_nothing(&new, &old) { old } else { new };

            if merged.meters.len() >= MAX_METERS_PER_SOURCE
                || merged.licenses.len() + licenses.len() > MAX_LICENSES_PER_SOURCE
            {
                omitted += usize::from(is_counted);
                continue;
            }
            merged.meters.push(meter.clone());
            merged.licenses.extend(licenses.into_iter().cloned());
        }

        merged.licenses.sort_by(|one, other| one.id.cmp(&other.id));
        merged.meters.sort_by(|one, other| one.name.cmp(&other.name));
        (merged, omitted)
    }

    /// Returns the meters of this reading, and those that it lacks but that were read recently. Bound features come
    /// first, followed by those that have a value.
    fn meters_by_priority<'s>(&'s self, source: &'s Source, now: Moment) -> Vec<&'s Meter> {
        let is_recent =
            |name: &Name| source.series.get(name).is_some_and(|series| series.at.plus_ms(MISSING_FEATURE_MS) > now);
        let old_meters = source.description.meters.iter();
        let missing = old_meters.filter(|meter| !self.counted.contains(&meter.name) && is_recent(&meter.name));
        let by_name: BTreeMap<&Name, &Meter> =
            self.description.meters.iter().chain(missing).map(|meter| (&meter.name, meter)).collect();

        let mut meters = Vec::from_iter(by_name.into_values());
        meters.sort_by_key(|meter| (!self.bound.contains(&meter.name), !self.counted.contains(&meter.name)));
        meters
    }

    /// Returns true if the new licenses add nothing to the old ones: each has no date, or is already known and comes from
    /// a reading that may lack other dates.
    fn adds_nothing(&self, new: &[&SourceLicense], old: &[&SourceLicense]) -> bool {
        let known: BTreeSet<&Name> = old.iter().map(|license| &license.id).collect();
        new.iter().all(|license| is_undated(license) || (!self.has_all_dates && known.contains(&license.id)))
    }
}

fn is_undated(license: &SourceLicense) -> bool {
    license.expires == NEVER && license.kind == quartermaster_types::api::SourceLicense::UNKNOWN_EXPIRY
}
