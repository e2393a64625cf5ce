//! Checks who gets a seat, and who has to wait.
//!
//! The referee follows the journal, and keeps its own account of the seats. It compares each grant and refusal with the
//! [`Policy`] of that moment, and each waiting job with the reason that the cluster gives for it.

pub(crate) mod reports;

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::Session;
use quartermaster_core::domain::seat::binding::Count;
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::seat::queue::{self, WaitReason};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;

use crate::plan::{BOUND, Capacity};
use crate::policy::{GROUPS, OWNER, Policy};

pub(crate) const AGAINST_THE_RULES: &str = "a grant breaks the current rules";
pub(crate) const REFUSED_WHILE_IDLE: &str = "a job was refused although the waiting jobs would leave it a seat";
/// The number of grants after which the fair order serves a user who was passed by all of them.
const MAX_PASSES: u64 = 50;

/// A session or a queue entry.
#[derive(Debug, Clone)]
struct Request {
    id: u64,
    user: Name,
    address: Name,
    tokens: u64,
}

/// When a user was last active in a queue, as the number of grants until then.
#[derive(Debug, Default, Clone, Copy)]
struct Activity {
    last_grant: u64,
    /// The last time that any of their requests has begun, was granted, or has ended.
    last_change: u64,
}

/// The sessions and the queue of one type.
#[derive(Debug, Default)]
struct Account {
    held: BTreeMap<u64, Request>,
    waiting: BTreeMap<u64, Request>,
    grants: u64,
    /// The grants whose seats were returned before their jobs had started.
    unused: u64,
    /// The jobs that have stopped waiting by themselves, although only seats were lacking.
    gave_up: u64,
    activity: BTreeMap<Name, Activity>,
    /// True if anything has happened since the waiting requests were last checked.
    has_changed: bool,
}

pub(crate) struct Referee {
    pub(crate) policy: Policy,
    capacity: Capacity,
    accounts: BTreeMap<Name, Account>,
    reading: Option<Count>,
    /// The time at which a bound session last ended, unless a reading has begun since. Only then may seats be withheld.
    unread_end: Option<Moment>,
    now: Moment,
    /// The requests that the fair order has chosen to keep seats for.
    chosen: BTreeSet<u64>,
}

/// One type, with everything that decides who may have its seats.
struct Pool<'a> {
    seat_type: &'a str,
    account: &'a Account,
    policy: &'a Policy,
    /// The seats that jobs could have on an idle server.
    size: u64,
    /// The seats that neither jobs nor desktops have, including withheld and reserved ones.
    free: u64,
}

/// Returns true if a job that waits for this reason gets the next free seats.
pub(crate) fn is_first(reason: &WaitReason) -> bool {
    matches!(reason, WaitReason::NextReading | WaitReason::Reservation | WaitReason::InUse)
}

fn tokens(seat_type: &str, workers: u64) -> u64 {
    if seat_type == BOUND { workers } else { 1 }
}

/// Returns the number of workers that a refused checkout has asked for.
fn refused_workers(record: &Record) -> u64 {
    let request = record.details.as_ref().and_then(|details| details.refused_request.as_ref());
    let mut numbers = request.into_iter().flat_map(|request| &request.numbers);
    numbers.find(|(name, _)| *name == Word::WORKERS).map_or(1, |(_, workers)| *workers)
}

impl Referee {
    pub(crate) fn new(capacity: Capacity) -> Referee {
        Referee {
            policy: Policy::new(),
            capacity,
            accounts: BTreeMap::new(),
            reading: None,
            unread_end: None,
            now: Moment(0),
            chosen: BTreeSet::new(),
        }
    }

    /// Checks the next record of the journal.
    pub(crate) fn observe(&mut self, record: &Record) {
        self.now = record.at;
        match &record.outcome {
            Outcome::Done(events) => events.iter().for_each(|event| self.apply(event)),
            Outcome::Refused(Refusal::NoSeatLeft { seat_type, .. }) => {
                self.account(seat_type);
                self.pool(seat_type).check_refusal(&record.actor.user, tokens(seat_type, refused_workers(record)));
            }
            _ => {}
        }
    }

