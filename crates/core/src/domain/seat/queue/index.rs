//! Keeps the offers of each queue sorted. A user's *place* is the sort key of their offer, together with whether it may
//! start.
//!
//! Each seat type has a `Line`, with a `Waiter` for each waiting user. The offers are grouped by [`Class`].
//!
//! Everything here is derived from the stored state, and a node that loads a checkpoint computes the same index. A
//! change to a job or a session only recomputes the place of its user. A change of rules, limits, reservations,
//! memberships or a server's size recomputes the places of all waiting users, but never visits their jobs.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::offer::{self, Class, Key, Place, Standing};
use super::{legacy, limits, turns};
use crate::domain::name::{Map, Name, Set};
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::{QueueEntry, Session, apply, bound_queue};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The number of consecutive job ids in a *block*. Jobs are counted by block, so that finding a position only has to
/// add up the earlier blocks and walk through one. The size is about the square root of the longest queue.
const BLOCK_IDS: u64 = 256;

/// The index of all queues. Empty before rules version 11.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Index {
    /// True since rules version 11.
    pub is_active: bool,
    /// The groups of each user. This shares its memory with the accounts.
    memberships: Map<Name, Set<Name>>,
    /// By type, the tokens that each user holds, and each group that has a limit.
    pub(super) held_tokens: Map<(Name, Principal), u64>,
    /// The queues that are not empty, by type.
    pub(super) lines: Map<Name, Line>,
}

/// The queue of one type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) waiters: Map<Name, Arc<Waiter>>,
    /// The sort keys of the offered jobs, by class.
    pub(super) offers: Map<Class, Set<Key>>,
    /// The rank and id of each user's oldest job, if it is too large for a bound type's server.
    pub(super) oversized: Set<(u8, u64)>,
    /// The rank, [`Place::passable_since`] and name of each user who will move to the front of a fair queue if others
    /// pass them too often.
    pub(super) passable: Set<(u8, u64, Name)>,
    /// The number of jobs by rank and block of ids.
    pub(super) blocks: Map<(u8, u64), u32>,
    /// The number of jobs by address.
    pub(super) waiting_at: Map<Name, u32>,
    /// The number of jobs by address and user.
    users_at: Map<(Name, Name), u32>,
    /// The number of seats that jobs could use on a bound type's server when the places were computed.
    server_size: Option<u64>,
}

/// The waiting jobs of one user for one type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Waiter {
    pub(super) jobs: Set<u64>,
    /// The number of jobs by block of ids.
    blocks: Map<u64, u32>,
    /// The jobs by workers, address and id. Jobs of the same size and address form a *lane*: if the first one may not
    /// start, neither may the others.
    lanes: Set<(u64, Name, u64)>,
    /// The sum of the workers that the jobs need.
    pub(super) workers: u64,
    pub(super) place: Place,
}

impl Index {
    pub(super) fn waiter(&self, seat_type: &Name, user: &Name) -> Option<&Waiter> {
        self.lines.get(seat_type)?.waiters.get(user).map(|waiter| &**waiter)
    }

    /// Returns the user, followed by their groups.
    pub(in crate::domain::seat) fn principals(&self, user: &Name) -> Vec<Principal> {
        let groups = self.memberships.get(user).into_iter().flatten().cloned().map(Principal::Group);
        std::iter::once(Principal::User(user.clone())).chain(groups).collect()
    }
}

impl Waiter {
    /// Returns the id of the first job in each lane, from the smallest size to the largest.
    pub(super) fn first_of_each_lane(&self) -> impl Iterator<Item = u64> {
        let firsts = std::iter::successors(self.lanes.get_min(), |(workers, address, _)| {
            // No job has the id `u64::MAX`, so this skips the rest of the current lane.
            self.lanes.get_next(&(*workers, address.clone(), u64::MAX))
        });
        firsts.map(|(.., id)| *id)
    }

