//! Tracks when each token was last used (since rules version 8). Each node collects the ids of the tokens that it
//! sees in requests, and writes them to the log in batches.
//!
//! A long-lived API token is *missed* if it expires while a program still uses it. Since rules version 17, it then stays
//! in the table with the kind [`TokenKind::Expired`], so that the warning does not end when the program stops.

use quartermaster_types::duration::DAY_MS;

use super::right::live_user;
use super::user::{Token, TokenKind};
use crate::domain::event::Event;
use crate::domain::name::check_range;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// A use is recorded only if the previous one is at least this old, so a busy token is recorded 24 times a day.
pub const RESOLUTION_MS: u64 = 3_600_000;
/// Maximum number of tokens in one command.
pub const MAX_USES: usize = 1_000;
/// Lead time of the warning about a token's expiry. Tokens with a shorter lifetime cause no warning.
pub const NOTICE_MS: u64 = 30 * DAY_MS;
/// A token counts as in use for this long after its last use. This is just over a month, to cover monthly jobs.
const IN_USE_MS: u64 = 35 * DAY_MS;

/// A token that was idle for this long before its expiry has been replaced.
const REPLACED_MS: u64 = 2 * DAY_MS;
/// How long a missed token is kept, unless it is revoked.
const KEPT_MS: u64 = 35 * DAY_MS;
/// The label of the token that `login` saves, unless `--label` gives another. Its user is told when it has expired.
pub const LOGIN_LABEL: &str = "login";

impl Token {
    /// Returns the time at which the token stops working, or has stopped.
    #[must_use]
    pub fn end(&self) -> Moment {
        if self.kind.is_expired() { self.expires.minus_ms(KEPT_MS) } else { self.expires }
    }

    /// Returns true for an API token that was issued for longer than [`NOTICE_MS`]. A renewing one never expires while
    /// it is in use, so it needs no warning.
    pub(super) fn is_long_lived(&self) -> bool {
        let is_fixed = self.kind.is_api() && self.kind.renews_for_ms().is_none();
        (is_fixed || self.kind.is_expired()) && self.end() > self.created.plus_ms(NOTICE_MS)
    }
}

/// Returns the form in which a token is kept after its expiry, if it is missed.
pub(super) fn missed(state: &State, token: &Token) -> Option<Token> {
    let is_watched = token.kind.is_api() && token.is_long_lived() && token.label != LOGIN_LABEL;
    let was_needed = last_used(state, token).is_some_and(|at| at.plus_ms(REPLACED_MS) > token.expires);
    let is_missed =
        state.rules.keeps_missed_tokens() && is_watched && was_needed && live_user(state, &token.user).is_some();

    let kind = TokenKind::Expired { was_restricted: token.kind.is_restricted() };
    is_missed.then(|| Token { kind, expires: token.expires.plus_ms(KEPT_MS), ..token.clone() })
}

/// Returns when a token was last used. For login and seat tokens, creation counts as the first use.
#[must_use]
pub fn last_used(state: &State, token: &Token) -> Option<Moment> {
    let first = (state.rules.records_token_use() && !token.kind.is_api()).then_some(token.created);
    state.accounts.tokens.last_used().get(&token.id).copied().or(first)
}

/// Returns true if a use of this token would be recorded now.
#[must_use]
pub fn is_due(state: &State, token: &Token) -> bool {
    state.rules.records_token_use() && last_used(state, token).is_none_or(|at| at.plus_ms(RESOLUTION_MS) <= state.now)
}

/// Returns the long-lived API tokens that are in use and expire soon, or are missed, the earliest first.
pub fn expiring(state: &State) -> impl Iterator<Item = &Token> {
    state.accounts.tokens.long_lived_due(state.now.plus_ms(NOTICE_MS)).filter(|token| {
        if token.end() > state.now {
            return last_used(state, token).is_some_and(|at| at.plus_ms(IN_USE_MS) > state.now);
        }
        token.kind.is_expired() || missed(state, token).is_some()
    })
}

/// Records the use of tokens, skipping those that have ended or whose use another node has just recorded.
pub(super) fn record(state: &State, ids: &[u64]) -> Result<Vec<Event>, Refusal> {
    check_range(Word::TOKENS, ids.len() as u64, 0, MAX_USES as u64)?;
    let is_new = |id: &u64| state.accounts.tokens.get(*id).is_some_and(|token| is_due(state, token));
    let ids: Vec<u64> = ids.iter().copied().filter(is_new).collect();
    Ok(if ids.is_empty() { Vec::new() } else { vec![Event::TokensUsed { ids }] })
}

pub(in crate::domain) fn recorded(state: &mut State, ids: &[u64]) {
    for id in ids {
        state.accounts.tokens.use_at(*id, state.now);
    }
}
