//! Lets a long job keep its seats after the credential that it started with has expired (since rules version 9).
//!
//! A *job login* is the token that a CI job gets in exchange for an identity provider's ID token. The *source* of a
//! seat token is the token with which the seat was requested.
//!
//! A job's login that has asked for seats lapses when it expires: it can still wait for, keep, replace and return those
//! seats. The token of a seat that a person, a job or a restricted token took lapses with the token that took it: it
//! can still keep and return that seat.
//!
//! Since rules version 11, the source of a seat token is also remembered if it is an unrestricted API token. Such a seat
//! token never lapses; its source only decides whether it survives a change of password.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::oidc::{Fingerprint, OidcEvent};
use super::token_use;
use super::user::{Credential, Token, TokenKind, UserCommand};
use crate::domain::command::{Command, CommandKind, Intent};
use crate::domain::engine::deduplication;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::Event;
use crate::domain::job::JobCommand;
use crate::domain::name::{Map, Name};
use crate::domain::seat::SeatCommand;
use crate::domain::seat::event::SeatEvent;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// A lapsed login is extended by this period at a time, and ends after a whole period without a seat. The period is
/// long because a scheduler may suspend a job for days.
pub const LAPSED_PERIOD_MS: u64 = 7 * 24 * 3_600_000;

/// A login's seats and queue entries of one type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Demand {
    current: u32,
    /// The most that the login has asked for at the same time.
    peak: u32,
}

/// What is known about a job's login beyond its token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobLogin {
    /// The claims of its ID token. Empty for a login from before rules version 9.
    claims: Vec<Fingerprint>,
    /// The demand by seat type. An empty name stands for a request without a type.
    demands: BTreeMap<Name, Demand>,
    is_lapsed: bool,
    /// True if one of its seats has ended since the login was last extended by `LAPSED_PERIOD_MS`.
    had_seat: bool,
}

impl JobLogin {
    fn has_seats(&self) -> bool {
        self.demands.values().any(|demand| demand.current > 0)
    }

    /// Returns true if a lapsed login may replace a seat. It never gets more seats at once than it had asked for
    /// before.
    fn may_ask_again(&self, seat_type: Option<&Name>) -> bool {
        match seat_type {
            Some(name) => self.demands.get(name).is_some_and(|demand| demand.current < demand.peak),
            None => self.demands.contains_key("") && !self.has_seats(),
        }
    }
}

/// The job logins, and the credentials that seats and seat tokens came from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DerivedCredentials {
    /// Job logins by the id of their token.
    logins: Map<u64, JobLogin>,
    /// The job login that asked for each seat or queue entry, and the seat's type.
    askers: Map<u64, (u64, Name)>,
    /// The token that each seat token came from, if the seat token lapses with it.
    sources: Map<u64, u64>,
    /// The unrestricted API token that each seat token came from, if any.
    api_sources: Map<u64, u64>,
}

/// A part of [`DerivedCredentials`] in a checkpoint. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Login(u64, JobLogin),
    Asker(u64, (u64, Name)),
    Source(u64, u64),
    /// Since rules version 11.
    ApiSource(u64, u64),
}

impl DerivedCredentials {
    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Entry> {
        let DerivedCredentials { logins, askers, sources, api_sources } = self;

        let logins = logins.iter().map(|(token, login)| Entry::Login(*token, login.clone()));
        let askers = askers.iter().map(|(seat, asker)| Entry::Asker(*seat, asker.clone()));
        let sources = sources.iter().map(|(token, source)| Entry::Source(*token, *source));
        let api_sources = api_sources.iter().map(|(token, source)| Entry::ApiSource(*token, *source));
        logins.chain(askers).chain(sources).chain(api_sources)
    }

