//! An account's scope: the slave and (since rules version 8) the source that it may report for. The API and the stored
//! events say that such an account is "bound".
//!
//! | scoped to | usage of | readings of |
//! |---|---|---|
//! | nothing | any slave | any source |
//! | a slave | that slave | the source of the same name, as in version 0.3 |
//! | a slave pattern | the slaves that match it | no source |
//! | a source | no slave | that source |
//! | both | that slave, or those that match the pattern | that source |

use crate::domain::event::Event;
use crate::domain::name::{Name, SlaveId, check_new_name};
use crate::domain::refusal::Refusal;
use crate::domain::slave::pattern;
use crate::domain::slave::spelling::is_same;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Returns the only source that an account may report on, or `None` if it may report on any. A stored pattern is
/// not the name of any source.
#[must_use]
pub fn own_source<'a>(state: &'a State, user: &str) -> Option<&'a Name> {
    state.accounts.sources.get(user).or_else(|| state.accounts.users.get(user)?.slave.as_ref())
}

/// Returns the slave or [pattern] that an account may report for, or `None` if it is unrestricted. If the account may
/// not report for any slave, returns an empty GUID, which matches no slave.
#[must_use]
pub fn own_slave(state: &State, user: &str) -> Option<SlaveId> {
    let slave = state.accounts.users.get(user)?.slave.clone();
    slave.or_else(|| state.accounts.sources.contains_key(user).then(SlaveId::default))
}

/// Returns true if an account with this [`own_slave`] may report for `slave`.
#[must_use]
pub fn allows(state: &State, own: &str, slave: &str) -> bool {
    pattern::matches(own, slave) || (state.rules.normalizes_guids() && is_same(own, slave))
}

/// Returns true if an account's scope includes a slave.
#[must_use]
pub fn may_report_for(state: &State, user: &str, slave: &str) -> bool {
    own_slave(state, user).is_none_or(|own| allows(state, &own, slave))
}

/// Returns true if an account with this [`own_slave`] can report for more than one slave.
pub(in crate::domain) fn is_fleet(own: Option<&SlaveId>) -> bool {
    own.is_none_or(|own| pattern::prefix(own).is_some())
}

/// Returns true if an account is scoped to a slave or a source.
pub(in crate::domain) fn is_scoped(state: &State, user: &str) -> bool {
    own_source(state, user).is_some()
}

/// Returns the event that changes a user's source scope, or `None` if it is unchanged.
pub(super) fn set_source(state: &State, name: &Name, source: Option<&Name>) -> Result<Option<Event>, Refusal> {
    if let Some(source) = source {
        check_new_name(state.rules, Word::SOURCE, source)?;
    }
    if state.accounts.sources.get(name) == source {
        return Ok(None);
    }
    Ok(Some(Event::UserBound { name: name.clone(), source: source.cloned() }))
}

pub(in crate::domain) fn source_set(state: &mut State, name: &Name, source: Option<&Name>) {
    match source {
        Some(source) => state.accounts.sources.insert(name.clone(), source.clone()),
        None => state.accounts.sources.remove(name),
    };
}
