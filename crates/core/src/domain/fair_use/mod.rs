//! Per-account limits on shared resources, since rules version 8. The limits are far above normal use. They ensure that
//! a stolen password or a runaway client is stopped before it affects other accounts.
//!
//! Audit records have tighter limits, because the journal keeps them forever. One that an account repeats too often is
//! *demoted* to a bulk record.
//!
//! The counters are updated from records, so a replay gives the same numbers. They are reset at the start of each
//! license day, and when an administrator unlocks the account. [`reports`] limits usage reports, and [`repeats`] keeps
//! repeated requests out of the audit chain.

mod legacy;
pub mod repeats;
pub mod reports;

use repeats::{RefusalCount, RefusalKey};
use serde::{Deserialize, Serialize};

use super::account::right::has_right;
use super::account::scope::{is_fleet, own_slave};
use super::account::user::Right;
use super::command::{Class, CommandKind, Intent};
use super::engine::record::{Outcome, Record};
use super::event::Event;
use super::limits::Limits;
use super::name::{Map, Name, SlaveId};
use super::refusal::Refusal;
use super::state::State;

/// Maximum number of bytes of audit records that an account adds in a day by signing in and by changing its own
/// password and tokens.
pub const MAX_AUDIT_BYTES: u64 = 16 << 20;
/// Like [`MAX_AUDIT_BYTES`], for an account that takes seats or reports for many slaves, and so may be shared by many
/// machines.
pub const MAX_SHARED_AUDIT_BYTES: u64 = 256 << 20;
/// Maximum number of bytes of records of any kind that an account adds to the journal in a day.
pub const MAX_JOURNAL_BYTES: u64 = 4 << 30;
/// Like [`MAX_JOURNAL_BYTES`], for an account that takes seats. Each waiting job sends 4,320 heartbeats a day, and this
/// leaves 1 MiB for each of about 32,000 jobs.
pub const MAX_SEAT_JOURNAL_BYTES: u64 = 32 << 30;
/// Like [`MAX_JOURNAL_BYTES`], for an account that reports for many slaves: 1 MiB for each of a million slaves.
pub const MAX_FLEET_JOURNAL_BYTES: u64 = 1 << 40;

/// A per-account limit. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    UsageBytes,
    ReportIds,
    NewSlaves,
    AuditBytes,
    JournalBytes,
}

impl Limit {
    /// Returns the name of the limited resource, for messages.
    #[must_use]
    pub const fn what(self) -> &'static str {
        match self {
            Limit::UsageBytes => "reported bytes",
            Limit::ReportIds => "report ids",
            Limit::NewSlaves => "new slaves",
            Limit::AuditBytes => "audit records",
            Limit::JournalBytes => "journal records",
        }
    }
}

/// An account's consumption on the current day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumption {
    /// Bytes in the account's usage reports, including late ones.
    pub usage_bytes: u64,
    /// Number of slaves that the account added beyond [`reports::MAX_SLAVES`].
    pub extra_slaves: u64,
    /// Size of all of the account's records.
    pub journal_bytes: u64,
    /// Bytes of the audit records that count towards [`MAX_AUDIT_BYTES`].
    pub audit_bytes: u64,
    /// Bytes of the audit records that count towards [`repeats::MAX_REPEAT_BYTES`].
    pub repeat_bytes: u64,
    /// Bytes of the audit records that describe sources.
    pub description_bytes: u64,
    /// The limit that the account hit most recently.
    pub reached: Option<Limit>,
}

/// The counters of all accounts. Empty before rules version 8.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FairUse {
    accounts: Map<Name, Consumption>,
    /// The number of similar audit records on the current day, by account and a hash of their common fields.
    repeats: Map<(Name, u64), u32>,
    /// Refusals that were stored as bulk records because they recurred too often. An audit record will state their
    /// number before the day closes.
    unlisted: Map<RefusalKey, RefusalCount>,
    /// The hour that `ids` refers to, counted from 1970.
    hour: u64,
    /// The number of report ids in that hour, by account and slave. An account's total has an empty slave id.
    ids: Map<(Name, SlaveId), u32>,
}

/// A part of [`FairUse`] in a checkpoint. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Account(Name, Consumption),
    Repeats((Name, u64), u32),
    Unlisted(RefusalCount),
    Hour(u64),
    Ids((Name, SlaveId), u32),
}

impl FairUse {
    /// Returns what an account has used on the current day.
    #[must_use]
    pub fn spent(&self, user: &str) -> Consumption {
        self.accounts.get(user).copied().unwrap_or_default()
    }

    /// Returns the refusals of the current day that only bulk records hold so far.
    pub fn unlisted(&self) -> impl Iterator<Item = &RefusalCount> {
        self.unlisted.values()
    }

    /// Returns all counters, for a checkpoint.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let FairUse { accounts, repeats, unlisted, hour, ids } = self;