    fn apply(&mut self, event: &Event) {
        let Event::Seat(event) = event else { return };
        match event {
            SeatEvent::Queued { entry } => {
                let tokens = tokens(&entry.seat_type, entry.need.least);
                let request =
                    Request { id: entry.id, user: entry.user.clone(), address: entry.address.clone(), tokens };
                let account = self.account(&entry.seat_type);
                account.note_change(&entry.user);
                account.waiting.insert(entry.id, request);
            }
            SeatEvent::Taken { session, .. } => self.granted(session),
            SeatEvent::Ended { ids, cause } => {
                if matches!(cause, EndCause::Returned | EndCause::LeaseEnded | EndCause::LeaseEndedEarlier) {
                    self.count_giving_up(ids);
                }
                ids.iter().for_each(|id| self.ended(*id, *cause));
            }
            SeatEvent::Finished { id, ending: Ending::Unused } => {
                self.accounts
                    .values_mut()
                    .for_each(|account| account.unused += u64::from(account.held.contains_key(id)));
                self.ended(*id, EndCause::Returned);
            }
            SeatEvent::OrderSet { seat_type, .. } => self.account(seat_type).begin_turns(),
            SeatEvent::Chosen { id } => _ = self.chosen.insert(*id),
            SeatEvent::Assessed { seat_type, count, assessment } => {
                self.reading = Some(*count);
                self.unread_end.take_if(|ended| *ended <= assessment.began);
                self.account(seat_type).has_changed = true;
            }
            _ => {}
        }
    }

    /// Notes that the policy is about to change.
    pub(crate) fn edit_policy(&mut self) -> &mut Policy {
        self.accounts.values_mut().for_each(|account| account.has_changed = true);
        &mut self.policy
    }

    fn account(&mut self, seat_type: &Name) -> &mut Account {
        self.accounts.entry(seat_type.clone()).or_default()
    }

    fn pool<'a>(&'a self, seat_type: &'a str) -> Pool<'a> {
        let account = &self.accounts[seat_type];
        let (size, outside) = match self.reading {
            _ if seat_type != BOUND => (self.capacity.licensed(seat_type), 0),
            Some(count) => (count.issued.saturating_sub(self.capacity.spare), count.outside),
            None => (0, 0),
        };
        let held: u64 = account.held.values().map(|request| request.tokens).sum();
        Pool { seat_type, account, policy: &self.policy, size, free: size.saturating_sub(outside + held) }
    }

    fn granted(&mut self, session: &Session) {
        let Session { id, seat_type, user, address, workers, .. } = session;
        let request =
            Request { id: *id, user: user.clone(), address: address.clone(), tokens: tokens(seat_type, *workers) };
        let has_waited = self.account(seat_type).waiting.remove(id).is_some();

        let pool = self.pool(seat_type);
        assert!(pool.policy.admits(seat_type, user) && pool.has_room(&request), "{AGAINST_THE_RULES}: {request:?}");
        assert!(request.tokens <= pool.free, "more seats are granted than are free: {request:?}");

        // These two take seats that the others in the queue could not have.
        let may_be_reserved = pool.policy.types[seat_type.as_str()].has_reservation && user == OWNER;
        let may_be_left_over = !has_waited && seat_type == BOUND && self.unread_end.is_some();
        if !may_be_reserved && !may_be_left_over {
            pool.check_order(&request, self.chosen.contains(id));
        }

        let account = self.account(seat_type);
        account.grants += 1;
        account.activity.insert(user.clone(), Activity { last_grant: account.grants, last_change: account.grants });
        account.held.insert(*id, request);
        account.has_changed = true;
    }

    fn count_giving_up(&mut self, ids: &[u64]) {
        for seat_type in Vec::from_iter(self.accounts.keys().cloned()) {
            let pool = self.pool(&seat_type);
            let leaving = ids.iter().filter_map(|id| pool.account.waiting.get(id));
            let count =
                leaving.filter(|entry| pool.policy.admits(&seat_type, &entry.user) && pool.has_room(entry)).count();
            self.account(&seat_type).gave_up += count as u64;
        }
    }

