//! Chooses the next job of a seat type's queue. It changes nothing, so it also serves to explain why a job waits.
//!
//! The index keeps the offers of each [class](super::offer::Class) sorted by priority and the queue's order.

use std::collections::{BTreeMap, BTreeSet};

use super::index::Line;
use super::offer::Key;
use super::{current_need, limits};
use crate::domain::name::Name;
use crate::domain::seat::checkout::{self, Allocation};
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{QueueEntry, bound_queue};
use crate::domain::time::Moment;

/// The outcome of [`choose`].
#[derive(Default)]
pub(super) struct Choice<'a> {
    /// The job that can start now.
    pub(super) grant: Option<Grant<'a>>,
    /// The first job that lacks only seats. The free seats are kept for it.
    pub(super) first: Option<&'a QueueEntry>,
    /// The groups in whose limit a job waits for room. Later jobs of their members wait behind it.
    closed_groups: BTreeSet<&'a Principal>,
    /// The tokens that are kept for waiting jobs within the limits of their groups.
    kept_tokens: BTreeMap<&'a Principal, u64>,
    /// The owners of the reservations that are kept for waiting jobs.
    kept_reservations: BTreeSet<&'a Principal>,
}

/// A job, and the seat that it gets.
pub(super) struct Grant<'a> {
    pub(super) entry: &'a QueueEntry,
    pub(super) allocation: Allocation,
}

/// Walks through the offers in order, and returns the first that can start.
///
/// A job that cannot start keeps what it needs from later jobs: the room in its groups' limits, its reservations and,
/// unless it waits at a limit, the free seats. All offers of one class therefore wait behind the first of that class.
///
/// For example, 3 unreserved seats are free, and the offers of three classes need 2, 4 and 1. The first job's group has
/// room for only 1 token, so that job is passed. The second lacks only seats, and becomes `first`. The third would fit,
/// but must leave the free seats to the second, so nothing is granted.
pub(super) fn choose<'a>(seats: &'a Seats, definition: &SeatType, now: Moment) -> Choice<'a> {
    let seat_type = &definition.name;
    let mut choice = Choice::default();
    let Some(line) = seats.index.lines.get(seat_type) else { return choice };

    let mut offers: Vec<(&Key, &[Principal])> =
        line.offers.iter().filter_map(|(class, keys)| Some((keys.get_min()?, &**class))).collect();
    offers.sort_unstable_by_key(|(key, _)| *key);

    choice.grant = oversized_that_fits(seats, definition, line, offers.first().map(|(key, _)| *key), now);
    if choice.grant.is_some() {
        return choice;
    }

    for (key, class) in offers {
        let Some(entry) = seats.queue_entries.get(&key.id) else { continue };
        let tokens = limits::tokens_of(seats, entry);
        if !choice.keep_tokens(seats, seat_type, class, tokens) {
            continue;
        }

        // The first job may take any free seat. A later one may only take seats that are reserved for it alone.
        let owners: Vec<Principal> =
            class.iter().filter(|owner| !choice.kept_reservations.contains(owner)).cloned().collect();
        let may_take_seats = choice.first.is_none() || tokens <= bound_queue::reserved_for(seats, seat_type, &owners);
        if may_take_seats
            && let Ok(allocation) =
                checkout::allocate(seats, definition, &owners, current_need(seats, definition, entry), now)
        {
            choice.grant = Some(Grant { entry, allocation });
            break;
        }

        choice.first.get_or_insert(entry);
        choice.kept_reservations.extend(class);
    }
    choice
}

/// Returns the oldest request that seems too large for the other license server, if it precedes all offers and fits
/// after all.
///
/// Such a request is not among the offers. But the server's size is estimated from the most seats that it has reserved
/// for others within a day, so the estimate is too low once those reservations have shrunk.
fn oversized_that_fits<'a>(
    seats: &'a Seats,
    definition: &SeatType,
    line: &Line,
    first_offer: Option<&Key>,
    now: Moment,
) -> Option<Grant<'a>> {
    let &(rank, id) = line.oversized.get_min()?;
    let entry = seats.queue_entries.get(&id)?;
    if first_offer.is_some_and(|key| (key.rank, key.id) < (rank, id)) || limits::is_restricted(seats, entry) {
        return None;
    }

    let allocation = checkout::allocate(seats, definition, &seats.principals_of(entry), entry.need, now).ok()?;
    Some(Grant { entry, allocation })
}

impl<'a> Choice<'a> {
    /// Keeps room for a job in the limits of its groups, and returns false if one of them has none.
    ///
    /// The groups are visited in the order of their names, and the room in earlier groups stays set aside while the job
    /// waits for a later one. Otherwise, a job in two busy groups might never find room in both at the same time.
    fn keep_tokens(&mut self, seats: &Seats, seat_type: &Name, class: &'a [Principal], tokens: u64) -> bool {
        for group in class.iter().filter(|principal| matches!(principal, Principal::Group(_))) {
            let Some(room) = limits::room(seats, seat_type, group) else { continue };
            let kept = self.kept_tokens.entry(group).or_default();
            if self.closed_groups.contains(group) || *kept + tokens > room {
                self.closed_groups.insert(group);
                return false;
            }
            *kept += tokens;
        }
        true
    }

    /// Returns the first of these principals in whose limit a job waits for room.
    pub(super) fn closed_group<'b>(&self, principals: &'b [Principal]) -> Option<&'b Principal> {
        principals.iter().find(|principal| self.closed_groups.contains(*principal))
    }
}
