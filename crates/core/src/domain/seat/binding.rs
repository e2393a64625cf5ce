//! Seat types that are bound to a feature of another license server. Only since rules version 8.
//!
//! The queue only decides when a job starts. A checkout is granted if
//!
//! ```text
//! workers held + workers requested + outside + spare + withheld <= issued
//! ```
//!
//! `issued` is the server's total. `outside` is computed per host at each reading, because a session starts before its
//! program checks out and ends after the program has checked in. [`evidence`](super::evidence) decides how many seats
//! are `withheld`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::event::SeatEvent;
use super::rules::Principal;
use super::state::Seats;
use super::types::SeatType;
use super::{MAX_SEAT_TYPES, MAX_SEATS_PER_TERM, Session, apply};
use crate::domain::event::Event;
use crate::domain::name::{MAX_NAME_CHARS, Map, Name, Set, check_new_name, check_range, check_text, shortened};
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::source::survey::{Holding, holders_of};
use crate::domain::source::{Description, MAX_TEXT_CHARS, Meter, Reading, check_count};
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Moment, NEVER};

/// The unit of the meters that a seat type can be bound to.
pub const UNIT: &str = "seats";
/// The time between two readings, unless the agent reports another.
pub const DEFAULT_INTERVAL_MS: u64 = 30_000;
/// Minimum time between two readings.
pub const MIN_INTERVAL_MS: u64 = 250;
/// Maximum time between two readings.
pub const MAX_INTERVAL_MS: u64 = 180_000;
/// Maximum number of pairs of a feature and a host in one reading.
pub const MAX_HOSTS_PER_READING: usize = 10_000;
/// Number of intervals after which a reading is stale.
pub(super) const VALID_INTERVALS: u64 = 3;
/// Maximum number of a server's reservations that a binding names.
const MAX_NAMED_RESERVATIONS: usize = 1_000;

/// The feature that provides the seats of a type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub source: Name,
    /// The name of a meter of the source.
    pub feature: Name,
    /// Number of seats that the queue leaves free for holders outside it.
    pub spare: u64,
}

/// The holders of a source's bound features at the time of a reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holders {
    /// The time until the agent's next reading.
    pub interval_ms: u64,
    /// For each feature, the number of seats that each host holds. Seats whose host is unknown are omitted.
    pub hosts: Vec<(Name, Vec<(Name, u64)>)>,
}

/// What a reading says about a bound feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    pub issued: u64,
    /// Seats in use that no session explains.
    pub outside: u64,
    /// Workers of sessions that the server did not list on their hosts.
    pub unmatched: u64,
    /// The time of the reading.
    pub at: Moment,
    /// The time at which the reading becomes stale.
    pub until: Moment,
}

/// The state of a bound seat type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundType {
    pub binding: Binding,
    /// The last good reading.
    pub count: Option<Count>,
    /// True until the reading's expiry has been recorded.
    pub is_current: bool,
}

impl BoundType {
    /// Returns the last good reading unless it is stale.
    #[must_use]
    pub fn current(&self, now: Moment) -> Option<Count> {
        self.count.filter(|count| self.is_current && now < count.until)
    }

    /// Returns the largest number of workers that one session can get, given the highest total that the server has
    /// recently reported. There is no maximum while the type has no seats at all, so that clients can wait for a first
    /// reading or a renewal.
    pub(super) fn max_workers(&self, recently_issued: u64) -> u64 {
        let usable = self.count.map_or(0, |count| count.issued.max(recently_issued).saturating_sub(self.binding.spare));
        if usable == 0 { u64::MAX } else { usable }
    }

    /// Returns the refusal for a checkout without a current reading.
    pub(super) fn stale(&self, seat_type: &Name) -> Refusal {
        let Binding { source, feature, .. } = self.binding.clone();
        Refusal::ReadingStale { seat_type: seat_type.clone(), source, feature, read: self.count.map(|count| count.at) }
    }
}

/// All bound seat types.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bindings {
    pub types: Map<Name, BoundType>,
    /// Types that were unbound. Each stays here until the end of the day of its last session, so that those sessions
    /// are not reported as use without a license.
    pub former: Set<Name>,
    /// The times at which current readings become stale. This field and the next are derived.
    deadlines: Set<(Moment, Name)>,
    /// The sessions that have workers, by bound type and host.
    by_host: Set<(Name, Name, u64)>,
}