    /// Removes a session or queue entry, unless it is gone already.
    pub(crate) fn ended(&mut self, id: u64, cause: EndCause) {
        for (seat_type, account) in &mut self.accounts {
            if let Some(session) = account.held.remove(&id) {
                assert_ne!(cause, EndCause::Denied, "a rule has ended a running job");
                if seat_type == BOUND {
                    self.unread_end = Some(self.now);
                }
                account.note_change(&session.user);
            } else if let Some(entry) = account.waiting.remove(&id) {
                let is_by_rule = matches!(cause, EndCause::Denied | EndCause::Hopeless);
                assert!(!is_by_rule || self.policy.denies(seat_type, &entry.user), "a waiting job has lost its place");
                account.note_change(&entry.user);
            }
        }
    }

    /// Checks that the cluster has a true reason for each waiting job. No seat is idle unless one of those explains it.
    pub(crate) fn check_waiting(&mut self, state: &State) {
        for (seat_type, _) in self.accounts.iter().filter(|(_, account)| account.has_changed) {
            let pool = self.pool(seat_type);
            let withheld = state.seats.evidence.types.get(seat_type).map_or(0, |evidence| evidence.withheld);
            assert!(withheld == 0 || self.unread_end.is_some(), "seats are withheld although no job has ended");

            let reason_of = |request: &Request| {
                queue::wait_reason(&state.seats, &state.seats.queue_entries[&request.id], state.now)
            };
            let reasons: Vec<_> = pool.samples().map(|request| (request, reason_of(request))).collect();

            for (request, reason) in &reasons {
                let reserved = self.policy.reserved_for_others(seat_type, &request.user);
                let is_true = match reason {
                    WaitReason::NotAllowed => !self.policy.admits(seat_type, &request.user),
                    WaitReason::Limit(_) => pool.may_wait_for_limit(request) || pool.competes_for_limit(request),
                    WaitReason::NoLicense => false,
                    WaitReason::NoReading => {
                        seat_type == BOUND && self.reading.is_none_or(|count| count.until <= state.now)
                    }
                    WaitReason::TooLarge => request.tokens + reserved > pool.size,
                    WaitReason::OthersAhead => reasons
                        .iter()
                        .any(|(other, reason)| is_first(reason) && pool.priority(other) >= pool.priority(request)),
                    WaitReason::NextReading => withheld > 0 && request.tokens + reserved + withheld > pool.free,
                    WaitReason::Reservation => reserved > 0 && request.tokens + reserved + withheld > pool.free,
                    WaitReason::InUse => request.tokens > pool.free,
                };
                assert!(
                    is_true,
                    "{request:?} waits for {seat_type} with {} free, for a false reason: {reasons:?}",
                    pool.free
                );
            }
        }
        self.accounts.values_mut().for_each(|account| account.has_changed = false);
    }
}

impl Account {
    /// Turns begin with the fair order, so grants in the order of arrival count against nobody.
    fn begin_turns(&mut self) {
        for activity in self.activity.values_mut() {
            activity.last_change = self.grants;
        }
    }

    fn note_change(&mut self, user: &Name) {
        self.activity.entry(user.clone()).or_default().last_change = self.grants;
        self.has_changed = true;
    }
}

