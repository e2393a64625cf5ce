//! What a change of licenses takes away, and where it will not work as its buyer expects.
//!
//! Everything is found by comparing the states before and after the change, so it does not matter which command makes
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quartermaster_types::quantity::exact;

use super::changes::{self, Change, Value};
use super::expiry::{LOCKOUT, Loss, MAX_NAMED_FEATURES};
use super::licensed_use::{self, Grantors, LicensedUse, main_allowances, valid_licenses};
use super::name::{display_name, name_and_id};
use crate::domain::account::license::{self as accounts, locks_out};
use crate::domain::license::allowance::Allowance;
use crate::domain::license::in_force::{PRODUCTS, edition, in_force, is_fallback, product_of};
use crate::domain::license::succession::ending;
use crate::domain::license::validity::end_of;
use crate::domain::license::{Format, License, LicenseStatus, RESET_FEATURE};
use crate::domain::name::{Name, Set};
use crate::domain::pool::{self, Pool};
use crate::domain::state::State;
use crate::domain::usage::placement::pool_for_all;

/// An effect of a change that its author should know about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Consequence<'a> {
    /// The accounts that need a license can no longer sign in.
    Lockout,
    /// A license that has not expired is removed.
    Removed(&'a License),
    /// Such a license is removed, and its terms do not allow adding it again.
    RemovedForGood(&'a License),
    /// A valid license stays installed, but a new one is in force instead.
    Superseded(&'a License),
    /// The license in force is gone, and this one, which nobody has added, applies instead.
    Resumed { license: &'a License, is_valid: bool },
    /// A license that has not expired loses the trust in its key.
    Untrusted(&'a License),
    /// This new license expires before one that it replaces.
    EarlierExpiry(&'a License),
    /// A new license expires before the one that it supersedes, which then applies again.
    Resumes { new: &'a License, old: &'a License },
    /// A new license counts at the same time as another of its series, so it is probably a second copy.
    Overlap { new: &'a License, other: &'a License },
    /// Elasticsearch gets a license type with fewer features.
    Edition { before: &'a License, after: &'a License },
    /// A limit drops. `used` is `None` if nobody reports the use.
    Limit { loss: Loss<'a>, used: Option<u64> },
    /// A limit rises, but stays below its use.
    StillExceeded(LicensedUse<'a>),
    /// The number of accounts that are tolerated beyond the licensed ones drops.
    SoftAccounts { before: u64, after: u64 },
    /// These features are no longer licensed.
    Features(Vec<&'a str>),
    /// The slaves that no pool lists are counted in this pool of another stack, with this quota, or in none.
    Unlisted(Option<(&'a Pool, u64)>),
    /// A new license adds to this group, which is not the active one.
    InactiveGroup(&'a str),
    /// This stack becomes restricted to certain sourcetypes, which does not send their usage to it.
    RestrictedStack(&'a str),
    /// The licenses of this stack begin to differ in their sourcetypes, but their quotas are not kept apart.
    MixedStack(&'a str),
    /// The quota of a stack drops below the sum of its pools' sizes.
    Overallocated { stack: &'a str, quota: u64, allocated: u64 },
    /// The effective quota of a pool drops.
    Pool { name: &'a str, before: u64, after: u64 },
}

/// Returns the consequences of going from one state to another, the most serious kinds first.
#[must_use]
pub fn between<'a>(before: &'a State, after: &'a State) -> Vec<Consequence<'a>> {
    let changes: Vec<Change<'a>> = changes::between(before, after).collect();

    let mut all = Vec::new();
    if locks_out(after, after.now) && !locks_out(before, before.now) {
        all.push(Consequence::Lockout);
    }
    all.extend(changes.iter().filter_map(|change| lost_license(before, change)));
    all.extend(PRODUCTS.into_iter().filter_map(|product| succession(before, after, product)));
    all.extend(earlier_expiries(before, after));
    all.extend(PRODUCTS.into_iter().filter_map(|product| resumption(before, after, product)));
    all.extend(overlaps(before, after));
    all.extend(lower_edition(before, after));
    all.extend(lowered_limits(before, after));
    all.extend(fewer_soft_accounts(before, after));
    all.extend(ended_features(&changes));
    all.extend(unlisted_slaves(before, after));
    all.extend(inactive_groups(before, after));
    all.extend(restrictions(before, after));

    let allocated = pool::sized_sums(after);
    for change in changes.iter().filter(|change| change.field == "quota_bytes") {
        let [old, new] = [change.before, change.after].map(|value| match value {
            Some(Value::Number(bytes)) => bytes,
            _absent => 0,
        });
        let allocated = allocated.get(change.name).copied().unwrap_or(0);
        if new < old && change.kind == "pool" {
            all.push(Consequence::Pool { name: change.name, before: old, after: new });
        } else if new < old && new < allocated {
            all.push(Consequence::Overallocated { stack: change.name, quota: new, allocated });
        }
    }
    all
}

fn lost_license<'a>(before: &'a State, change: &Change<'a>) -> Option<Consequence<'a>> {
    let license = before.licensing.licenses.get(change.license?)?;
    if !has_value(before, license) || is_fallback(license) {
        return None;
    }

    match change.after {
        None if license.account_grant().is_some_and(|grant| grant.hard_delete) => {
            Some(Consequence::RemovedForGood(license))
        }
        None => Some(Consequence::Removed(license)),
        Some(Value::LicenseStatus(LicenseStatus::Untrusted)) => Some(Consequence::Untrusted(license)),
        Some(_) => None,
    }
}

/// Returns the change of a product's license in force, unless a new license simply replaces it.
fn succession<'a>(before: &'a State, after: &'a State, product: Format) -> Option<Consequence<'a>> {
    let (old, new) = in_force(before, product).zip(in_force(after, product))?;
    if old.id == new.id || is_fallback(old) {
        return None;
    }

    if is_fallback(new) || before.licensing.licenses.contains_key(&new.id) {
        return Some(Consequence::Resumed { license: new, is_valid: has_value(after, new) });
    }
    let is_kept = after.licensing.licenses.contains_key(&old.id);
    (is_kept && has_value(before, old)).then_some(Consequence::Superseded(old))
}

/// Returns the superseded license that outlasts a new one. If it was a mistake, it would hide the new one's expiry.
fn resumption<'a>(before: &'a State, after: &'a State, product: Format) -> Option<Consequence<'a>> {
    let Consequence::Superseded(old) = succession(before, after, product)? else { return None };
    let new = in_force(after, product)?;
    let resumes = after.rules.keeps_superseded_licenses() && ending(after, old).is_some();
    (resumes && new.expires < old.expires).then_some(Consequence::Resumes { new, old })
}

fn earlier_expiries<'a>(before: &'a State, after: &'a State) -> Vec<Consequence<'a>> {
    // Before rules 18, a renewal removes the license from which it takes over.
    let renewed = after.licensing.licenses.values().map(AsRef::as_ref).filter(|old| {
        let is_new = |renewal: &License| !before.licensing.licenses.contains_key(&renewal.id);
        !after.rules.keeps_superseded_licenses()
            && ending(after, old).and_then(|period| period.next).is_some_and(is_new)
    });
    let replaced =
        changes::only_in(before, after).chain(renewed).filter(|old| has_value(before, old) && !is_fallback(old));
    let mut earlier = BTreeMap::new();
    for old in replaced {
        let successors = changes::only_in(after, before).filter(|new| share_allowance(old, new));
        // If several licenses are added together, one of the same series is the old one's successor.
        let successor = successors.max_by_key(|new| (share_series(old, new), new.expires));
        if let Some(new) = successor.filter(|new| new.expires < old.expires) {
            earlier.insert(new.id, Consequence::EarlierExpiry(new));
        }
    }
    earlier.into_values().collect()
}

/// Returns the licenses that begin to count beside another of their series, because they are added or trusted again.
fn overlaps<'a>(before: &'a State, after: &'a State) -> Vec<Consequence<'a>> {
    let all = after.licensing.licenses.values().map(|license| &**license);
    let (mut known, added): (Vec<&License>, Vec<&License>) = all
        .filter(|license| has_value(after, license) && product_of(license).is_none())
        .partition(|license| before.licensing.licenses.get(&license.id).is_some_and(|old| old.is_trusted(before)));

    let mut overlaps = Vec::new();
    for new in added {
        let is_concurrent =
            |other: &License| end_of(new.starts.max(other.starts)) < end_of(new.expires.min(other.expires));
        let other =
            known.iter().find(|other| share_series(new, other) && is_concurrent(other) && share_allowance(new, other));
        overlaps.extend(other.map(|&other| Consequence::Overlap { new, other }));
        known.push(new);
    }
    overlaps
}

/// Returns true if a license is valid, or will be.
fn has_value(state: &State, license: &License) -> bool {
    match license.status(state, state.now) {
        LicenseStatus::Valid | LicenseStatus::NotYetValid => true,
        LicenseStatus::Superseded => ending(state, license).is_some(),
        LicenseStatus::Expired | LicenseStatus::Untrusted => false,
    }
}

/// Returns true if the issuer's own id is the same, whoever has signed the licenses.
#[must_use]
pub fn share_series(one: &License, other: &License) -> bool {
    !one.issue.is_empty() && one.issue == other.issue && one.format == other.format
}

fn share_allowance(one: &License, other: &License) -> bool {
    !main_allowances(one).is_disjoint(&main_allowances(other))
}

fn lower_edition<'a>(before: &'a State, after: &'a State) -> Option<Consequence<'a>> {
    let (old, old_rank) = edition(before)?;
    let (new, new_rank) = edition(after)?;
    (new_rank < old_rank).then_some(Consequence::Edition { before: old, after: new })
}

/// Returns the limits that drop, first those that fall below their use, and then those that rise too little.
fn lowered_limits<'a>(before: &'a State, after: &'a State) -> Vec<Consequence<'a>> {
    let [old, new]: [BTreeMap<Allowance<'a>, LicensedUse<'a>>; 2] =
        [before, after].map(|state| licensed_use::all(state).map(|row| (row.allowance, row)).collect());
    let grantors = Grantors::new(before);

    // Without a license, there is no volume and no seat, and a product cannot run. The other limits only apply while a
    // license states them.
    let lacks_product = |license: &&License| product_of(license).and_then(|product| in_force(after, product)).is_none();
    let limit_of = |row: Option<&LicensedUse<'a>>, allowance| match (row, allowance) {
        (Some(row), _) => row.limit.unwrap_or(u64::MAX),
        (None, Allowance::Quota(_) | Allowance::Seats(_) | Allowance::Workers(_)) => 0,
        (None, Allowance::Level(_)) if grantors.of(allowance).iter().any(lacks_product) => 0,
        (None, _) => u64::MAX,
    };

    // Activating a group with at least as much volume loses no quota, even though the stacks have different names.
    let [old_volume, new_volume] = [&old, &new].map(|rows| {
        let quotas = rows.values().filter(|row| matches!(row.allowance, Allowance::Quota(_)));
        quotas.filter_map(|row| row.limit).fold(0, u64::saturating_add)
    });
    let has_larger_group = before.licensing.active_group != after.licensing.active_group && new_volume >= old_volume;
    let mut allowances: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();
    allowances.retain(|allowance| !(has_larger_group && matches!(allowance, Allowance::Quota(_))));

    let mut losses = Vec::new();
    let mut too_small = Vec::new();
    for allowance in allowances {
        let old_row = old.get(&allowance);
        let new_row = new.get(&allowance);
        let loss = Loss { allowance, before: limit_of(old_row, allowance), after: limit_of(new_row, allowance) };
        let used = new_row.or(old_row).and_then(|row| row.used);
        let is_exceeded = used > Some(loss.after);

        // A first license introduces limits, which take nothing away if they cover the use.
        if loss.after < loss.before && (old_row.is_some() || is_exceeded) {
            losses.push((loss, used));
        } else if loss.after > loss.before && is_exceeded {
            too_small.extend(new_row.copied().map(Consequence::StillExceeded));
        }
    }
    losses.sort_by_key(|(loss, used)| *used <= Some(loss.after));
    losses.into_iter().map(|(loss, used)| Consequence::Limit { loss, used }).chain(too_small).collect()
}

fn fewer_soft_accounts<'a>(before: &State, after: &State) -> Option<Consequence<'a>> {
    let (old, new) = accounts::seats(before).zip(accounts::seats(after))?;
    let [before, after] = [old, new].map(|seats| seats.total - seats.hard);
    (after < before && new.total < old.total).then_some(Consequence::SoftAccounts { before, after })
}

fn ended_features<'a>(changes: &[Change<'a>]) -> Option<Consequence<'a>> {
    let ended = changes.iter().filter(|change| change.kind == "feature" && change.after == Some(Value::Flag(false)));
    let names: Vec<&str> = ended.map(|change| change.name).filter(|name| *name != RESET_FEATURE).collect();
    (!names.is_empty()).then_some(Consequence::Features(names))
}

fn unlisted_slaves<'a>(before: &'a State, after: &'a State) -> Option<Consequence<'a>> {
    let old = pool_for_all(before)?;
    let new = pool_for_all(after);
    let with_quota = |pool| (pool, pool::effective_quota(after, pool, &pool::sized_sums(after)));
    new.is_none_or(|new| new.stack != old.stack).then(|| Consequence::Unlisted(new.map(with_quota)))
}

fn inactive_groups<'a>(before: &'a State, after: &'a State) -> impl Iterator<Item = Consequence<'a>> {
    let was_valid: BTreeSet<_> = valid_licenses(before).map(|license| license.id).collect();
    let added = valid_licenses(after).filter(|new| new.format != Format::Builtin && !was_valid.contains(&new.id));
    let groups: BTreeSet<&str> = added.flat_map(License::meters).map(|meter| &*meter.group).collect();
    groups.into_iter().filter(|group| after.licensing.active_group != *group).map(Consequence::InactiveGroup)
}

/// Returns the stacks whose restriction to certain sourcetypes is new. A renewal with the same list has none.
fn restrictions<'a>(before: &'a State, after: &'a State) -> Vec<Consequence<'a>> {
    let [old, new] = [before, after].map(|state| {
        let mut lists: BTreeMap<&str, BTreeSet<&Set<Name>>> = BTreeMap::new();
        for meter in valid_licenses(state).flat_map(License::meters).filter(|meter| meter.quota_bytes > 0) {
            lists.entry(&meter.stack).or_default().insert(&meter.sourcetypes);
        }
        lists
    });

    let mut all = Vec::new();
    for (stack, lists) in new.iter().filter(|(stack, lists)| old.get(*stack) != Some(lists)) {
        if lists.len() > 1 {
            all.push(Consequence::MixedStack(stack));
        } else if lists.iter().any(|list| !list.is_empty()) {
            all.push(Consequence::RestrictedStack(stack));
        }
    }
    all
}

/// The texts are in the present tense, so that they also fit a dry run.
impl fmt::Display for Consequence<'_> {
    #[expect(clippy::too_many_lines, reason = "one arm for each consequence")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Consequence::Lockout => write!(f, "an installed license has a hard expiry, so {LOCKOUT}"),
            Consequence::Superseded(license) => write!(
                f,
                "this change supersedes license {}, because that product has only one license in force",
                name_and_id(license)
            ),
            Consequence::Resumed { license, is_valid } => {
                write!(f, "license {} applies instead{}", name_and_id(license), if *is_valid { "" } else { ", but is not valid" })
            }
            Consequence::Removed(license) => write!(f, "this change removes license {}", name_and_id(license)),
            Consequence::RemovedForGood(license) => {
                write!(f, "license {} can never be added again, because it has hardDelete", name_and_id(license))
            }
            Consequence::EarlierExpiry(license) => {
                write!(f, "the new license expires at {}, which is earlier than the one that it replaces", license.expires)
            }
            Consequence::Resumes { new, old } => write!(
                f,
                "the new license expires at {}, which is earlier than the one that it replaces, and license {} then applies \
                 again; to end it for good, add the new one with --instead-of, or remove it",
                new.expires,
                name_and_id(old)
            ),
            Consequence::Overlap { new, other } => write!(
                f,
                "licenses {} and {} have the same series id and overlap, so both count; if one is a copy, remove it",
                name_and_id(new),
                name_and_id(other)
            ),
            Consequence::Untrusted(license) => write!(f, "license {} becomes invalid", name_and_id(license)),
            Consequence::Edition { before, after } => {
                write!(f, "the edition drops from {} to {}, which has fewer features", display_name(before), after.kind)
            }
            Consequence::Limit { loss, used } => {
                let is_past = false;
                f.write_str(&loss.text(is_past))?;
                match *used {
                    Some(used) if used > loss.after => write!(f, ", below the {} in use", loss.allowance.amount(used)),
                    Some(_) => Ok(()),
                    None => f.write_str(", and their use is unknown"),
                }
            }
            Consequence::StillExceeded(row) => write!(f, "the use still exceeds the limit: {}", row.text()),
            Consequence::SoftAccounts { before, after } => write!(f, "softSeats drop from {before} to {after}"),
            Consequence::Features(names) => {
                let (named, rest) = names.split_at(names.len().min(MAX_NAMED_FEATURES));
                write!(f, "these features end: {}", named.join(", "))?;
                if rest.is_empty() { Ok(()) } else { write!(f, " and {} more", rest.len()) }
            }
            Consequence::Unlisted(Some((Pool { name, stack, .. }, quota))) => {
                write!(f, "the slaves that no pool lists move to stack {stack}, into pool {name} with {}", exact(*quota))
            }
            Consequence::Unlisted(None) => f.write_str(
                "the slaves that no pool lists no longer count against any quota; to count them, give a pool the slave `*`",
            ),
            Consequence::InactiveGroup(group) => write!(
                f,
                "the quota is not used while another license group is active; run: quartermaster group activate {group}"
            ),
            Consequence::RestrictedStack(stack) => write!(
                f,
                "stack {stack} is only for certain sourcetypes, but usage is charged by slave and not by sourcetype; \
                 put the slaves that send only those sourcetypes into its pools"
            ),
            Consequence::MixedStack(stack) => write!(
                f,
                "the licenses of stack {stack} are for different sourcetypes, but a sourcetype that one of them allows \
                 can use the quota of all; to keep them apart, give each its own stack"
            ),
            Consequence::Overallocated { stack, quota, allocated } => {
                write!(f, "stack {stack} has {}, but {} is allocated to its pools", exact(*quota), exact(*allocated))
            }
            Consequence::Pool { name, before, after } => {
                write!(f, "the effective quota of pool {name} drops from {} to {}", exact(*before), exact(*after))
            }
        }
    }
}