impl Bindings {
    /// Returns true if the seats of a type belong to another license server, or did so until recently.
    #[must_use]
    pub fn is_external(&self, seat_type: &str) -> bool {
        self.types.contains_key(seat_type) || self.former.contains(seat_type)
    }

    /// Returns the types that are bound to a source.
    pub fn of_source<'a>(&'a self, source: &'a str) -> impl Iterator<Item = (&'a Name, &'a BoundType)> {
        self.types.iter().filter(move |(_, bound)| bound.binding.source == source)
    }

    pub(in crate::domain) fn next_deadline(&self) -> Option<Moment> {
        self.deadlines.get_min().map(|(at, _)| *at)
    }

    pub(in crate::domain) fn insert(&mut self, seat_type: &Name, bound: BoundType) {
        self.remove(seat_type);
        if bound.is_current
            && let Some(count) = bound.count
        {
            self.deadlines.insert((count.until, seat_type.clone()));
        }
        self.types.insert(seat_type.clone(), bound);
    }

    fn remove(&mut self, seat_type: &Name) {
        if let Some(count) = self.types.remove(seat_type).and_then(|bound| bound.count) {
            self.deadlines.remove(&(count.until, seat_type.clone()));
        }
    }

    pub(super) fn session_started(&mut self, session: &Session) {
        if let Some(key) = self.key_of(session) {
            self.by_host.insert(key);
        }
    }

    pub(super) fn session_ended(&mut self, session: &Session) {
        if let Some(key) = self.key_of(session) {
            self.by_host.remove(&key);
        }
    }

    fn key_of(&self, session: &Session) -> Option<(Name, Name, u64)> {
        if !self.types.contains_key(&session.seat_type) || session.workers == 0 {
            return None;
        }
        Some((session.seat_type.clone(), host_key(&session.client), session.id))
    }

    /// Returns what a checkpoint stores: the bound types, and the former ones.
    pub(in crate::domain) fn stored(&self) -> (&Map<Name, BoundType>, &Set<Name>) {
        // The ignored fields are rebuilt.
        let Bindings { types, former, deadlines: _, by_host: _ } = self;
        (types, former)
    }
}

impl Seats {
    /// Returns the number of workers of a bound type that can be granted, ignoring this cluster's reservations.
    #[must_use]
    pub fn free_bound_workers(&self, seat_type: &Name, now: Moment) -> u64 {
        let Some(bound) = self.bindings.types.get(seat_type) else { return 0 };
        let Some(count) = bound.current(now) else { return 0 };
        let withheld = self.evidence.types.get(seat_type).map_or(0, |evidence| evidence.withheld);
        [self.tally(seat_type).workers, count.outside, bound.binding.spare, withheld]
            .into_iter()
            .fold(count.issued, u64::saturating_sub)
    }

    /// Returns true if the last reading of a bound type leaves too few seats for all of its sessions.
    #[must_use]
    pub fn is_overcommitted(&self, seat_type: &Name) -> bool {
        let count = self.bindings.types.get(seat_type).and_then(|bound| bound.count);
        count.is_some_and(|count| self.tally(seat_type).workers.saturating_add(count.outside) > count.issued)
    }

    /// Returns all sessions of a bound type.
    pub(super) fn bound_sessions(&self, seat_type: &Name) -> impl Iterator<Item = &Arc<Session>> {
        let from_type = self.bindings.by_host.range((seat_type.clone(), Name::default(), 0)..);
        from_type.take_while(move |(name, ..)| name == seat_type).filter_map(|(.., id)| self.sessions.get(id))
    }

    /// Returns the sessions of a bound type on a host, oldest first. An empty name means that the host is unknown, and
    /// matches no session.
    pub(super) fn sessions_on(&self, seat_type: &Name, host: &Name) -> impl Iterator<Item = &Arc<Session>> {
        let key = |id| (seat_type.clone(), host.clone(), id);
        let keys = self.bindings.by_host.range(key(0)..=key(u64::MAX)).take_while(|(_, host, _)| !host.is_empty());
        keys.filter_map(|(.., id)| self.sessions.get(id))
    }
}

/// Returns the form in which hosts are compared: the first word, in lowercase and without its domain.
pub(super) fn host_key(text: &str) -> Name {
    let host = text.split_ascii_whitespace().next().unwrap_or_default();
    let is_address = host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let short = if is_address { host } else { host.split('.').next().unwrap_or(host) };
    short.to_ascii_lowercase().into()
}