impl Pool<'_> {
    fn priority(&self, request: &Request) -> u8 {
        self.policy.priority(self.seat_type, &request.user)
    }

    /// Returns the tokens that a user or the members of a group hold.
    fn held_by(&self, name: &str) -> u64 {
        let held = self.account.held.values().filter(|session| self.policy.covers(name, &session.user));
        held.map(|session| session.tokens).sum()
    }

    /// Returns the users and groups whose token limits have no room for a request.
    fn full_limits(&self, request: &Request) -> Vec<&'static str> {
        let limits = self.policy.types[self.seat_type].limits.iter();
        let own = limits.filter(|(name, _)| self.policy.covers(name, &request.user));
        own.filter(|(name, limit)| self.held_by(name) + request.tokens > **limit).map(|(name, _)| *name).collect()
    }

    /// Returns true if every limit has room for a request. Only held seats count.
    fn has_room(&self, request: &Request) -> bool {
        let policy = &self.policy.types[self.seat_type];
        let of_user = self.account.held.values().filter(|session| session.user == request.user).count();
        let of_address = self.account.held.values().filter(|session| session.address == request.address).count();

        policy.per_user.is_none_or(|limit| of_user < limit as usize)
            && policy.per_address.is_none_or(|limit| of_address < limit as usize)
            && self.full_limits(request).is_empty()
    }

    /// Returns the oldest of each set of waiting requests that the rules cannot tell apart.
    fn samples(&self) -> impl Iterator<Item = &Request> {
        let has_address_limit = self.policy.types[self.seat_type].per_address.is_some();
        let mut seen = BTreeSet::new();
        self.account.waiting.values().filter(move |request| {
            let address = has_address_limit.then(|| request.address.clone());
            seen.insert((request.user.clone(), request.tokens, address))
        })
    }

    /// Returns true if a limit has no room for this request, or for one whose room it could take away.
    fn may_wait_for_limit(&self, request: &Request) -> bool {
        let limits = &self.policy.types[self.seat_type].limits;
        let is_in_limited_group =
            GROUPS.iter().any(|group| limits.contains_key(group) && self.policy.covers(group, &request.user));

        self.samples().any(|other| {
            let waits_for_group = || self.full_limits(other).iter().any(|name| GROUPS.contains(name));
            let is_own = other.user == request.user && other.id <= request.id;
            (is_own && !self.has_room(other)) || (is_in_limited_group && waits_for_group())
        })
    }

    /// Returns true if a group's limit has no room for this request together with the oldest one of each member.
    fn competes_for_limit(&self, request: &Request) -> bool {
        self.policy.types[self.seat_type].limits.iter().any(|(name, limit)| {
            let mut users = BTreeSet::new();
            let members = self.account.waiting.values().filter(|other| self.policy.covers(name, &other.user));
            let oldest = members.filter(|other| users.insert(&other.user));
            let wanted: u64 = oldest.filter(|other| other.id != request.id).map(|other| other.tokens).sum();
            self.policy.covers(name, &request.user) && self.held_by(name) + wanted + request.tokens > *limit
        })
    }

    /// Returns each user's oldest request, if nothing but the order keeps it from the next free seats.
    fn contenders(&self) -> impl Iterator<Item = &Request> {
        let mut users = BTreeSet::new();
        let oldest = self.account.waiting.values().filter(move |request| users.insert(request.user.clone()));
        oldest.filter(|request| {
            self.policy.admits(self.seat_type, &request.user)
                && request.tokens + self.policy.reserved_for_others(self.seat_type, &request.user) <= self.size
                && !self.may_wait_for_limit(request)
        })
    }

    /// Checks that nobody should have been served before this request.
    fn check_order(&self, granted: &Request, is_chosen: bool) {
        let activity = |request: &Request| self.account.activity.get(&request.user).copied().unwrap_or_default();
        let may_be_overdue = self.account.grants - activity(granted).last_grant >= MAX_PASSES;

        for rival in self.contenders() {
            let is_in_order = if self.priority(rival) != self.priority(granted) {
                self.priority(granted) > self.priority(rival)
            } else if !self.policy.types[self.seat_type].is_fair || rival.user == granted.user {
                granted.id < rival.id
            } else if is_chosen || may_be_overdue {
                true
            } else if self.held_by(&rival.user) != self.held_by(&granted.user) {
                self.held_by(&granted.user) < self.held_by(&rival.user)
            } else {
                // Equals take turns, so a user is not served twice while another one just waits.
                activity(granted).last_grant <= activity(rival).last_change
            };
            assert!(is_in_order, "{granted:?} has passed {rival:?} in the queue of {}", self.seat_type);
        }
    }

    /// Checks that a job which does not wait was refused for a lack of seats.
    fn check_refusal(&self, user: &str, tokens: u64) {
        let wanted: u64 = self.account.waiting.values().map(|request| request.tokens).sum();
        let reserved = self.policy.reserved_for_others(self.seat_type, user);
        assert!(self.free < wanted + reserved + tokens, "{REFUSED_WHILE_IDLE}: {} free, {wanted} wanted", self.free);
    }
}
