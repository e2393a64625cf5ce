//! Account licenses, which limit the number of user accounts, provide login notices, and define what happens on expiry.
//!
//! Without such a license, the number of accounts is unlimited. Accounts that can manage users or install licenses, and
//! accounts that are bound to a slave, never use a seat and are never denied access.
//!
//! In an account license, a *seat* is the right to have one account. It is unrelated to the seats that jobs check out.
//! *Soft* seats are extra accounts that the license tolerates.

use serde::{Deserialize, Serialize};

use super::right;
use super::user::{Right, User};
use crate::domain::event::Event;
use crate::domain::evolve;
use crate::domain::license::validity::sum_now;
use crate::domain::license::{License, LicenseId, LicenseStatus};
use crate::domain::name::{MAX_NAME_CHARS, Map, Name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of seats in one license. The sum over a thousand licenses still fits easily into 64 bits.
pub const MAX_ACCOUNT_SEATS: u64 = 1 << 40;
/// Maximum length of a notice, in characters: a few lines on a login page.
const MAX_NOTICE_CHARS: usize = 2_000;
/// Maximum number of features, and of handlers, in one license.
const MAX_SWITCHES: usize = 1_000;
/// Maximum number of account licenses, including removed ones, whose numbers are never reused.
const MAX_ACCOUNT_LICENSES: usize = 100_000;

/// The terms of an account license.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountGrant {
    /// Number of licensed accounts.
    pub seats: u64,
    /// Number of accounts that may be added beyond `seats` before the limit applies.
    pub soft_seats: u64,
    /// Features, and whether each is on.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub features: Map<Name, bool>,
    /// Kinds of data sources, and whether each is on.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub handlers: Map<Name, bool>,
    /// If true, users are denied access when the license expires. Otherwise they only see a notice.
    pub hard_expiration: bool,
    /// True if the license can never be added again once it was removed.
    pub hard_delete: bool,
    /// The notice shown at login while the license is valid.
    pub notice: Name,
    /// The notice shown at login after the license has expired.
    pub notice_on_expire: Name,
}

/// The record of an account license, which is kept after the license is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountLicense {
    /// A sequential number, starting at 1, that is never reused within the cluster.
    pub number: u64,
    /// Time at which the license was last installed or removed.
    pub updated: Moment,
    /// True if the license was removed.
    pub removed: bool,
    /// True if the license cannot be reinstalled after removal.
    pub hard_delete: bool,
}

/// All current and removed account licenses, with an index of the installed ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountLicenses {
    by_id: Map<LicenseId, AccountLicense>,
    installed: Map<u64, LicenseId>,
}

impl AccountLicenses {
    /// Returns all licenses, including removed ones.
    #[must_use]
    pub fn by_id(&self) -> &Map<LicenseId, AccountLicense> {
        &self.by_id
    }

    /// Installed licenses by number.
    #[must_use]
    pub fn installed(&self) -> &Map<u64, LicenseId> {
        &self.installed
    }

    #[must_use]
    pub fn get(&self, id: LicenseId) -> Option<AccountLicense> {
        self.by_id.get(&id).copied()
    }

    pub fn insert(&mut self, id: LicenseId, entry: AccountLicense) {
        self.by_id.insert(id, entry);
        if entry.removed {
            self.installed.remove(&entry.number);
        } else {
            self.installed.insert(entry.number, id);
        }
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Map<LicenseId, AccountLicense> {
        // The ignored field is rebuilt.
        let AccountLicenses { by_id, installed: _ } = self;
        by_id
    }
}

/// The number of licensed accounts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AccountSeats {
    /// Seats of all valid licenses.
    pub hard: u64,
    /// `hard` plus all soft seats. This is the limit that is enforced.
    pub total: u64,
}

/// Validates the terms of an account license.
pub(in crate::domain) fn check(state: &State, license: &License, grant: &AccountGrant) -> Result<(), Refusal> {
    check_range(Word::SEATS, grant.seats, 0, MAX_ACCOUNT_SEATS)?;
    check_range(Word::SOFT_SEATS, grant.soft_seats, 0, MAX_ACCOUNT_SEATS)?;
    for switches in [&grant.features, &grant.handlers] {
        check_range(Word::FEATURES_OR_HANDLERS, switches.len() as u64, 0, MAX_SWITCHES as u64)?;
        switches.keys().try_for_each(|name| check_text(Word::FEATURE_OR_HANDLER, name, MAX_NAME_CHARS))?;
    }
    check_text(Word::NOTICE, &grant.notice, MAX_NOTICE_CHARS)?;
    check_text(Word::NOTICE, &grant.notice_on_expire, MAX_NOTICE_CHARS)?;

    match state.accounts.licenses.get(license.id) {
        Some(before) if before.removed && before.hard_delete => {
            Err(Refusal::LicenseRemovedForGood { license: license.id })
        }
        None if state.accounts.licenses.by_id().len() >= MAX_ACCOUNT_LICENSES => {
            Err(Refusal::TooMany { what: Word::ACCOUNT_LICENSES, limit: MAX_ACCOUNT_LICENSES as u64 })
        }
        Some(_) | None => Ok(()),
    }
}

/// Installed account licenses, in the order of their numbers.
pub fn installed(state: &State) -> impl Iterator<Item = (AccountLicense, &License, &AccountGrant)> {
    state.accounts.licenses.installed().values().filter_map(|id| {
        let license = state.licensing.licenses.get(id)?;
        let entry = state.accounts.licenses.get(*id)?;
        Some((entry, &**license, license.account_grant()?))
    })
}