    /// Returns the number of jobs with a lower id.
    pub(super) fn jobs_before(&self, id: u64) -> u64 {
        let block = block_of(id);
        let in_earlier_blocks: u64 = self.blocks.range(..block).map(|(_, count)| u64::from(*count)).sum();
        in_earlier_blocks + self.jobs.range(block..id).count() as u64
    }
}

impl Line {
    fn add_job(&mut self, entry: &QueueEntry) {
        let waiter = Arc::make_mut(self.waiters.entry(entry.user.clone()).or_default());
        waiter.jobs.insert(entry.id);
        waiter.lanes.insert((entry.need.least, entry.address.clone(), entry.id));
        waiter.workers += entry.need.least;
        *waiter.blocks.entry(block_of(entry.id)).or_default() += 1;

        *self.blocks.entry((waiter.place.key.rank, block_of(entry.id))).or_default() += 1;
        *self.waiting_at.entry(entry.address.clone()).or_default() += 1;
        *self.users_at.entry((entry.address.clone(), entry.user.clone())).or_default() += 1;
    }

    fn remove_job(&mut self, entry: &QueueEntry) {
        let Some(waiter) = self.waiters.get_mut(&entry.user).map(Arc::make_mut) else { return };
        waiter.jobs.remove(&entry.id);
        waiter.lanes.remove(&(entry.need.least, entry.address.clone(), entry.id));
        waiter.workers -= entry.need.least;
        subtract(&mut waiter.blocks, &block_of(entry.id), 1);

        subtract(&mut self.blocks, &(waiter.place.key.rank, block_of(entry.id)), 1);
        subtract(&mut self.waiting_at, &entry.address, 1);
        subtract(&mut self.users_at, &(entry.address.clone(), entry.user.clone()), 1);

        if waiter.jobs.is_empty() {
            self.set_place(&entry.user, Place::default());
            self.waiters.remove(&entry.user);
        }
    }

    fn set_place(&mut self, user: &Name, new: Place) {
        let Some(waiter) = self.waiters.get_mut(user).map(Arc::make_mut) else { return };
        let old = std::mem::replace(&mut waiter.place, new.clone());

        if old.key.rank != new.key.rank {
            for (block, count) in &waiter.blocks {
                subtract(&mut self.blocks, &(old.key.rank, *block), *count);
                *self.blocks.entry((new.key.rank, *block)).or_default() += *count;
            }
        }
        self.unlist(user, &old);
        self.list(user, new);
    }

    /// Removes a user's place from `offers`, `oversized` and `passable`.
    fn unlist(&mut self, user: &Name, place: &Place) {
        if let Standing::Offering(class) = &place.standing
            && let Some(keys) = self.offers.get_mut(class)
        {
            keys.remove(&place.key);
            if keys.is_empty() {
                self.offers.remove(class);
            }
        }
        if let Some(id) = place.oversized {
            self.oversized.remove(&(place.key.rank, id));
        }
        if let Some(since) = place.passable_since {
            self.passable.remove(&(place.key.rank, since, user.clone()));
        }
    }

    /// Adds a user's place to those of `offers`, `oversized` and `passable` that apply to it.
    fn list(&mut self, user: &Name, place: Place) {
        if let Standing::Offering(class) = place.standing {
            self.offers.entry(class).or_default().insert(place.key);
        }
        if let Some(id) = place.oversized {
            self.oversized.insert((place.key.rank, id));
        }
        if let Some(since) = place.passable_since {
            self.passable.insert((place.key.rank, since, user.clone()));
        }
    }
}

/// Returns the first id of the block that an id belongs to.
pub(super) const fn block_of(id: u64) -> u64 {
    id - id % BLOCK_IDS
}

/// Lowers a counter, and removes it at 0.
fn subtract<K: Ord + Clone, N>(counts: &mut Map<K, N>, key: &K, amount: N)
where
    N: Copy + Ord + std::ops::SubAssign,
{
    match counts.get_mut(key) {
        Some(count) if *count > amount => *count -= amount,
        Some(_) | None => _ = counts.remove(key),
    }
}

