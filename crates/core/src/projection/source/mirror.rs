//! Says which [mirror](crate::domain::source::mirror) may write, and compares a day's usage with that of its source.

use std::collections::BTreeSet;

use crate::domain::accounting::settlement::Days;
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::slave::spelling::is_uuid;
use crate::domain::source::{MeterDay, Source};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::accounting::missing_data;

/// A day differs if it does so by more than both of these shares, of Splunk's usage and of its quota.
const USAGE_PERCENT: u128 = 5;
const QUOTA_PERCENT: u128 = 1;

/// The usage of Splunk's pools on one day, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Difference {
    pub day: Day,
    pub in_cluster: u64,
    pub in_splunk: u64,
}

/// Returns the source of this kind that the cluster mirrors, and the key whose agents may write.
#[must_use]
pub fn holder<'a>(state: &'a State, kind: &str) -> Option<(&'a Name, &'a Name)> {
    let marked = state.sources.iter().filter(|(_, source)| source.kind == kind && !source.mirror.signers.is_empty());
    let (name, source) = marked.min_by_key(|(_, source)| source.mirror.rank)?;

    // A key that cannot sign does not hold up its successor.
    let signer = source.mirror.signers.iter().min_by_key(|signer| !is_trusted(state, &signer.key))?;
    Some((name, &signer.key))
}

/// Returns true if the cluster accepts the licenses that this key signs.
#[must_use]
pub fn is_trusted(state: &State, key: &str) -> bool {
    state.licensing.keys.get(key).is_some_and(|key| key.distrusted.is_none())
}

/// Returns yesterday's usage of a mirrored Splunk's pools, if both figures are complete and differ.
#[must_use]
pub fn usage_difference(state: &State, source: &Source) -> Option<Difference> {
    let day = state.calendar.today.back(1);
    if source.mirror.read_to_end != Some(day) {
        return None;
    }

    // The cluster writes the names of generated pools in lower case.
    let names: BTreeSet<String> = meters(source, "pool ", day).map(|(name, _)| name.to_lowercase()).collect();
    let is_mirrored =
        |uid: &PoolUid| state.pools.histories.get(uid).is_some_and(|pool| names.contains(&pool.name.to_lowercase()));
    let pools = state.usage.days.get(&day)?.pools.iter().filter(|(uid, _)| is_mirrored(uid));
    let in_cluster = pools.map(|(_, used)| used.used_bytes).fold(0, u64::saturating_add);

    // After a pool is deleted, its stack's figure lacks the pool's usage. If Splunk carries that usage over to another
    // pool, the sum of the pools has it twice. The true total lies between the two.
    let sum = |prefix: &'static str, bytes: fn(&MeterDay) -> u64| {
        meters(source, prefix, day).map(|(_, meter)| bytes(meter)).fold(0, u64::saturating_add)
    };
    let [of_stacks, of_pools] = ["stack ", "pool "].map(|prefix| sum(prefix, |meter| meter.used));
    let in_splunk = in_cluster.clamp(of_stacks.min(of_pools), of_stacks.max(of_pools));
    let quota = sum("stack ", |meter| meter.limit.unwrap_or(0));

    let exceeds =
        |percent: u128, whole: u64| u128::from(in_cluster.abs_diff(in_splunk)) * 100 > percent * u128::from(whole);
    if !exceeds(USAGE_PERCENT, in_splunk) || !exceeds(QUOTA_PERCENT, quota) {
        return None;
    }

    // A site may mirror only the licenses and pools, and missing data has a warning of its own.
    let mut recent = state.slaves.values().filter(|slave| slave.last_report >= state.calendar.starts[1]);
    let has_indexers = recent.any(|slave| is_uuid(&slave.id) && slave.pool.as_ref().is_some_and(is_mirrored));
    let is_complete = has_indexers && missing_data::in_period(state, Days::only(day)).next().is_none();
    is_complete.then_some(Difference { day, in_cluster, in_splunk })
}

/// Returns a day's values of the meters whose names begin with `prefix`, each with the rest of its name.
fn meters<'a>(source: &'a Source, prefix: &'static str, day: Day) -> impl Iterator<Item = (&'a str, &'a MeterDay)> {
    source.series.iter().filter_map(move |(name, series)| {
        let index = series.days.binary_search_by_key(&day, |one| one.day).ok()?;
        Some((name.strip_prefix(prefix)?, &series.days[index]))
    })
}
