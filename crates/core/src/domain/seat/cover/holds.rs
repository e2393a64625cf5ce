//! Tracks the holds on each license.
//!
//! A proof cannot be revoked, so its share of the license must not go to another session too early. Its *grace* is how
//! long the program may keep running after the lease has ended.
//!
//! A hold lasts until both the live and the saved proofs of its session have ended.

use serde::{Deserialize, Serialize};

use super::Entry;
use crate::domain::license::LicenseId;
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// Maximum number of holds that are remembered after their saved proofs have ended, in case cluster time is set back.
pub const MAX_ENDED_HOLDS: usize = 50_000;

/// A number of seats and workers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    pub seats: u64,
    pub workers: u64,
}

impl Amount {
    pub(super) const fn plus(self, other: Amount) -> Amount {
        Amount { seats: self.seats + other.seats, workers: self.workers + other.workers }
    }

    pub(super) const fn minus(self, other: Amount) -> Amount {
        Amount { seats: self.seats.saturating_sub(other.seats), workers: self.workers.saturating_sub(other.workers) }
    }
}

/// A seat type, a session, and a license.
pub type HoldKey = (Name, u64, LicenseId);

/// The share of one license that is set aside for the proofs of one session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub amount: Amount,
    /// The name that all revisions of the license share. A later revision inherits the hold.
    pub series: Name,
    /// The longest grace of any of these proofs.
    pub grace_ms: u64,
    /// When the last live proof ends; `NEVER` while the session still gets proofs from this license.
    pub live_until: Moment,
    /// When the last saved proof ends; zero if the seat was never borrowed.
    pub saved_until: Moment,
}

impl Hold {
    fn until(&self) -> Moment {
        self.live_until.max(self.saved_until)
    }
}

/// All holds, with their indexes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holds {
    pub(super) active: Map<HoldKey, Hold>,
    /// Holds of saved proofs that have ended by cluster time, in the order of their ends.
    pub(super) ended: Map<(Moment, HoldKey), Hold>,
    /// The sums of `active`, by seat type and license.
    used: Map<(Name, LicenseId), Amount>,
    /// When the holds of `active` end.
    deadlines: Set<(Moment, HoldKey)>,
}

impl Holds {
    /// Returns how much of a license is held.
    pub fn used(&self, seat_type: &Name, license: LicenseId) -> Amount {
        self.used.get(&(seat_type.clone(), license)).copied().unwrap_or_default()
    }

    /// Returns the active holds of a session.
    pub fn of_session(&self, seat_type: &Name, id: u64) -> Vec<(HoldKey, Hold)> {
        let own = self.active.range((seat_type.clone(), id, [0; 32])..=(seat_type.clone(), id, [u8::MAX; 32]));
        own.map(|(key, hold)| (key.clone(), hold.clone())).collect()
    }

    /// Adds a hold, or widens the one that has this key so that it covers both.
    pub fn add(&mut self, key: HoldKey, hold: Hold) {
        let old = self.active.get(&key).cloned().unwrap_or_default();
        let seats = old.amount.seats.max(hold.amount.seats);
        let workers = old.amount.workers.max(hold.amount.workers);
        let hold = Hold {
            amount: Amount { seats, workers },
            series: hold.series,
            grace_ms: old.grace_ms.max(hold.grace_ms),
            live_until: old.live_until.max(hold.live_until),
            saved_until: old.saved_until.max(hold.saved_until),
        };
        if hold == old {
            return;
        }

        self.remove(&key);
        let (seat_type, _, license) = &key;
        self.used.insert((seat_type.clone(), *license), self.used(seat_type, *license).plus(hold.amount));
        self.deadlines.insert((hold.until(), key.clone()));
        self.active.insert(key, hold);
    }

    pub(super) fn remove(&mut self, key: &HoldKey) -> Option<Hold> {
        let hold = self.active.remove(key)?;
        self.deadlines.remove(&(hold.until(), key.clone()));

        let (seat_type, _, license) = key;
        let used = self.used(seat_type, *license).minus(hold.amount);
        let used_key = (seat_type.clone(), *license);
        if used == Amount::default() {
            self.used.remove(&used_key);
        } else {
            self.used.insert(used_key, used);
        }
        Some(hold)
    }

    /// Sets when the last live proof of a hold ends.
    pub(super) fn end_live(&mut self, key: HoldKey, live_until: Moment) {
        if let Some(hold) = self.remove(&key) {
            self.add(key, Hold { live_until, ..hold });
        }
    }

    /// Frees the holds whose proofs have all ended.
    pub fn expire(&mut self, now: Moment) {
        while let Some((_, key)) = self.deadlines.get_min().filter(|(until, _)| *until <= now).cloned() {
            if let Some(hold) = self.remove(&key).filter(|hold| hold.saved_until > Moment(0)) {
                self.ended.insert((hold.saved_until, key), Hold { live_until: Moment(0), ..hold });
            }

            if self.ended.len() > MAX_ENDED_HOLDS
                && let Some((oldest, _)) = self.ended.get_min().cloned()
            {
                self.ended.remove(&oldest);
            }
        }
    }

    /// Reactivates the holds whose saved proofs are still valid at `now`, after time was set back.
    pub fn revive(&mut self, now: Moment) {
        while let Some((key, hold)) = self.ended.get_max().filter(|((until, _), _)| *until > now).cloned() {
            self.ended.remove(&key);
            self.add(key.1, hold);
        }
    }

    /// Returns what a checkpoint stores.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        // The ignored fields are rebuilt.
        let Holds { active, ended, used: _, deadlines: _ } = self;
        let active = active.iter().map(|(key, hold)| Entry::Active(key.clone(), hold.clone()));
        active.chain(ended.iter().map(|((_, key), hold)| Entry::Ended(key.clone(), hold.clone())))
    }
}
