//! Licenses for accounts: how many people may have an account, which notices they see, and what happens when a license
//! ends.
//!
//! Without such a license there is no limit. Accounts that may manage users or install licenses never take a seat and
//! are never shut out. The same holds for accounts that slaves report with.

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
use crate::domain::time::Moment;

/// Most seats of one license. The sum over a thousand licenses still stays far below 64 bits.
pub const MAX_ACCOUNT_SEATS: u64 = 1 << 40;
/// Longest notice, in characters: a few lines on a login page.
const MAX_NOTICE_CHARS: usize = 2_000;
/// Most features, and most handlers, of one license.
const MAX_SWITCHES: usize = 1_000;
/// Most licenses for accounts that are kept, including removed ones: their numbers are never used again.
const MAX_ACCOUNT_LICENSES: usize = 100_000;

/// What a license grants to accounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountGrant {
    /// People who may have an account.
    pub seats: u64,
    /// How many accounts may be added beyond `seats` before the limit applies.
    pub soft_seats: u64,
    /// Features, and whether each is on.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub features: Map<Name, bool>,
    /// Kinds of data sources, and whether each is on.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub handlers: Map<Name, bool>,
    /// Whether people are shut out when the license ends. If not, they only see a notice.
    pub hard_expiration: bool,
    /// Whether the license can never be added again once it was removed.
    pub hard_delete: bool,
    /// The notice after a login while the license is valid.
    pub notice: Name,
    /// The notice after a login once the license has ended.
    pub notice_on_expire: Name,
}

/// What is kept about a license for accounts, also after it was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountLicense {
    /// Its number. Counts up from 1 within the cluster and is never given to another license.
    pub number: u64,
    /// When it was last added or removed.
    pub updated: Moment,
    /// Whether it was removed.
    pub removed: bool,
    /// Whether it can never be added again.
    pub hard_delete: bool,
}

/// Licenses for accounts that are or were installed, with the index of those that are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccountLicenses {
    by_id: Map<LicenseId, AccountLicense>,
    installed: Map<u64, LicenseId>,
}

impl AccountLicenses {
    /// All licenses, also removed ones.
    #[must_use]
    pub fn by_id(&self) -> &Map<LicenseId, AccountLicense> {
        &self.by_id
    }

    /// Installed licenses by number.
    #[must_use]
    pub fn installed(&self) -> &Map<u64, LicenseId> {
        &self.installed
    }

    /// What is kept about a license.
    #[must_use]
    pub fn get(&self, id: LicenseId) -> Option<AccountLicense> {
        self.by_id.get(&id).copied()
    }

    /// Stores what is kept about a license.
    pub fn insert(&mut self, id: LicenseId, entry: AccountLicense) {
        self.by_id.insert(id, entry);
        if entry.removed {
            self.installed.remove(&entry.number);
        } else {
            self.installed.insert(entry.number, id);
        }
    }
}

/// How many people may have an account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Seats {
    /// Seats of all valid licenses.
    pub hard: u64,
    /// The same plus all soft seats: the limit that applies.
    pub total: u64,
}

/// Checks what a license grants to accounts.
pub(in crate::domain) fn check(state: &State, license: &License, grant: &AccountGrant) -> Result<(), Refusal> {
    check_range("seats", grant.seats, 0, MAX_ACCOUNT_SEATS)?;
    check_range("soft seats", grant.soft_seats, 0, MAX_ACCOUNT_SEATS)?;
    for switches in [&grant.features, &grant.handlers] {
        check_range("features or handlers", switches.len() as u64, 0, MAX_SWITCHES as u64)?;
        switches.keys().try_for_each(|name| check_text("feature or handler", name, MAX_NAME_CHARS))?;
    }
    check_text("notice", &grant.notice, MAX_NOTICE_CHARS)?;
    check_text("notice", &grant.notice_on_expire, MAX_NOTICE_CHARS)?;
    match state.accounts.licenses.get(license.id) {
        Some(before) if before.removed && before.hard_delete => {
            Err(Refusal::LicenseRemovedForGood { license: license.id })
        }
        None if state.accounts.licenses.by_id().len() >= MAX_ACCOUNT_LICENSES => Err(Refusal::TooMany {
            what: "licenses for accounts, removed ones too".into(),
            limit: MAX_ACCOUNT_LICENSES as u64,
        }),
        Some(_) | None => Ok(()),
    }
}