    pub(in crate::domain) fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Login(token, login) => _ = self.logins.insert(token, login),
            Entry::Asker(seat, asker) => _ = self.askers.insert(seat, asker),
            Entry::Source(token, source) => _ = self.sources.insert(token, source),
            Entry::ApiSource(token, source) => _ = self.api_sources.insert(token, source),
        }
    }

    /// Returns the claims with which a job signed in, if they are known.
    pub(super) fn claims_of(&self, token: u64) -> Option<&[Fingerprint]> {
        let login = self.logins.get(&token)?;
        (!login.claims.is_empty()).then_some(&login.claims)
    }

    /// Returns the job login that asked for a seat or queue entry.
    pub(super) fn asker_of(&self, seat: u64) -> Option<u64> {
        self.askers.get(&seat).map(|(token, _)| *token)
    }

    pub(super) fn has_seats(&self, token: u64) -> bool {
        self.logins.get(&token).is_some_and(JobLogin::has_seats)
    }

    /// Returns true if a token is kept for its seats when it expires.
    #[must_use]
    pub fn survives_expiry(&self, token: u64) -> bool {
        let Some(login) = self.logins.get(&token) else { return false };
        if login.is_lapsed { login.had_seat || login.has_seats() } else { !login.demands.is_empty() }
    }

    fn seat_asked(&mut self, token: u64, seat: u64, seat_type: &Name) {
        let demand = self.logins.entry(token).or_default().demands.entry(seat_type.clone()).or_default();
        demand.current += 1;
        demand.peak = demand.peak.max(demand.current);
        self.askers.insert(seat, (token, seat_type.clone()));
    }

    pub(in crate::domain) fn seat_ended(&mut self, seat: u64) {
        let Some((token, seat_type)) = self.askers.remove(&seat) else { return };
        let Some(login) = self.logins.get_mut(&token) else { return };
        login.had_seat = true;
        login.demands.entry(seat_type).and_modify(|demand| demand.current -= 1);
    }

    pub(super) fn token_ended(&mut self, token: u64) {
        self.logins.remove(&token);
        self.forget_source(token);
    }

    fn forget_source(&mut self, seat_token: u64) {
        self.sources.remove(&seat_token);
        self.api_sources.remove(&seat_token);
    }
}

/// Returns true if a token is now good only for seats.
#[must_use]
pub fn is_lapsed(state: &State, token: &Token) -> bool {
    let accounts = &state.accounts;
    match token.kind {
        TokenKind::Job => {
            accounts.derived.logins.get(&token.id).is_some_and(|login| login.is_lapsed || token.expires <= state.now)
        }
        TokenKind::Seat => match accounts.derived.sources.get(&token.id) {
            Some(source) => accounts
                .tokens
                .get(*source)
                .is_none_or(|source| source.expires <= state.now || is_lapsed(state, source)),
            // No source that lapses is recorded. For a person, this means that the token predates rules version 9 or
            // the account's link to the provider, and it counts as lapsed. Other users' tokens do not lapse.
            None => state.rules.tracks_access() && accounts.oidc.person(&token.user).is_some(),
        },
        TokenKind::Session | TokenKind::Api | TokenKind::Restricted | TokenKind::Renewing { .. } => false,
        TokenKind::Expired { .. } => true,
    }
}

/// Returns true if a seat token is known to come from an API token that has neither expired nor been revoked.
pub(super) fn has_valid_api_source(state: &State, seat_token: &Token) -> bool {
    let derived = &state.accounts.derived;
    let Some(id) = derived.sources.get(&seat_token.id).or_else(|| derived.api_sources.get(&seat_token.id)) else {
        return false;
    };
    state.accounts.tokens.get(*id).is_some_and(|source| source.kind.is_api() && source.expires > state.now)
}

fn token_of(state: &State, credential: Credential) -> Option<&Token> {
    let Credential::Token { id, .. } = credential else { return None };
    state.accounts.tokens.get(id)
}

/// Returns true if a lapsed token may send a command. A seat token passes for any seat here, because
/// `seat_token::check` limits it to its own.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other commands are refused")]
fn is_for_own_seats(state: &State, token: &Token, intent: &Intent) -> bool {
    let derived = &state.accounts.derived;
    // A seat that no longer exists also passes, so that the client is told that it has ended.
    let is_own = |seat: u64| {
        token.kind == TokenKind::Seat
            || derived.asker_of(seat) == Some(token.id)
            || state.seats.holder_of(seat).is_none()
    };

    match &intent.command {
        Command::Seat(
            SeatCommand::Heartbeat { id } | SeatCommand::Claim { id, .. } | SeatCommand::Return { id, .. },
        )
        | Command::Job(JobCommand::Close { session: id, .. }) => is_own(*id),
        Command::Seat(SeatCommand::Checkout { request, .. }) => match deduplication::token_of_key(state, intent) {
            // This is a retry, and an earlier request with the same idempotency key has created `seat`.
            Some(seat) => is_own(seat),
            None => derived.logins.get(&token.id).is_some_and(|login| login.may_ask_again(request.seat_type.as_ref())),
        },
        Command::User(UserCommand::RevokeToken { id }) => *id == token.id,
        _other => false,
    }
}