/// Refuses a binding that is invalid in any cluster.
///
/// # Errors
/// Returns an error if a name or the number of spare seats is invalid.
pub fn check(rules: Rules, seat_type: &str, binding: &Binding) -> Result<(), Refusal> {
    check_new_name(rules, Word::SEAT_TYPE, seat_type)?;
    check_new_name(rules, Word::SOURCE, &binding.source)?;

    let feature = &binding.feature;
    if feature.is_empty() || feature.trim() != feature || feature.chars().any(char::is_control) {
        return Err(Refusal::BadName { what: Word::FEATURE, name: shortened(feature) });
    }
    check_text(Word::FEATURE, feature, MAX_TEXT_CHARS)?;
    check_range(Word::SPARE, binding.spare, 0, MAX_SEATS_PER_TERM)
}

/// Refuses an operation that only a license of this cluster can allow.
///
/// # Errors
/// Returns [`Refusal::SeatTypeBound`] if the type is bound.
pub fn check_not_bound(state: &State, seat_type: &Name) -> Result<(), Refusal> {
    match state.seats.bindings.types.get(seat_type) {
        Some(bound) => {
            Err(Refusal::SeatTypeBound { seat_type: seat_type.clone(), source: bound.binding.source.clone() })
        }
        None => Ok(()),
    }
}

/// Binds a type. The source need not exist yet, because it only appears with its agent's first reading.
pub(super) fn bind(
    state: &State,
    seat_type: &Name,
    binding: &Binding,
    reservations: Option<&[Name]>,
) -> Result<Vec<Event>, Refusal> {
    if let Some(names) = reservations {
        check_count(Word::RESERVATIONS_OF_BINDING, names.len(), MAX_NAMED_RESERVATIONS)?;
        names.iter().try_for_each(|name| check_text(Word::RESERVATION, name, MAX_NAME_CHARS))?;
    }
    check(state.rules, seat_type, binding)?;

    let seats = &*state.seats;
    match seats.types.get(seat_type) {
        Some(definition) if definition.licensed => {
            return Err(Refusal::SeatTypeLicensed { seat_type: seat_type.clone() });
        }
        Some(_) => {}
        None => check_count(Word::SEAT_TYPES, seats.types.len() + 1, MAX_SEAT_TYPES)?,
    }

    let mut events = vec![Event::Seat(SeatEvent::Bound { seat_type: seat_type.clone(), binding: binding.clone() })];
    match seats.bindings.of_source(&binding.source).find(|(_, bound)| bound.binding.feature == binding.feature) {
        // Two queues for one feature would both grant its last seat.
        Some((other, _)) if other != seat_type => {
            return Err(Refusal::FeatureBound { feature: binding.feature.clone(), seat_type: other.clone() });
        }
        Some((_, bound)) if bound.binding == *binding => events.clear(),
        Some(_) => {}
        None => events.extend(first_count(state, seat_type, binding)),
    }

    if let Some(names) = reservations
        && names != usable_reservations(state, seat_type)
    {
        events.push(Event::Seat(SeatEvent::ReservationsNamed {
            seat_type: seat_type.clone(),
            reservations: names.to_vec(),
        }));
    }
    Ok(events)
}

/// Returns the server's reservations that the jobs of a bound type can use.
pub(in crate::domain) fn usable_reservations<'a>(state: &'a State, seat_type: &str) -> &'a [Name] {
    state.seats.evidence.types.get(seat_type).map_or(&[], |evidence| &evidence.usable)
}

/// Derives a new binding's count from the source's last reading, if that has the feature. No seats are matched with
/// sessions until the next reading, so all that are in use count as `outside`.
fn first_count(state: &State, seat_type: &Name, binding: &Binding) -> Option<Event> {
    let source = state.sources.get(&binding.source)?;
    let issued = issued(meter_of(&source.description, &binding.feature)?);
    let series = source.series.get(&binding.feature)?;
    if Some(series.at) != source.read {
        return None;
    }

    let until = series.at.plus_ms(VALID_INTERVALS * DEFAULT_INTERVAL_MS);
    let unmatched = state.seats.tally(seat_type).workers;
    let reserved_or_queued = holders_of(&source.survey.holders, &binding.feature)
        .filter(|(holder, _)| holder.holding != Holding::CheckedOut);
    let used = reserved_or_queued.map(|(_, seats)| seats).fold(series.latest, u64::saturating_add);
    let count = Count { issued, outside: used.min(MAX_SEATS_PER_TERM), unmatched, at: series.at, until };
    Some(Event::Seat(SeatEvent::Counted { seat_type: seat_type.clone(), count }))
}

