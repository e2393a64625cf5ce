//! How the users of a seat type share it: the order of its queue, limits in tokens, and the removal of a user's waiting
//! jobs (since rules version 11).

use serde::{Deserialize, Serialize};

use super::event::{EndCause, SeatEvent};
use super::rules::{Principal, check_type_exists};
use super::{MAX_SEATS_PER_TERM, any_of, principals, queue};
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, check_name, check_range, shortened};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of a type's limits for users.
pub const MAX_USER_LIMITS: usize = 10_000;
/// Maximum number of a type's limits for groups. Each grant visits the groups whose members wait.
pub const MAX_GROUP_LIMITS: usize = 256;

/// The order in which waiting jobs of the same priority are served. New variants go at the end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// First come, first served.
    #[default]
    Arrival,
    /// The user who holds the fewest tokens is next, and equals take turns.
    Fair,
}

/// The maximum number of tokens that a user, or the members of a group together, may hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    pub(super) tokens: u64,
    /// The last time at which the limit was used up. More seats would not have shortened any wait before that.
    pub(super) last_full: Moment,
}

/// What a fair queue remembers about a waiting user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Among users who hold equally many tokens, the lowest number is next.
    pub(super) number: u64,
    /// The number that the user got when they began to wait, or were last served.
    pub(super) since: u64,
    /// How often later arrivals have overtaken the user since then.
    pub(super) passes: u32,
    /// The request that free seats are being kept for.
    pub(super) chosen: Option<u64>,
}

/// A pending removal of a user's queue entries. There may be too many for one log entry, so the queue ends them in
/// steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismissal {
    /// Entries with a higher id were created later, and stay.
    pub(super) last_id: u64,
    pub(super) cause: EndCause,
}

/// The stored state of sharing. Each key begins with the seat type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sharing {
    /// The queue order of each type that does not use the default.
    pub(super) orders: Map<Name, Order>,
    pub(super) limits: Map<(Name, Principal), Limit>,
    /// The turns by type and user. A user who was already waiting when the order became fair may have no entry, which
    /// stands for `Turn::default()`.
    pub(super) turns: Map<(Name, Name), Turn>,
    pub(super) last_turn: u64,
    pub(super) dismissals: Map<(Name, Name), Dismissal>,
}

/// A part of [`Sharing`] in a checkpoint. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Order(Name, Order),
    Limit((Name, Principal), Limit),
    Turn((Name, Name), Turn),
    LastTurn(u64),
    Dismissal((Name, Name), Dismissal),
}

impl Sharing {
    #[must_use]
    pub fn order_of(&self, seat_type: &str) -> Order {
        self.orders.get(seat_type).copied().unwrap_or_default()
    }

    /// Returns the limits of a type in tokens, first those of users and then those of groups.
    pub fn limits_of<'a>(&'a self, seat_type: &Name) -> impl Iterator<Item = (&'a Principal, u64)> + use<'a> {
        let seat_type = seat_type.clone();
        let from_type = self.limits.range((seat_type.clone(), Principal::first())..);
        let of_type = from_type.take_while(move |((name, _), _)| *name == seat_type);
        of_type.map(|((_, principal), limit)| (principal, limit.tokens))
    }

    #[must_use]
    pub fn limit_of(&self, seat_type: &Name, principal: &Principal) -> Option<u64> {
        if self.limits.is_empty() {
            return None;
        }
        self.limits.get(&(seat_type.clone(), principal.clone())).map(|limit| limit.tokens)
    }

    /// Returns one of the users whose entries in this queue are still to be ended.
    pub(super) fn next_dismissal(&self, seat_type: &Name) -> Option<(&Name, Dismissal)> {
        let ((name, user), dismissal) = self.dismissals.get_next(&(seat_type.clone(), Name::default()))?;
        (name == seat_type).then_some((user, *dismissal))
    }

    pub(super) fn set_order(&mut self, seat_type: &Name, order: Order) {
        if order == Order::Fair {
            self.orders.insert(seat_type.clone(), order);
            return;
        }

        self.orders.remove(seat_type);
        let from_type = self.turns.range((seat_type.clone(), Name::default())..).map(|(key, _)| key);
        let keys: Vec<(Name, Name)> = from_type.take_while(|(name, _)| name == seat_type).cloned().collect();
        for key in &keys {
            self.turns.remove(key);
        }
    }

    pub(super) fn set_limit(&mut self, seat_type: &Name, principal: &Principal, tokens: u64) {
        let key = (seat_type.clone(), principal.clone());
        if tokens == 0 {
            self.limits.remove(&key);
        } else {
            self.limits.entry(key).or_default().tokens = tokens;
        }
    }

    /// Removes the order and the limits of a type that has no sessions and no queue.
    pub(super) fn forget(&mut self, seat_type: &Name) {
        self.orders.remove(seat_type);
        let limited: Vec<Principal> = self.limits_of(seat_type).map(|(principal, _)| principal.clone()).collect();
        for principal in &limited {
            self.set_limit(seat_type, principal, 0);
        }
    }

    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Entry> {
        let Sharing { orders, limits, turns, last_turn, dismissals } = self;

        let orders = orders.iter().map(|(name, order)| Entry::Order(name.clone(), *order));
        let limits = limits.iter().map(|(key, limit)| Entry::Limit(key.clone(), *limit));
        let turns = turns.iter().map(|(key, turn)| Entry::Turn(key.clone(), *turn));
        let last_turn = (*last_turn > 0).then_some(Entry::LastTurn(*last_turn));
        let dismissals = dismissals.iter().map(|(key, dismissal)| Entry::Dismissal(key.clone(), *dismissal));
        orders.chain(limits).chain(turns).chain(last_turn).chain(dismissals)
    }

    pub(in crate::domain) fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Order(name, order) => _ = self.orders.insert(name, order),
            Entry::Limit(key, limit) => _ = self.limits.insert(key, limit),
            Entry::Turn(key, turn) => _ = self.turns.insert(key, turn),
            Entry::LastTurn(number) => self.last_turn = number,
            Entry::Dismissal(key, dismissal) => _ = self.dismissals.insert(key, dismissal),
        }
    }
}