/// Builds the index after a checkpoint has been loaded, or new rules have been adopted.
pub(in crate::domain::seat) fn build(state: &mut State) {
    if !state.rules.has_shared_queues() {
        return;
    }

    let memberships = state.accounts.user_groups.by_user().clone();
    let seats = Arc::make_mut(&mut state.seats);
    seats.legacy_index = legacy::Index::default();
    seats.index = Index { is_active: true, memberships, ..Index::default() };

    for session in seats.sessions.clone().values() {
        add_tokens(seats, session);
    }
    for entry in seats.queue_entries.values() {
        seats.index.lines.entry(entry.seat_type.clone()).or_default().add_job(entry);
    }
    for seat_type in seats.index.lines.clone().keys() {
        update_places(seats, seat_type);
    }
}

/// Adds an entry that has just joined the queue.
pub(in crate::domain::seat) fn entry_joined(seats: &mut Seats, entry: &QueueEntry) {
    if !seats.index.is_active {
        return;
    }

    let QueueEntry { seat_type, user, .. } = entry;
    let is_new_waiter = seats.index.waiter(seat_type, user).is_none();
    seats.index.lines.entry(seat_type.clone()).or_default().add_job(entry);
    if is_new_waiter {
        turns::restart(seats, seat_type, user);
    }
    update_place(seats, seat_type, user);
}

/// Removes an entry that has ended or has been served, and clears its user's turn and dismissal if they no longer
/// apply.
pub(in crate::domain::seat) fn entry_left(seats: &mut Seats, entry: &QueueEntry) {
    let QueueEntry { seat_type, user, .. } = entry;
    let Some(line) = seats.index.lines.get_mut(seat_type) else { return };
    line.remove_job(entry);
    let oldest = line.waiters.get(user).and_then(|waiter| waiter.jobs.get_min().copied());
    if line.waiters.is_empty() {
        seats.index.lines.remove(seat_type);
    }

    let key = (seat_type.clone(), user.clone());
    if oldest.is_none() {
        seats.sharing.turns.remove(&key);
    } else if turns::is_chosen(seats, entry) {
        seats.sharing.turns.entry(key.clone()).or_default().chosen = None;
    }

    // A dismissal is an order to end a user's waiting jobs up to `last_id`. It is complete once none of them is left.
    if seats.sharing.dismissals.get(&key).is_some_and(|dismissal| oldest.is_none_or(|id| id > dismissal.last_id)) {
        seats.sharing.dismissals.remove(&key);
    }
    update_place(seats, seat_type, user);
}

/// Counts the tokens of a new session. Their number must already be recorded in `seats.evidence`.
pub(in crate::domain::seat) fn session_started(seats: &mut Seats, session: &Session) {
    if !seats.index.is_active {
        return;
    }

    add_tokens(seats, session);
    turns::restart(seats, &session.seat_type, &session.user);
    update_places_after(seats, session);
}

/// Stops counting a session that held these tokens.
pub(in crate::domain::seat) fn session_ended(seats: &mut Seats, session: &Session, tokens: u64, now: Moment) {
    if !seats.index.is_active {
        return;
    }

    limits::note_full_limits(seats, session, tokens, now);
    for holder in holders(seats, &session.seat_type, &session.user) {
        subtract(&mut seats.index.held_tokens, &(session.seat_type.clone(), holder), tokens);
    }
    turns::send_back(seats, &session.seat_type, &session.user);
    update_places_after(seats, session);
}

/// Applies a change of the groups that these users are in.
pub(in crate::domain) fn memberships_changed(state: &mut State, users: &[Name]) {
    if !state.seats.index.is_active {
        return;
    }

    let memberships = state.accounts.user_groups.by_user().clone();
    let seats = Arc::make_mut(&mut state.seats);
    seats.index.memberships = memberships;

    let seat_types: BTreeSet<Name> = users.iter().flat_map(|user| seats.types_of_user(user)).cloned().collect();
    for seat_type in &seat_types {
        recount_groups(seats, seat_type);
        update_places(seats, seat_type);
        apply::update_ready(seats, seat_type);
    }
}

