//! Slave patterns, since rules version 8. A name that ends in `*` matches every slave whose GUID starts with the rest of
//! the name.
//!
//! Older rules treat such a name as a GUID, and upgrading must not change what a stored name means. A pattern is
//! therefore stored as its prefix behind a slash, which no name can contain: `web-*` becomes `/web-`. Commands carry
//! names as they were entered, and events and the state carry the stored form. Use [`written`] to display it.

use std::ops::Bound;

use super::spelling::known_as;
use super::table::SlaveKey;
use crate::domain::name::{Map, Name, Set, SlaveId, check_name};
use crate::domain::pool::listing::Listing;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// The first character of a stored pattern.
const MARK: char = '/';

/// Returns the stored form of a GUID or pattern that a command contains.
///
/// # Errors
/// Refuses an invalid name since rules version 8, so that the stored form of a pattern cannot be entered.
pub(in crate::domain) fn entered(state: &State, name: &str) -> Result<SlaveId, Refusal> {
    let id = known_as(state, name);
    if !state.rules.has_slave_patterns() {
        return Ok(id);
    }
    check_name(Word::SLAVE, &id)?;
    Ok(id.strip_suffix('*').map_or_else(|| id.clone(), |prefix| format!("{MARK}{prefix}").into()))
}

/// Returns the prefix of a stored pattern, or `None` for a GUID.
#[must_use]
pub fn prefix(stored: &str) -> Option<&str> {
    stored.strip_prefix(MARK)
}

/// Returns a stored GUID or pattern as users write it.
#[must_use]
pub fn written(stored: &str) -> String {
    prefix(stored).map_or_else(|| stored.to_owned(), |prefix| format!("{prefix}*"))
}

/// Returns true if a stored name looks like a pattern but is a GUID, because it was entered under older rules.
#[must_use]
pub fn is_literal(stored: &str) -> bool {
    stored.ends_with('*') && prefix(stored).is_none()
}

/// Returns the GUID that is written like a stored pattern, or `None` if `stored` is not a pattern.
pub(in crate::domain) fn literal_of(stored: &str) -> Option<SlaveId> {
    prefix(stored).map(|_| written(stored).into())
}

/// Returns true if a stored GUID or pattern matches a slave.
#[must_use]
pub fn matches(stored: &str, slave: &str) -> bool {
    prefix(stored).map_or_else(|| stored == slave, |prefix| slave.starts_with(prefix))
}

/// An index from the prefixes of patterns to the pools that list them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Patterns(Map<Name, Set<Name>>);

impl Patterns {
    /// Builds the index from the pools that list each stored name.
    #[must_use]
    pub fn of(by_slave: &Map<SlaveKey, Listing>) -> Patterns {
        let entry =
            |(name, pools): (&SlaveKey, &Listing)| Some((Name::from(prefix(name.id())?), pools.names().clone()));
        Patterns(by_slave.iter().filter_map(entry).collect())
    }

    /// Sets the pools that list a stored name. Does nothing for a GUID.
    pub(in crate::domain) fn set(&mut self, stored: &str, pools: Option<&Set<Name>>) {
        let Some(prefix) = prefix(stored) else { return };
        match pools {
            Some(pools) => self.0.insert(prefix.into(), pools.clone()),
            None => self.0.remove(prefix),
        };
    }

    /// Returns the number of distinct patterns.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns true if no pool lists a pattern.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the prefixes that start with `start`, in order.
    pub fn within<'a>(&'a self, start: &'a str) -> impl Iterator<Item = &'a Name> {
        let later = self.0.range::<_, str>((Bound::Included(start), Bound::Unbounded));
        later.map(|(prefix, _)| prefix).take_while(move |prefix| prefix.starts_with(start))
    }

    /// Returns the pools of each pattern that matches a slave, longest prefix first.
    ///
    /// A prefix sorts before every name that starts with it. If the closest preceding entry is not a prefix, only the
    /// part that it shares with the name can still be one. Each search thus shortens the name, and no other entries are
    /// visited.
    ///
    /// For example, the prefixes are `w`, `web-` and `web-a`, and the slave is `web-b1`. Its preceding entry, `web-a`,
    /// is no prefix, and shares `web-`. The search for `web-` finds that prefix, and the next one, for `web`, finds
    /// `w`.
    pub fn matching<'a>(&'a self, slave: &str) -> impl Iterator<Item = &'a Set<Name>> {
        let mut rest = if self.is_empty() { None } else { Some(slave) };
        std::iter::from_fn(move || {
            loop {
                let name = rest?;
                let (before, pools) = self.0.get_prev(name)?;
                if name.starts_with(before.as_str()) {
                    rest = before.len().checked_sub(1).map(|end| &name[..name.floor_char_boundary(end)]);
                    return Some(pools);
                }

                let shared = name.bytes().zip(before.bytes()).take_while(|(one, other)| one == other).count();
                rest = Some(&name[..name.floor_char_boundary(shared)]);
            }
        })
    }
}
