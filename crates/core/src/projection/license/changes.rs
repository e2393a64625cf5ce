//! Compares the entitlements of two states, in order to preview the effect of a write.
//!
//! For each kind of object, a function such as `stacks` reduces a state to a table, with a row for each object and a
//! column for each field. [`between`] names the columns, and compares the tables of both states cell by cell.

use std::collections::{BTreeMap, BTreeSet};

use super::licensed_use::valid_licenses;
use crate::domain::account::license as accounts;
use crate::domain::license::{License, LicenseId, LicenseStatus};
use crate::domain::name::Name;
use crate::domain::pool::{self, Members};
use crate::domain::state::State;

/// The value of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value<'a> {
    /// A count, or bytes.
    Number(u64),
    /// Yes or no.
    Flag(bool),
    /// The status of a license, such as valid or expired.
    LicenseStatus(LicenseStatus),
    /// The slaves of a pool.
    Members(&'a Members),
}

/// A field that differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change<'a> {
    /// The kind of object.
    pub kind: &'static str,
    /// The object's name, or a license's label.
    pub name: &'a str,
    /// A license's id.
    pub license: Option<&'a LicenseId>,
    pub field: &'static str,
    /// The value in the first state, or `None` if the object does not exist there.
    pub before: Option<Value<'a>>,
    /// The value in the second state.
    pub after: Option<Value<'a>>,
}

/// The objects of one kind, with the values of their fields. The key is the object's name. For a license it also has
/// the id, because labels are not unique.
type Objects<'a, const FIELDS: usize> = BTreeMap<(&'a str, Option<&'a LicenseId>), [Value<'a>; FIELDS]>;

/// Returns all differences. Pools come last, because there may be thousands.
pub fn between<'a>(before: &'a State, after: &'a State) -> impl Iterator<Item = Change<'a>> {
    let states = [before, after];
    switched("group", "active", states.map(active_group))
        .chain(compare("license", ["state"], states.map(licenses)))
        .chain(compare("stack", ["quota_bytes", "over", "max_violations", "window_days"], states.map(stacks)))
        .chain(compare("seats", ["seats", "workers", "held", "waiting"], states.map(seats)))
        .chain(compare("limit", ["limit"], states.map(limits)))
        .chain(switched("feature", "enabled", states.map(features)))
        .chain(compare("pool", ["quota_bytes", "slaves", "over", "in_violation"], states.map(pools)))
}

/// Returns the licenses that only the first state has. A license that is signed again with another key keeps its id, but
/// counts as a different one.
pub fn only_in<'a>(state: &'a State, other: &State) -> impl Iterator<Item = &'a License> {
    let all = state.licensing.licenses.values().map(AsRef::as_ref);
    all.filter(|license: &&License| {
        other.licensing.licenses.get(&license.id).is_none_or(|same| same.key != license.key)
    })
}

/// Returns the fields that differ. For an object that is added or removed, the first field is always listed, and the
/// others unless they are 0 or false.
fn compare<'a, const FIELDS: usize>(
    kind: &'static str,
    fields: [&'static str; FIELDS],
    [before, after]: [Objects<'a, FIELDS>; 2],
) -> impl Iterator<Item = Change<'a>> {
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).copied().collect();
    keys.into_iter().flat_map(move |key @ (name, license)| {
        let old_row = before.get(&key).copied();
        let new_row = after.get(&key).copied();
        fields.into_iter().enumerate().filter_map(move |(column, field)| {
            let before = old_row.map(|row| row[column]);
            let after = new_row.map(|row| row[column]);

            // `xor` yields a value only if the object exists in just one of the states.
            let is_trivial = column > 0 && matches!(before.xor(after), Some(Value::Flag(false) | Value::Number(0)));
            (before != after && !is_trivial).then_some(Change { kind, name, license, field, before, after })
        })
    })
}

/// Returns the names that are switched on or off.
fn switched<'a>(
    kind: &'static str,
    field: &'static str,
    [before, after]: [BTreeSet<&'a Name>; 2],
) -> impl Iterator<Item = Change<'a>> {
    let in_only_one = &before ^ &after;
    in_only_one.into_iter().map(move |name| {
        let [before, after] = [&before, &after].map(|names| Some(Value::Flag(names.contains(name))));
        Change { kind, name, license: None, field, before, after }
    })
}

fn active_group(state: &State) -> BTreeSet<&Name> {
    let group = &state.licensing.active_group;
    if group.is_empty() { BTreeSet::new() } else { BTreeSet::from([group]) }
}

fn licenses(state: &State) -> Objects<'_, 1> {
    let all = state.licensing.licenses.iter();
    all.map(|(id, license)| ((&*license.label, Some(id)), [Value::LicenseStatus(license.status(state, state.now))]))
        .collect()
}

fn stacks(state: &State) -> Objects<'_, 4> {
    let stacks = state.licensing.stacks.values().map(|stack| {
        let values = [
            Value::Number(stack.quota_bytes),
            Value::Flag(stack.used.on(state.calendar.today) > stack.quota_bytes),
            Value::Number(stack.max_violations.into()),
            Value::Number(stack.window_days.into()),
        ];
        ((&*stack.id, None), values)
    });
    stacks.collect()
}

fn seats(state: &State) -> Objects<'_, 4> {
    let types = state.seats.types.values().map(|seat_type| {
        let tally = state.seats.tally(&seat_type.name);
        ((&*seat_type.name, None), [seat_type.count, seat_type.workers, tally.held, tally.waiting].map(Value::Number))
    });
    types.collect()
}

/// Returns the limits on gauges, such as shards and nodes, and on accounts.
fn limits(state: &State) -> Objects<'_, 1> {
    let levels =
        valid_licenses(state).flat_map(License::levels).filter_map(|level| Some((&*level.level, level.limit?)));
    let accounts = accounts::seats(state).map(|seats| ("accounts", seats.total));
    levels.chain(accounts).map(|(name, limit)| ((name, None), [Value::Number(limit)])).collect()
}

fn features(state: &State) -> BTreeSet<&Name> {
    let of_stacks = state.licensing.features.iter().filter(|(_, enabled)| *enabled).map(|(feature, _)| feature);
    let grants = valid_licenses(state).filter_map(License::account_grant);
    let switches = grants.flat_map(|grant| grant.features.iter().chain(&grant.handlers));
    let of_accounts = switches.filter(|(_, enabled)| **enabled).map(|(feature, _)| feature);
    of_stacks.chain(of_accounts).chain(valid_licenses(state).flat_map(License::features)).collect()
}

fn pools(state: &State) -> Objects<'_, 4> {
    let fixed_quota_sums = pool::sized_sums(state);
    let pools = state.pools.by_name.values().map(|pool| {
        let quota = pool::effective_quota(state, pool, &fixed_quota_sums);
        let values = [
            Value::Number(quota),
            Value::Members(&pool.members),
            Value::Flag(pool.used.on(state.calendar.today) > quota),
            Value::Flag(state.pools.violating.contains_key(&pool.uid)),
        ];
        ((&*pool.name, None), values)
    });
    pools.collect()
}