/// Returns the principals that a user's tokens are counted for: the user, and each of their groups that has a limit.
fn holders(seats: &Seats, seat_type: &Name, user: &Name) -> Vec<Principal> {
    let groups = seats.index.memberships.get(user).into_iter().flatten().cloned().map(Principal::Group);
    let limited = groups.filter(|group| seats.sharing.limit_of(seat_type, group).is_some());
    std::iter::once(Principal::User(user.clone())).chain(limited).collect()
}

fn add_tokens(seats: &mut Seats, session: &Session) {
    let tokens = seats.evidence.weight_of(session.id).seats();
    for holder in holders(seats, &session.seat_type, &session.user) {
        *seats.index.held_tokens.entry((session.seat_type.clone(), holder)).or_default() += tokens;
    }
}

/// Recomputes the tokens that the groups with a limit hold, from those of their members.
pub(in crate::domain::seat) fn recount_groups(seats: &mut Seats, seat_type: &Name) {
    let before = seats.index.held_tokens.clone();
    let of_type = || {
        let from_type = before.range((seat_type.clone(), Principal::first())..);
        from_type.take_while(|((name, _), _)| name == seat_type)
    };

    for (key, _) in of_type().filter(|((_, principal), _)| matches!(principal, Principal::Group(_))) {
        seats.index.held_tokens.remove(key);
    }
    for ((_, principal), tokens) in of_type() {
        let Principal::User(user) = principal else { continue };
        for group in holders(seats, seat_type, user).into_iter().filter(|holder| holder != principal) {
            *seats.index.held_tokens.entry((seat_type.clone(), group)).or_default() += *tokens;
        }
    }
}

/// Recomputes the places that the start or end of a session can change.
fn update_places_after(seats: &mut Seats, session: &Session) {
    let Session { seat_type, user, address, .. } = session;
    update_place(seats, seat_type, user);

    // If the session's address has just reached its limit or dropped below it, all users who wait from that address are
    // affected. This only matters after `per_address` was lowered, because checkouts count waiting jobs against it too.
    let Some(line) = seats.index.lines.get(seat_type) else { return };
    let Some(limit) = seats.rules_of(seat_type).per_address else { return };
    if (limit.saturating_sub(1)..=limit).contains(&limits::sessions_at(seats, seat_type, address)) {
        let from_address = line.users_at.range((address.clone(), Name::default())..).map(|(key, _)| key);
        let users: Vec<Name> =
            from_address.take_while(|(other, _)| other == address).map(|(_, user)| user.clone()).collect();
        for user in &users {
            update_place(seats, seat_type, user);
        }
    }
}

/// Recomputes the places if a bound type's server has changed its size, or the type was bound or unbound.
pub(in crate::domain::seat) fn follow_server_size(seats: &mut Seats, seat_type: &Name) {
    if seats.index.lines.get(seat_type).is_some_and(|line| line.server_size != server_size(seats, seat_type)) {
        update_places(seats, seat_type);
    }
}

fn server_size(seats: &Seats, seat_type: &Name) -> Option<u64> {
    seats.evidence.types.contains_key(seat_type).then(|| bound_queue::server_size(seats, seat_type))
}

/// Recomputes the places of all users who wait for a type.
pub(in crate::domain::seat) fn update_places(seats: &mut Seats, seat_type: &Name) {
    let size = server_size(seats, seat_type);
    let Some(line) = seats.index.lines.get_mut(seat_type) else { return };
    line.server_size = size;

    let users: Vec<Name> = line.waiters.keys().cloned().collect();
    for user in &users {
        update_place(seats, seat_type, user);
    }
}

/// Recomputes the place of a user, if they wait.
pub(super) fn update_place(seats: &mut Seats, seat_type: &Name, user: &Name) {
    let Some(waiter) = seats.index.waiter(seat_type, user) else { return };
    let Some(oldest) = waiter.jobs.get_min().and_then(|id| seats.queue_entries.get(id)) else { return };

    let place = offer::place(seats, waiter, oldest);
    if place != waiter.place
        && let Some(line) = seats.index.lines.get_mut(seat_type)
    {
        line.set_place(user, place);
    }
}
