//! Attributes the checkouts of a feature to users, and finds their groups.

use std::collections::{BTreeMap, BTreeSet};

use crate::domain::accounting::seats;
use crate::domain::accounting::shares::{add, split};
use crate::domain::name::Name;
use crate::domain::source::survey::Holder;
use crate::domain::state::State;

/// The groups of each user who is in any, by the [`lowercase`] name.
pub(super) type Groups = BTreeMap<Name, BTreeSet<Name>>;

/// Returns the groups of the cluster's accounts, including those that were deleted today.
pub(super) fn groups(state: &State) -> Groups {
    let mut all = Groups::new();
    let mut insert = |user: &Name, group: &Name| all.entry(lowercase(user)).or_default().insert(group.clone());
    for (user, groups) in state.accounts.user_groups.by_user() {
        for group in groups {
            insert(user, group);
        }
    }
    for (user, groups) in seats::former_groups(state) {
        for group in groups {
            insert(user, group);
        }
    }
    all
}

/// Returns the form in which users are compared, because Windows reports a name as the user has typed it.
///
/// Only Latin, Greek and Cyrillic letters change. Unicode keeps adding others, on which two releases could disagree.
fn lowercase(user: &Name) -> Name {
    let is_changed = |letter: char| letter < '\u{530}' && letter.is_uppercase();
    if !user.chars().any(is_changed) {
        return user.clone();
    }

    let lower = |letter: char| if is_changed(letter) { letter.to_lowercase().next().unwrap_or(letter) } else { letter };
    user.chars().map(lower).collect()
}

/// Divides the seat time of `used` seats that were checked out for `ms` among the users of the server's lines. The parts
/// always add up, because the server's total is right even if its lines differ from it.
///
/// If the lines have fewer seats, the rest goes to the empty name. If they have more, some of them share a seat, which
/// servers allow for one user on one host. Each such pair then gets one seat, or an equal part of the seats if there are
/// too few. The remaining seats are divided in proportion to the pairs' further seats.
///
/// For example, Ann has three lines on her desktop, Bob has one on his, and the total is 2. Both are charged one seat.
pub(super) fn divide<'a>(lines: impl Iterator<Item = (&'a Holder, u64)>, used: u64, ms: u64) -> Vec<(Name, u64)> {
    let mut pairs: BTreeMap<(Name, &Name), u64> = BTreeMap::new();
    for (holder, seats) in lines.filter(|(_, seats)| *seats > 0) {
        add(&mut pairs, (lowercase(&holder.user), &holder.name), seats);
    }

    let listed = pairs.values().copied().fold(0, u64::saturating_add);
    let mut times: Vec<u64> = if listed <= used {
        pairs.values().map(|seats| seats.saturating_mul(ms)).collect()
    } else {
        let first = used.min(pairs.len() as u64);
        let equal = split(first.saturating_mul(ms), &vec![1; pairs.len()]);
        let further: Vec<u64> = pairs.values().map(|seats| seats - 1).collect();
        let rest = split((used - first).saturating_mul(ms), &further);
        equal.into_iter().zip(rest).map(|(equal, rest)| equal.saturating_add(rest)).collect()
    };
    times.push(used.saturating_sub(listed).saturating_mul(ms));

    let users = pairs.into_keys().map(|(user, _)| user).chain([Name::default()]);
    users.zip(times).filter(|(_, ms)| *ms > 0).collect()
}