        let accounts = accounts.iter().map(|(user, spent)| Entry::Account(user.clone(), *spent));
        let repeats = repeats.iter().map(|(key, count)| Entry::Repeats(key.clone(), *count));
        let hour = (*hour > 0).then_some(Entry::Hour(*hour));
        let ids = ids.iter().map(|(key, count)| Entry::Ids(key.clone(), *count));
        accounts.chain(repeats).chain(unlisted.values().cloned().map(Entry::Unlisted)).chain(hour).chain(ids)
    }

    /// Loads one of the [`FairUse::entries`].
    pub fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Account(user, spent) => _ = self.accounts.insert(user, spent),
            Entry::Repeats(key, count) => _ = self.repeats.insert(key, count),
            Entry::Unlisted(count) => drop(self.unlisted.insert(count.key(), count)),
            Entry::Hour(hour) => self.hour = hour,
            Entry::Ids(key, count) => _ = self.ids.insert(key, count),
        }
    }

    /// Changes an account's counters. Trying `get_mut` first avoids cloning the name if they already exist.
    fn update(&mut self, user: &Name, change: impl FnOnce(&mut Consumption)) {
        match self.accounts.get_mut(user) {
            Some(spent) => change(spent),
            None => change(self.accounts.entry(user.clone()).or_default()),
        }
    }
}

fn reports_for_many_slaves(state: &State, user: &str) -> bool {
    is_fleet(own_slave(state, user).as_ref()) && has_right(state, user, Right::ReportUsage)
}

/// User managers are exempt: they could simply create another account, and they must always be able to disable an
/// offender.
fn is_exempt(state: &State, user: &str) -> bool {
    !state.accounts.users.contains_key(user) || has_right(state, user, Right::ManageUsers)
}

/// Checks that an account may still write today. Nodes call this before they propose a command, because a recorded
/// refusal would grow the journal, too.
///
/// # Errors
/// Returns an error if the account's records have reached its limit.
pub fn check_journal(state: &State, user: &str) -> Result<(), Refusal> {
    let written = state.fair_use.spent(user).journal_bytes;
    if written < MAX_JOURNAL_BYTES || is_exempt(state, user) {
        return Ok(());
    }

    let max_bytes = if reports_for_many_slaves(state, user) {
        MAX_FLEET_JOURNAL_BYTES
    } else if has_right(state, user, Right::TakeSeats) {
        Limits::of(state.rules).seat_journal_bytes
    } else {
        MAX_JOURNAL_BYTES
    };
    check_below(Limit::JournalBytes, written, max_bytes)
}

fn check_below(limit: Limit, written: u64, max_bytes: u64) -> Result<(), Refusal> {
    if written < max_bytes { Ok(()) } else { Err(Refusal::AccountLimit { limit, most: max_bytes }) }
}

/// Returns true if any account or seat holder can generate this kind of audit record at will. Returning a seat and
/// revoking a token are always allowed, because taking the seat or creating the token was already counted.
const fn is_self_service(kind: CommandKind) -> bool {
    use CommandKind::{BorrowSeat, ChangePassword, ClaimSeat, CloseSession, CreateToken, SignIn, SubmitJob, TakeSeat};
    matches!(kind, CreateToken | SignIn | ChangePassword | TakeSeat | ClaimSeat | BorrowSeat | SubmitJob | CloseSession)
}

/// Refuses an intent that would add to the audit records of an account that has reached its limit.
pub(super) fn check_audit(state: &State, intent: &Intent) -> Result<(), Refusal> {
    if !is_self_service(intent.command.kind()) {
        return Ok(());
    }

    let user = &intent.actor.user;
    let written = state.fair_use.spent(user).audit_bytes;
    if written < MAX_AUDIT_BYTES || is_exempt(state, user) {
        return Ok(());
    }

    let is_shared = has_right(state, user, Right::TakeSeats) || reports_for_many_slaves(state, user);
    let max_bytes = if is_shared { MAX_SHARED_AUDIT_BYTES } else { MAX_AUDIT_BYTES };
    check_below(Limit::AuditBytes, written, max_bytes)
}

/// Returns the accounts that have hit a limit today, ordered by name.
pub fn limited(state: &State) -> impl Iterator<Item = (&Name, Limit)> {
    state.fair_use.accounts.iter().filter_map(|(user, spent)| {
        let is_full = spent.journal_bytes >= MAX_JOURNAL_BYTES && check_journal(state, user).is_err();
        let limit = if is_full { Limit::JournalBytes } else { spent.reached? };
        let is_enabled = state.accounts.users.get(user).is_some_and(|user| !user.disabled);
        is_enabled.then_some((user, limit))
    })
}

/// Counts a record of this size, after its events were applied. `reported` is the sum of its usage reports.
pub(super) fn count(state: &mut State, record: &Record, size: u64, reported: reports::ReportTotals) {
    if !state.rules.has_account_limits() {
        return;
    }

    if record.kind.class() == Class::Audit {
        repeats::count(state, record, size);
    }

    let is_done = matches!(&record.outcome, Outcome::Done(events) if !events.is_empty());
    state.fair_use.update(&record.actor.user, |spent| {
        spent.journal_bytes += size;
        spent.usage_bytes = spent.usage_bytes.saturating_add(reported.bytes);
        spent.extra_slaves += reported.extra_slaves;
        spent.reached = reported.reached.or(spent.reached);
        if is_done && is_self_service(record.kind) {
            spent.audit_bytes += size;
        } else if let Outcome::Refused(Refusal::AccountLimit { limit, .. }) = record.outcome {
            spent.reached = Some(limit);
        }
    });

    // Resets come last, so that the record which causes one does not count against the new counters.
    let Outcome::Done(events) = &record.outcome else { return };
    for event in events {
        if let Event::DayClosed(_) = event {
            state.fair_use.accounts = Map::new();
            state.fair_use.repeats = Map::new();
        } else if let Event::UserUnlocked { name } | Event::UserDeleted { name } = event {
            state.fair_use.accounts.remove(name);
        }
    }
}
