//! The table of login lockouts and its index.
//!
//! After too many failed logins, a user is locked out from one address for a while. Unlocking a user does not remove
//! their lockouts. It records the current journal position, and only lockouts that began after it are in force.

use serde::{Deserialize, Serialize};

use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// The start of each lockout, by user and address.
type LockOutStarts = Map<(Name, Name), LockOutStart>;

/// Lockouts by user and address, with their end times. Checkpoints depend on the order of the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locks {
    ends: Map<(Name, Name), Moment>,
    deadlines: Set<(Moment, Name, Name)>,

    // The fields below are checkpointed in separate chunks, and stay empty until the cluster is upgraded to a rules
    // version that can unlock users.
    /// The start of each lockout.
    #[serde(skip)]
    begun: LockOutStarts,
    /// The journal position at which each user was last unlocked. Earlier lockouts, and the failed logins that nodes
    /// have counted, no longer apply. This makes unlocking O(1) in the number of addresses.
    #[serde(skip)]
    unlocked: Map<Name, u64>,
}

/// The start of a lockout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockOutStart {
    /// Cluster time.
    pub at: Moment,
    /// Journal position just before the lockout was recorded.
    pub after: u64,
}

/// An active lockout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockOut {
    pub address: Name,
    /// The start time, or `None` if the lockout began under the first release's rules.
    pub since: Option<Moment>,
    /// The end time.
    pub until: Moment,
}

impl Locks {
    /// Returns the number of lockouts.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns true if nobody is locked out.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Returns when the lockout of a user from an address ends, or `None` if there is none, or the user was unlocked
    /// since.
    #[must_use]
    pub fn get(&self, user: &Name, address: &Name) -> Option<Moment> {
        let lock = (user.clone(), address.clone());
        let ends = *self.ends.get(&lock)?;
        self.is_in_force(&lock).then_some(ends)
    }

    /// Returns true if the user has not been unlocked since the lockout began.
    fn is_in_force(&self, lock: &(Name, Name)) -> bool {
        let (user, _) = lock;
        let Some(unlocked) = self.unlocked.get(user) else { return true };
        self.begun.get(lock).is_some_and(|start| start.after > *unlocked)
    }

    /// Returns a user's active lockouts, ordered by address.
    pub fn of_user<'a>(&'a self, user: &'a Name, now: Moment) -> impl Iterator<Item = LockOut> + 'a {
        let locks = self.ends.range((user.clone(), Name::default())..).take_while(move |(lock, _)| lock.0 == *user);
        let active = locks.filter(move |(lock, until)| **until > now && self.is_in_force(lock));
        active.map(|(lock, until)| LockOut {
            address: lock.1.clone(),
            since: self.begun.get(lock).map(|begun| begun.at),
            until: *until,
        })
    }

    /// Returns the journal position at which each user was last unlocked.
    #[must_use]
    pub fn unlocked(&self) -> &Map<Name, u64> {
        &self.unlocked
    }

    /// Ends all lockouts of a user. `after` is the position of the last record.
    pub fn unlock(&mut self, user: &Name, after: u64) {
        self.unlocked.insert(user.clone(), after);
    }

    /// Removes the unlock entry of a deleted user.
    pub fn forget_user(&mut self, user: &Name) {
        self.unlocked.remove(user);
    }

    /// Notes when a lockout began.
    pub fn begin(&mut self, user: &Name, address: &Name, begun: LockOutStart) {
        self.begun.insert((user.clone(), address.clone()), begun);
    }

    /// Returns when the next lockout ends.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Moment> {
        self.deadlines.get_min().map(|due| due.0)
    }

    /// Returns the (user, address) pairs whose lockouts end by `to`, earliest first.
    pub fn due(&self, to: Moment) -> impl Iterator<Item = (Name, Name)> {
        let due = self.deadlines.iter().take_while(move |due| due.0 <= to);
        due.map(|(_, user, address)| (user.clone(), address.clone()))
    }

    /// Locks a user out from an address until the given time, replacing any earlier lockout.
    pub fn insert(&mut self, user: &Name, address: &Name, until: Moment) {
        if let Some(before) = self.ends.insert((user.clone(), address.clone()), until) {
            self.deadlines.remove(&(before, user.clone(), address.clone()));
        }
        self.deadlines.insert((until, user.clone(), address.clone()));
    }

    /// Adjusts the times of a lockout after cluster time was set back.
    pub(in crate::domain) fn redate(&mut self, user: &Name, address: &Name, date: impl Fn(Moment) -> Moment) {
        let lock = (user.clone(), address.clone());
        if let Some(until) = self.ends.get(&lock).copied() {
            self.insert(user, address, date(until));
        }
        if let Some(begun) = self.begun.get_mut(&lock) {
            begun.at = date(begun.at);
        }
    }

    /// Ends the lockout of a (user, address) pair.
    pub fn remove(&mut self, lock: &(Name, Name)) {
        if let Some(until) = self.ends.remove(lock) {
            self.deadlines.remove(&(until, lock.0.clone(), lock.1.clone()));
            self.begun.remove(lock);
        }
    }

    /// Returns true if the index has as many entries as there are lockouts.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        self.deadlines.len() == self.ends.len() && self.begun.len() <= self.ends.len()
    }

    /// Returns what a checkpoint stores outside its frame: when lockouts began, and when users were unlocked.
    pub(in crate::domain) fn stored(&self) -> (&LockOutStarts, &Map<Name, u64>) {
        // The ignored fields are in the frame.
        let Locks { begun, unlocked, ends: _, deadlines: _ } = self;
        (begun, unlocked)
    }
}