/// Installed licenses for accounts, in the order of their numbers.
pub fn installed(state: &State) -> impl Iterator<Item = (AccountLicense, &License, &AccountGrant)> {
    state.accounts.licenses.installed().values().filter_map(|id| {
        let license = state.licensing.licenses.get(id)?;
        let entry = state.accounts.licenses.get(*id)?;
        Some((entry, &**license, license.account_grant()?))
    })
}

/// How many people may have an account; `None` without a license for accounts.
#[must_use]
pub fn seats(state: &State) -> Option<Seats> {
    if state.accounts.licenses.installed().is_empty() {
        return None;
    }
    let valid =
        || installed(state).filter(|(_, license, _)| license.status(state, state.now) == LicenseStatus::Valid);
    Some(Seats {
        hard: sum_now(state, valid().map(|(_, license, grant)| license.grant(grant.seats))),
        total: sum_now(state, valid().map(|(_, license, grant)| license.grant(grant.seats + grant.soft_seats))),
    })
}

/// Whether an account takes a seat: it is enabled, belongs to a person, and may not manage users or install licenses.
#[must_use]
pub fn takes_seat(state: &State, name: &str, user: &User) -> bool {
    !user.disabled && is_licensed(state, name, user)
}

/// Whether an account takes a seat while it is enabled: it belongs to a person, and may not manage users or install
/// licenses.
#[must_use]
pub fn is_licensed(state: &State, name: &str, user: &User) -> bool {
    let runs_it = |right: &Right| matches!(right, Right::ManageUsers | Right::InstallLicenses);
    user.slave.is_none() && !right::roles_of(state, name, user).any(|role| role.rights.iter().any(runs_it))
}

/// Counts the accounts that take a seat. Walks all accounts.
pub(in crate::domain) fn count_taken_seats(state: &State) -> u64 {
    state.accounts.users.iter().filter(|(name, user)| takes_seat(state, name, user)).count() as u64
}

/// Applies a change of these accounts or of their rights, and updates how many of them take a seat.
pub(in crate::domain) fn recount(state: &mut State, names: &[Name], change: impl FnOnce(&mut State)) {
    let taken = |state: &State| {
        let users = names.iter().filter_map(|name| Some((name, state.accounts.users.get(name)?)));
        users.filter(|(name, user)| takes_seat(state, name, user)).count() as u64
    };
    let before = taken(state);
    change(state);
    state.accounts.seats_taken = state.accounts.seats_taken + taken(state) - before;
}

/// Refuses events after which more accounts would take a seat than the licenses allow. Events that take no further seat
/// are never refused: nobody loses an account when the number of seats shrinks.
pub(in crate::domain) fn check_seats(state: &State, events: &[Event]) -> Result<(), Refusal> {
    let Some(seats) = seats(state) else { return Ok(()) };
    let mut after = state.clone();
    events.iter().for_each(|event| evolve(&mut after, event));
    let (taken, taken_after) = (state.accounts.seats_taken, after.accounts.seats_taken);
    if taken_after <= taken.max(seats.total) {
        return Ok(());
    }
    Err(Refusal::NoAccountSeat { taken, seats: seats.total })
}

/// Whether an account is shut out: it needs a license, one with `hard_expiration` has ended, and none is valid.
#[must_use]
pub fn is_shut_out(state: &State, name: &str, user: &User) -> bool {
    if state.accounts.licenses.installed().is_empty() {
        return false;
    }
    let mut ended = false;
    for (_, license, grant) in installed(state) {
        match license.status(state, state.now) {
            LicenseStatus::Valid => return false,
            LicenseStatus::Expired => ended |= grant.hard_expiration,
            LicenseStatus::NotYetValid | LicenseStatus::Untrusted => {}
        }
    }
    ended && is_licensed(state, name, user)
}

/// The notices that are shown after a login.
#[must_use]
pub fn notices(state: &State) -> Vec<Name> {
    let texts = installed(state).map(|(_, license, grant)| match license.status(state, state.now) {
        LicenseStatus::Valid => grant.notice.clone(),
        LicenseStatus::Expired => grant.notice_on_expire.clone(),
        LicenseStatus::NotYetValid | LicenseStatus::Untrusted => Name::default(),
    });
    texts.filter(|notice| !notice.is_empty()).collect()
}

/// Gives an installed license for accounts its number. A license that is added again gets its old number back.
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