/// Returns the number of licensed accounts, or `None` if no account license is installed.
#[must_use]
pub fn seats(state: &State) -> Option<AccountSeats> {
    if state.accounts.licenses.installed().is_empty() {
        return None;
    }

    let valid = || installed(state).filter(|(_, license, _)| license.status(state, state.now) == LicenseStatus::Valid);
    Some(AccountSeats {
        hard: sum_now(state, valid().map(|(_, license, grant)| license.grant(grant.seats))),
        total: sum_now(state, valid().map(|(_, license, grant)| license.grant(grant.seats + grant.soft_seats))),
    })
}

/// Returns true if an account takes a seat: it is enabled, is not bound to a slave, and may not manage users or install
/// licenses.
#[must_use]
pub fn takes_seat(state: &State, name: &str, user: &User) -> bool {
    !user.disabled && is_licensed(state, name, user)
}

/// Returns true if an account takes a seat while it is enabled: it is not bound to a slave, and may not manage users or
/// install licenses.
#[must_use]
pub fn is_licensed(state: &State, name: &str, user: &User) -> bool {
    let is_administrative = |right: &Right| matches!(right, Right::ManageUsers | Right::InstallLicenses);
    user.slave.is_none() && !right::roles_of(state, name, user).any(|role| role.rights.iter().any(is_administrative))
}

/// Counts the accounts that take a seat, in time linear in the number of accounts.
pub(in crate::domain) fn count_taken_seats(state: &State) -> u64 {
    state.accounts.users.iter().filter(|(name, user)| takes_seat(state, name, user)).count() as u64
}

/// Applies `change`, which may affect these accounts or their rights, and updates the number of taken seats.
pub(in crate::domain) fn recount(state: &mut State, names: &[Name], change: impl FnOnce(&mut State)) {
    let taken = |state: &State| {
        let users = names.iter().filter_map(|name| Some((name, state.accounts.users.get(name)?)));
        users.filter(|(name, user)| takes_seat(state, name, user)).count() as u64
    };
    let before = taken(state);
    change(state);
    state.accounts.seats_taken = state.accounts.seats_taken + taken(state) - before;
}

/// Refuses events that would take more account seats than are licensed. Events that take no additional seat are always
/// accepted, so nobody loses an account when the licenses shrink.
pub(in crate::domain) fn check_seats(state: &State, events: &[Event]) -> Result<(), Refusal> {
    let Some(seats) = seats(state) else { return Ok(()) };

    let mut after = state.clone();
    events.iter().for_each(|event| evolve(&mut after, event));
    let taken = state.accounts.seats_taken;
    let taken_after = after.accounts.seats_taken;
    if taken_after <= taken || taken_after <= seats.total {
        return Ok(());
    }
    Err(Refusal::NoAccountSeat { taken, seats: seats.total })
}

/// Returns true if an account is denied access, because it needs a license and [`locks_out`] is true.
#[must_use]
pub fn is_shut_out(state: &State, name: &str, user: &User) -> bool {
    locks_out(state, state.now) && is_licensed(state, name, user)
}

/// Returns true if no account license is valid at this time, and one with `hard_expiration` has expired.
#[must_use]
pub fn locks_out(state: &State, at: Moment) -> bool {
    if state.accounts.licenses.installed().is_empty() {
        return false;
    }

    let mut has_hard_expiry = false;
    for (_, license, grant) in installed(state) {
        match license.status(state, at) {
            LicenseStatus::Valid => return false,
            LicenseStatus::Expired => has_hard_expiry |= grant.hard_expiration,
            LicenseStatus::NotYetValid | LicenseStatus::Untrusted | LicenseStatus::Superseded => {}
        }
    }
    has_hard_expiry
}

/// Returns the notices that are shown at a login. That of an expired license ends with its renewal.
#[must_use]
pub fn notices(state: &State) -> Vec<Name> {
    let has_valid = installed(state).any(|(_, license, _)| license.status(state, state.now) == LicenseStatus::Valid);
    let texts = installed(state).map(|(_, license, grant)| match license.status(state, state.now) {
        LicenseStatus::Valid => grant.notice.clone(),
        LicenseStatus::Expired if !has_valid => grant.notice_on_expire.clone(),
        LicenseStatus::Expired | LicenseStatus::NotYetValid | LicenseStatus::Untrusted | LicenseStatus::Superseded => {
            Name::default()
        }
    });
    texts.filter(|notice| !notice.is_empty()).collect()
}

/// Gives an installed account license its number. A license that is added again gets its old number back.
pub(in crate::domain) fn added(state: &mut State, license: &License) {
    let Some(grant) = license.account_grant() else { return };
    let number = state.accounts.licenses.get(license.id).map(|before| before.number);
    let number = number.unwrap_or(state.accounts.licenses.by_id().len() as u64 + 1);
    let entry = AccountLicense { number, updated: state.now, removed: false, hard_delete: grant.hard_delete };
    state.accounts.licenses.insert(license.id, entry);
}

/// Marks a license as removed.
pub(in crate::domain) fn removed(state: &mut State, id: LicenseId) {
    let Some(before) = state.accounts.licenses.get(id) else { return };
    state.accounts.licenses.insert(id, AccountLicense { updated: state.now, removed: true, ..before });
}
