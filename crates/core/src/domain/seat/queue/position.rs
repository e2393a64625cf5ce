//! The positions of waiting jobs, and their estimated waits.
//!
//! A client that is far back polls only now and then, so a job that is about to start must have a low position. Jobs
//! held up by a limit or an access list therefore do not count as ahead of others. The fair order depends on which jobs
//! end first, so it is estimated in rounds: every user's first job, then every user's second, and so on.
//!
//! For example, if Ann has 3 jobs and is ahead of Bob, who has 2, her positions are 1, 3 and 5, and his are 2 and 4.
//!
//! A `Line` is the queue of one seat type, and has a `Waiter` with the jobs of each user. Job ids increase in the order
//! of arrival.

use super::choice::{Choice, choose};
use super::index::{Line, Waiter, block_of};
use super::legacy;
use super::offer::{Key, Standing};
use crate::domain::name::Name;
use crate::domain::seat::QueueEntry;
use crate::domain::seat::rules::Principal;
use crate::domain::seat::sharing::Order;
use crate::domain::seat::state::Seats;
use crate::domain::time::Moment;

/// The number of one user's jobs that must be ahead of another user to count as a backlog.
const MIN_BLOCKING_JOBS: usize = 10;

/// What keeps all of a user's jobs waiting while others pass them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Obstacle<'a> {
    /// An access list, or a limit that the user shares with nobody.
    Own(&'a Name),
    Group(&'a Principal),
}

/// Returns what holds up a user's jobs, if anything. A group is *closed* while a job waits for room in its limit.
fn obstacle<'a>(choice: &Choice<'_>, user: &'a Name, waiter: &'a Waiter) -> Option<Obstacle<'a>> {
    match &waiter.place.standing {
        Standing::Restricted => Some(Obstacle::Own(user)),
        Standing::Offering(_) if choice.first.is_some_and(|first| first.user == *user) => None,
        Standing::Offering(class) => choice.closed_group(class).map(Obstacle::Group),
        Standing::TooLarge => None,
    }
}

/// Returns what the queue would do next. With `Moment(0)` as the time, the last figures from another license server
/// count as current until an event records their expiry.
fn current_choice<'a>(seats: &'a Seats, seat_type: &Name) -> Choice<'a> {
    seats.types.get(seat_type).map_or_default(|definition| choose(seats, definition, Moment(0)))
}

/// Returns an entry's one-based position in its queue. This visits the waiting users, but not their jobs.
#[must_use]
pub fn position(seats: &Seats, entry: &QueueEntry) -> u64 {
    let Some(line) = seats.index.lines.get(&entry.seat_type) else { return legacy::position(seats, entry) };
    let Some(own) = line.waiters.get(&entry.user) else { return 1 };
    let key = own.place.key;

    let choice = current_choice(seats, &entry.seat_type);
    // Users who are held up do not count as ahead, unless the same obstacle also holds up this entry.
    let own_obstacle = obstacle(&choice, &entry.user, own);
    let is_passed =
        |user: &Name, waiter: &Waiter| obstacle(&choice, user, waiter).is_some_and(|found| Some(found) != own_obstacle);
    let rivals = line.waiters.iter().filter(|(_, waiter)| waiter.place.key.rank <= key.rank);

    let ahead = match seats.sharing.order_of(&entry.seat_type) {
        Order::Arrival => {
            let passed = rivals.filter(|(user, waiter)| is_passed(user, waiter));
            let passed_jobs: u64 = passed.map(|(_, waiter)| arrived_before(waiter, key.rank, entry.id)).sum();
            all_arrived_before(seats, line, key.rank, entry).saturating_sub(passed_jobs)
        }
        Order::Fair => {
            let round = own.jobs_before(entry.id);
            let unhindered = rivals.filter(|(user, waiter)| !is_passed(user, waiter));
            unhindered.map(|(_, waiter)| served_before(waiter, key, round)).sum()
        }
    };
    ahead + 1
}

/// Returns how many of a user's jobs precede a job in the order of arrival.
fn arrived_before(waiter: &Waiter, rank: u8, id: u64) -> u64 {
    if waiter.place.key.rank < rank { waiter.jobs.len() as u64 } else { waiter.jobs_before(id) }
}