/// Returns false if a token has lapsed, and the command is not about its seats. The token then counts as expired, so that a
/// client that can sign in again does so.
pub(super) fn allows(state: &State, token: &Token, intent: &Intent) -> bool {
    !is_lapsed(state, token) || is_for_own_seats(state, token, intent)
}

/// Returns true if the credential is a lapsed login that did not ask for this seat.
pub(in crate::domain) fn is_foreign_seat(state: &State, credential: Credential, seat: u64) -> bool {
    let Some(token) = token_of(state, credential) else { return false };
    token.kind == TokenKind::Job && is_lapsed(state, token) && state.accounts.derived.asker_of(seat) != Some(token.id)
}

/// Returns the events for expired tokens. Each of them ends, unless it is missed, or a login that is kept for its seats.
pub(in crate::domain) fn expire(state: &State, ids: Vec<u64>, at: Moment) -> Vec<Event> {
    let (lapsing, mut ids): (Vec<u64>, Vec<u64>) =
        ids.into_iter().partition(|id| state.accounts.derived.survives_expiry(*id));

    let mut events = Vec::new();
    ids.retain(|id| {
        let missed = state.accounts.tokens.get(*id).and_then(|token| token_use::missed(state, token));
        missed.map(|token| events.push(Event::TokenPut { token })).is_none()
    });
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }
    for token in lapsing.into_iter().filter_map(|id| state.accounts.tokens.get(id)) {
        let until = at.plus_ms(LAPSED_PERIOD_MS);
        events.push(OidcEvent::LoginLapsed { user: token.user.clone(), token: token.id, until }.into());
    }
    events
}

pub(super) fn job_admitted(state: &mut State, token: u64, claims: &[Fingerprint], seat_types: &[Name]) {
    let demands = seat_types.iter().map(|name| (name.clone(), Demand { current: 0, peak: 1 })).collect();
    state.accounts.derived.logins.insert(token, JobLogin { claims: claims.to_vec(), demands, ..JobLogin::default() });
}

pub(super) fn login_lapsed(state: &mut State, id: u64, until: Moment) {
    let login = state.accounts.derived.logins.entry(id).or_default();
    login.is_lapsed = true;
    login.had_seat = false;
    if let Some(token) = state.accounts.tokens.get(id).cloned() {
        state.accounts.tokens.insert(Token { expires: until, ..token });
    }
}

/// Remembers which credential took or claimed a seat. It needs the whole record, because events have no actor.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other event creates a seat or its token")]
pub(in crate::domain) fn track(state: &mut State, record: &Record) {
    if !matches!(record.kind, CommandKind::TakeSeat | CommandKind::ClaimSeat) || !state.rules.tracks_access() {
        return;
    }

    let Outcome::Done(events) = &record.outcome else { return };
    let Some(Event::Seat(event)) = events.first() else { return };
    let (new_seat, seat_token) = match event {
        SeatEvent::Taken { session, .. } => (Some((session.id, &session.seat_type)), session.token),
        SeatEvent::Queued { entry } => (Some((entry.id, &entry.seat_type)), None),
        SeatEvent::Claimed { token, .. } => (None, Some(*token)),
        _other => return,
    };

    let is_person = state.accounts.oidc.person(&record.actor.user).is_some();
    let source = token_of(state, record.actor.credential).map(|token| (token.id, token.kind));
    let derived = &mut state.accounts.derived;
    if let Some((login, TokenKind::Job)) = source
        && let Some((seat, seat_type)) = new_seat
    {
        derived.seat_asked(login, seat, seat_type);
    }

    let Some(seat_token) = seat_token else { return };
    // If the request was made with the seat's own token, the source that is already recorded stays.
    if matches!(source, Some((_, TokenKind::Seat))) {
        return;
    }

    derived.forget_source(seat_token);
    let Some((source, kind)) = source else { return };
    if kind.is_restricted() || is_person {
        derived.sources.insert(seat_token, source);
    } else if kind == TokenKind::Api && state.rules.keeps_api_seats() {
        derived.api_sources.insert(seat_token, source);
    }
}