pub(super) fn unbind(state: &State, seat_type: &Name) -> Result<Vec<Event>, Refusal> {
    match state.seats.types.get(seat_type) {
        None => Err(Refusal::NoSuchSeatType { seat_type: shortened(seat_type) }),
        Some(definition) if definition.licensed => Err(Refusal::SeatTypeLicensed { seat_type: seat_type.clone() }),
        Some(_) if !state.seats.bindings.types.contains_key(seat_type) => Ok(Vec::new()),
        Some(_) => Ok(vec![Event::Seat(SeatEvent::Unbound { seat_type: seat_type.clone() })]),
    }
}

fn meter_of<'a>(description: &'a Description, feature: &Name) -> Option<&'a Meter> {
    description.meters.iter().find(|meter| meter.name == *feature && meter.unit == UNIT)
}

/// A feature without a limit has as many seats as a type can have.
fn issued(meter: &Meter) -> u64 {
    meter.limit.unwrap_or(MAX_SEATS_PER_TERM).min(MAX_SEATS_PER_TERM)
}

impl Holders {
    /// Refuses values beyond the limits.
    ///
    /// # Errors
    /// Returns an error if the interval is out of range, or if there are too many hosts or a name is invalid.
    pub fn check(&self) -> Result<(), Refusal> {
        check_range(Word::INTERVAL_MS, self.interval_ms, MIN_INTERVAL_MS, MAX_INTERVAL_MS)?;
        let mut hosts = self.hosts.iter().flat_map(|(_, hosts)| hosts);
        check_count(Word::HOSTS_IN_READING, hosts.clone().count(), MAX_HOSTS_PER_READING)?;
        hosts.try_for_each(|(host, _)| check_text(Word::HOST, host, MAX_NAME_CHARS))
    }
}

/// Returns the counts of the types that are bound to a source. A feature without a value keeps its last count.
pub(in crate::domain) fn counts(
    state: &State,
    source: &Name,
    description: &Description,
    reading: &Reading,
    holders: &Holders,
) -> Vec<Event> {
    // A failed reading must not renew a count, or the count would never become stale.
    if !reading.problem.is_empty() {
        return Vec::new();
    }

    let mut events = Vec::new();
    for (seat_type, bound) in state.seats.bindings.of_source(source) {
        let feature = &bound.binding.feature;
        let Some(meter) = meter_of(description, feature) else { continue };
        let Some((_, used)) = reading.values.iter().find(|(name, _)| name == feature) else { continue };

        let matched = matched_seats(&state.seats, seat_type, feature, holders);
        let count = Count {
            issued: issued(meter),
            outside: used.saturating_sub(matched).min(MAX_SEATS_PER_TERM),
            unmatched: state.seats.tally(seat_type).workers.saturating_sub(matched),
            at: state.now,
            until: state.now.plus_ms(VALID_INTERVALS * holders.interval_ms),
        };
        events.push(Event::Seat(SeatEvent::Counted { seat_type: seat_type.clone(), count }));
    }
    events
}

/// Returns how many of the seats that the server lists for a feature are explained by sessions.
fn matched_seats(seats: &Seats, seat_type: &Name, feature: &Name, holders: &Holders) -> u64 {
    let mut by_host: BTreeMap<Name, u64> = BTreeMap::new();
    for (host, listed) in holders.hosts.iter().filter(|(name, _)| name == feature).flat_map(|(_, hosts)| hosts) {
        let sum = by_host.entry(host_key(host)).or_default();
        *sum = sum.saturating_add(*listed);
    }

    // Sessions only explain seats on their own host, and no more of them than they have workers.
    let workers_on = |host: Name| seats.sessions_on(seat_type, &host).map(|session| session.workers).sum::<u64>();
    by_host.into_iter().map(|(host, listed)| listed.min(workers_on(host))).sum()
}

/// Returns an event for each reading that has become stale.
pub(in crate::domain) fn due(state: &State, at: Moment) -> Vec<Event> {
    let due = state.seats.bindings.deadlines.iter().take_while(|(until, _)| *until <= at);
    due.map(|(_, seat_type)| Event::Seat(SeatEvent::CountExpired { seat_type: seat_type.clone() })).collect()
}