/// Returns how many jobs precede a job in the order of arrival.
fn all_arrived_before(seats: &Seats, line: &Line, rank: u8, entry: &QueueEntry) -> u64 {
    // Every response to a waiting client has its position, so walking the queue would be too slow. The index counts the
    // jobs in each block of consecutive ids, which leaves only the entry's own block to walk.
    let block = block_of(entry.id);
    let in_earlier_blocks: u64 = line.blocks.range(..(rank, block)).map(|(_, count)| u64::from(*count)).sum();

    let has_one_rank = seats.rules_of(&entry.seat_type).priorities.is_empty();
    let has_rank =
        |user: &Name| has_one_rank || line.waiters.get(user).is_some_and(|waiter| waiter.place.key.rank == rank);
    let in_own_block = seats.queue_entries.range(block..entry.id).map(|(_, other)| other);
    let in_own_block = in_own_block.filter(|other| other.seat_type == entry.seat_type && has_rank(&other.user));
    in_earlier_blocks + in_own_block.count() as u64
}

/// Returns how many of a user's jobs precede another job in the fair order. That job is served in the zero-based
/// `round`, and its user has the sort key `key`.
fn served_before(waiter: &Waiter, key: Key, round: u64) -> u64 {
    let jobs = waiter.jobs.len() as u64;
    if waiter.place.key.rank < key.rank {
        return jobs;
    }

    let is_earlier_in_round = waiter.place.key < key;
    jobs.min(round + u64::from(is_earlier_in_round))
}

/// Returns the queue of a type in order. The jobs that others pass come last.
#[must_use]
pub fn in_order<'a>(seats: &'a Seats, seat_type: &Name) -> Vec<&'a QueueEntry> {
    let Some(line) = seats.index.lines.get(seat_type) else { return legacy::in_order(seats, seat_type) };
    let choice = current_choice(seats, seat_type);
    let is_fair = seats.sharing.order_of(seat_type) == Order::Fair;

    let mut jobs = Vec::new();
    for (user, waiter) in &line.waiters {
        let is_passed = obstacle(&choice, user, waiter).is_some();
        let key = &waiter.place.key;
        for (round, id) in (0_u64..).zip(&waiter.jobs) {
            let within_rank = if is_fair { round } else { *id };
            let sort_key = (is_passed, key.rank, within_rank, key);
            jobs.push((sort_key, *id));
        }
    }

    jobs.sort_unstable();
    jobs.into_iter().filter_map(|(_, id)| seats.queue_entries.get(&id)).map(|entry| &**entry).collect()
}

/// Returns the users who wait for a type, each with the number of their jobs. Empty before rules version 11.
pub fn backlogs<'a>(seats: &'a Seats, seat_type: &Name) -> impl Iterator<Item = (&'a Name, u64)> + use<'a> {
    let waiters = seats.index.lines.get(seat_type).into_iter().flat_map(|line| &line.waiters);
    waiters.map(|(user, waiter)| (user, waiter.jobs.len() as u64))
}

/// A user whose waiting jobs keep other users waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backlog<'a> {
    pub user: &'a Name,
    pub jobs: u64,
    /// The number of users whose first job waits behind at least `MIN_BLOCKING_JOBS` of these jobs.
    pub blocked_users: u64,
}

/// Returns the longest backlog of a queue in the order of arrival, if the fair order would let other users pass it.
#[must_use]
pub fn blocking_backlog<'a>(seats: &'a Seats, seat_type: &Name) -> Option<Backlog<'a>> {
    if seats.sharing.order_of(seat_type) == Order::Fair {
        return None;
    }

    let line = seats.index.lines.get(seat_type)?;
    let choice = current_choice(seats, seat_type);
    let unhindered = || line.waiters.iter().filter(|(user, waiter)| obstacle(&choice, user, waiter).is_none());

    let (user, longest) = unhindered().max_by_key(|(_, waiter)| waiter.jobs.len())?;
    let threshold_id = *longest.jobs.iter().nth(MIN_BLOCKING_JOBS - 1)?;
    let is_blocked = |key: Key| key.rank == longest.place.key.rank && key.id > threshold_id;
    let blocked_users =
        unhindered().filter(|(other, waiter)| *other != user && is_blocked(waiter.place.key)).count() as u64;
    (blocked_users > 0).then_some(Backlog { user, jobs: longest.jobs.len() as u64, blocked_users })
}

/// Returns the worst position that a new job could get if its user is not waiting yet.
#[must_use]
pub fn next_position(seats: &Seats, seat_type: &Name) -> u64 {
    let ahead = match seats.sharing.order_of(seat_type) {
        Order::Arrival => seats.tally(seat_type).waiting,
        Order::Fair => seats.index.lines.get(seat_type).map_or(0, |line| line.waiters.len() as u64),
    };
    ahead + 1
}

/// Returns the estimated wait at this position, from how fast seats were returned lately, or `None` if none was
/// returned yet.
#[must_use]
pub fn estimate_ms(seats: &Seats, seat_type: &str, position: u64) -> Option<u64> {
    let pace = seats.tally(seat_type).pace_ms;
    if pace == 0 {
        return None;
    }
    Some(pace.saturating_mul(position))
}