/// Sets the limit of a user or a group; 0 removes it. Sessions beyond the new limit continue.
pub(super) fn limit(
    state: &State,
    seat_type: &Name,
    principal: &Principal,
    tokens: u64,
) -> Result<Vec<Event>, Refusal> {
    check_type_exists(state, seat_type)?;
    check_name(Word::USER_OR_GROUP, principal.name())?;
    check_range(Word::TOKENS, tokens, 0, MAX_SEATS_PER_TERM)?;

    let sharing = &state.seats.sharing;
    let before = sharing.limit_of(seat_type, principal).unwrap_or(0);
    if tokens == before {
        return Ok(Vec::new());
    }

    if before == 0 {
        let is_group = |principal: &Principal| matches!(principal, Principal::Group(_));
        let (what, max_limits) = if is_group(principal) {
            (Word::LIMITS_FOR_GROUPS_OF_TYPE, MAX_GROUP_LIMITS)
        } else {
            (Word::LIMITS_FOR_USERS_OF_TYPE, MAX_USER_LIMITS)
        };
        let same_kind = sharing.limits_of(seat_type).filter(|(other, _)| is_group(other) == is_group(principal));
        if same_kind.count() >= max_limits {
            return Err(Refusal::TooMany { what, limit: max_limits as u64 });
        }
    }
    Ok(vec![Event::Seat(SeatEvent::LimitSet { seat_type: seat_type.clone(), principal: principal.clone(), tokens })])
}

/// Ends a user's waiting jobs of one type, or of all types. Their sessions continue.
pub(super) fn cancel_waiting(state: &State, seat_type: Option<&Name>, user: &Name) -> Result<Vec<Event>, Refusal> {
    if let Some(seat_type) = seat_type {
        check_type_exists(state, &shortened(seat_type))?;
    }
    if !state.accounts.users.contains_key(user) {
        return Err(Refusal::NoSuchUser { user: shortened(user) });
    }

    let selected = state.seats.types_of_user(user).filter(|name| seat_type.is_none_or(|only| only == *name));
    Ok(selected.filter_map(|name| dismiss(state, name, EndCause::Released, |waiting| waiting == user)).collect())
}

/// Ends the waiting jobs of the users and groups that a change of rules has added to the deny list.
pub(super) fn dismiss_denied(state: &State, seat_type: &Name, added: &Set<Principal>) -> Option<Event> {
    if added.is_empty() {
        return None;
    }
    dismiss(state, seat_type, EndCause::Denied, |user| any_of(added, &principals(state, user)))
}

fn dismiss(state: &State, seat_type: &Name, cause: EndCause, is_selected: impl Fn(&Name) -> bool) -> Option<Event> {
    let mut users = Vec::new();
    let mut entries = 0;
    for (user, waiting) in queue::backlogs(&state.seats, seat_type).filter(|(user, _)| is_selected(user)) {
        users.push(user.clone());
        entries += waiting;
    }
    (entries > 0).then(|| Event::Seat(SeatEvent::Dismissed { seat_type: seat_type.clone(), users, entries, cause }))
}
