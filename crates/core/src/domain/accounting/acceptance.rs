//! Records that an operator has accepted the loss of one slave, or another doubt about it (since rules version 18).
//!
//! Unlike the [settlement] of a pool, an *acceptance* is stored beside the entry that it covers. It can
//! therefore be listed with its reason, and be taken back. The command carries the entries that the operator has seen, so
//! it covers none that appear later.

use serde::{Deserialize, Serialize};

use super::adjustment;
use super::correction::Author;
use super::notice::NoticeKey;
use super::settlement::{self, Days};
use crate::domain::engine::origin::MAX_REASON_CHARS;
use crate::domain::event::Event;
use crate::domain::name::{Name, SlaveId, check_name, check_text};
use crate::domain::pool::PoolUid;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, Moment};

/// Maximum number of acceptances of one slave.
const MAX_PER_SLAVE: usize = 2_000;
/// Maximum number of slaves that have any.
const MAX_SLAVES: usize = 100_000;

/// The kind of an accepted entry. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    Silence,
    MissedDays,
    Notice(NoticeKey),
    /// The late reports that had been refused by this time.
    Refusals(Moment),
    /// What is left of an estimate.
    Estimate,
}

impl Cause {
    /// Returns true for days without reports. A script's silence turns into missed days when it returns.
    pub(super) const fn is_lack_of_reports(&self) -> bool {
        matches!(self, Cause::Silence | Cause::MissedDays)
    }
}

/// The days of one entry of a slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub days: Days,
    pub pool: Option<PoolUid>,
    pub cause: Cause,
}

/// A loss that an operator has accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedLoss {
    pub loss: Loss,
    pub author: Author,
}

/// A request to accept some entries of a slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptLosses {
    pub slave: SlaveId,
    pub days: Days,
    /// The entries on those days.
    pub losses: Vec<Loss>,
    pub reason: Name,
}

/// An [`AcceptLosses`] that was carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossesAccepted {
    pub slave: SlaveId,
    pub days: Days,
    pub losses: Vec<Loss>,
    pub author: Author,
}

/// A request to take back what was accepted for some days of a slave. It is also the resulting event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReopenLosses {
    pub slave: SlaveId,
    pub days: Days,
}

/// Returns all acceptances, in the order of their slaves.
pub fn all(state: &State) -> impl Iterator<Item = (&SlaveId, &AcceptedLoss)> {
    state.accounting.accepted_losses.iter().flat_map(|(slave, all)| all.iter().map(move |one| (slave, one)))
}

/// Returns the accepted losses of a slave.
pub fn of_slave<'a>(state: &'a State, slave: &str) -> impl Iterator<Item = &'a Loss> + use<'a> {
    state.accounting.accepted_losses.get(slave).into_iter().flatten().map(|one| &one.loss)
}

/// Returns true if a slave's day has an acceptance with such a cause.
pub fn covers(state: &State, slave: &str, day: Day, fits: impl Fn(&Cause) -> bool) -> bool {
    of_slave(state, slave).any(|loss| loss.days.contains(day) && fits(&loss.cause))
}

pub(in crate::domain) fn accept(state: &State, user: &Name, request: &AcceptLosses) -> Result<Vec<Event>, Refusal> {
    let AcceptLosses { slave, days, mut losses, reason } = request.clone();
    check_name(Word::SLAVE, &slave)?;
    check_text(Word::REASON, &reason, MAX_REASON_CHARS)?;
    settlement::check_days(state, days)?;

    // Two operators may accept the same entry at once.
    losses.retain(|loss| loss.days.overlap(days) == Some(loss.days) && of_slave(state, &slave).all(|old| old != loss));

    let accepted = &state.accounting.accepted_losses;
    let too_many = |limit: usize| Refusal::TooMany { what: Word::ACCEPTED_LOSSES, limit: limit as u64 };
    if of_slave(state, &slave).count() + losses.len() > MAX_PER_SLAVE {
        return Err(too_many(MAX_PER_SLAVE));
    }
    if accepted.len() >= MAX_SLAVES && !accepted.contains_key(&slave) {
        return Err(too_many(MAX_SLAVES));
    }

    let author = Author { user: user.clone(), at: state.now, reason };
    Ok(vec![Event::LossesAccepted(Box::new(LossesAccepted { slave, days, losses, author }))])
}

pub(in crate::domain) fn accepted(state: &mut State, event: &LossesAccepted) {
    for loss in &event.losses {
        let accepted = AcceptedLoss { loss: loss.clone(), author: event.author.clone() };
        state.accounting.accepted_losses.entry(event.slave.clone()).or_default().push(accepted);
    }
}

pub(in crate::domain) fn reopen(state: &State, request: &ReopenLosses) -> Result<Vec<Event>, Refusal> {
    check_name(Word::SLAVE, &request.slave)?;
    settlement::check_days(state, request.days)?;
    Ok(vec![Event::LossesReopened(request.clone())])
}

pub(in crate::domain) fn reopened(state: &mut State, event: &ReopenLosses) {
    remove(state, &event.slave, event.days, |_| true);
    settlement::reopen_slave(state, &event.slave, event.days);
}

/// Takes some days out of a slave's acceptances with such a cause.
pub(super) fn remove(state: &mut State, slave: &str, days: Days, fits: impl Fn(&Cause) -> bool) {
    let Some(all) = state.accounting.accepted_losses.remove(slave) else { return };

    let mut kept = Vec::new();
    for AcceptedLoss { loss, author } in all {
        let left = if fits(&loss.cause) { loss.days.without(days).collect() } else { vec![loss.days] };
        let part = |days| AcceptedLoss { loss: Loss { days, ..loss.clone() }, author: author.clone() };
        kept.extend(left.into_iter().map(part));
    }
    if !kept.is_empty() {
        state.accounting.accepted_losses.insert(slave.into(), kept);
    }
}

/// Drops the acceptances whose days are no longer kept.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first_day = adjustment::first_day(state);
    super::retain_by_slave(&mut state.accounting.accepted_losses, |one| one.loss.days.to >= first_day);
}