/// Applies [`SeatEvent::Bound`].
pub(super) fn bound(seats: &mut Seats, seat_type: &Name, binding: &Binding) {
    let before = seats.bindings.types.get(seat_type);
    let is_new = before.is_none();

    // The last reading only remains valid if it is about the same feature.
    let mut bound = BoundType { binding: binding.clone(), count: None, is_current: false };
    if let Some(old) = before
        && old.binding.source == binding.source
        && old.binding.feature == binding.feature
    {
        bound.count = old.count;
        bound.is_current = old.is_current;
    } else {
        seats.evidence.reset(seat_type);
    }
    seats.bindings.former.remove(seat_type);

    // When a type is removed, its rules, limits and reservations stay in the state, where no operator can see them.
    // Clear them, so that a new type of the same name does not inherit them.
    if !seats.types.contains_key(seat_type) {
        seats.rules.remove(seat_type);
        seats.sharing.forget(seat_type);
        let reserved: Vec<Principal> = seats.reservations_of(seat_type).map(|(owner, _)| owner.clone()).collect();
        for owner in &reserved {
            apply::reserved(seats, seat_type, owner, 0);
        }
    }

    store(seats, seat_type, bound);
    // Sessions can outlast an earlier binding or license.
    if is_new && seats.tally(seat_type).held > 0 {
        index_sessions(seats);
    }
}

/// Applies [`SeatEvent::Unbound`].
pub(super) fn unbound(seats: &mut Seats, seat_type: &Name) {
    seats.bindings.remove(seat_type);
    seats.evidence.types.remove(seat_type);
    seats.bindings.former.insert(seat_type.clone());
    if seats.tally(seat_type).held > 0 {
        index_sessions(seats);
    }

    if let Some(definition) = seats.types.get_mut(seat_type) {
        definition.count = 0;
        definition.workers = 0;
    }
    apply::forget_unlicensed(seats, seat_type);
    apply::update_ready(seats, seat_type);
}

/// Stores the count of a new reading.
pub(super) fn counted(seats: &mut Seats, seat_type: &Name, count: Count, now: Moment) {
    if let Some(bound) = seats.bindings.types.get(seat_type).cloned() {
        store(seats, seat_type, BoundType { count: Some(count), is_current: now < count.until, ..bound });
    }
}

/// Applies [`SeatEvent::CountExpired`].
pub(super) fn expired(seats: &mut Seats, seat_type: &Name) {
    if let Some(bound) = seats.bindings.types.get(seat_type).cloned() {
        store(seats, seat_type, BoundType { is_current: false, ..bound });
    }
}

/// Stores a bound type, and derives its definition from its last reading.
fn store(seats: &mut Seats, seat_type: &Name, bound: BoundType) {
    let issued = bound.count.map_or(0, |count| count.issued);
    let definition = SeatType {
        name: seat_type.clone(),
        description: format!("{} on {}", bound.binding.feature, bound.binding.source).into(),
        count: issued,
        workers: issued,
        can_choose_workers: true,
        audited: false,
        audit_threshold_bytes: 0,
        expires: NEVER,
        licensed: false,
    };

    seats.types.insert(seat_type.clone(), definition);
    seats.bindings.insert(seat_type, bound);
    apply::update_ready(seats, seat_type);
}

/// Rebuilds the index of sessions by host.
pub(super) fn index_sessions(seats: &mut Seats) {
    seats.bindings.by_host.clear();
    if !seats.bindings.types.is_empty() {
        for session in seats.sessions.values() {
            seats.bindings.session_started(session);
        }
    }
}

/// Forgets the unbound types that have no sessions left. Call it when a day has closed.
pub(super) fn forget_former(state: &mut State) {
    for seat_type in state.seats.bindings.former.clone() {
        if !state.seats.types.contains_key(&seat_type) {
            Arc::make_mut(&mut state.seats).bindings.former.remove(&seat_type);
        }
    }
}

/// Makes all readings stale after cluster time was set back, because their age is unknown.
pub(in crate::domain) fn time_back(state: &mut State, correct: impl Fn(Moment) -> Moment) {
    for (seat_type, bound) in state.seats.bindings.types.clone() {
        let count = bound.count.map(|count| Count { at: correct(count.at), until: correct(count.until), ..count });
        Arc::make_mut(&mut state.seats).evidence.reset(&seat_type);
        store(Arc::make_mut(&mut state.seats), &seat_type, BoundType { count, is_current: false, ..bound });
    }
}
