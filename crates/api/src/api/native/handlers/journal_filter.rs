//! Which records of the journal a client asks for, and between which positions they can be.

use std::cell::LazyCell;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::domain::account::user::TokenKind;
use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::record::{Outcome, Record};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::projection::about::about;
use quartermaster_core::projection::select::Search;
use quartermaster_core::projection::subject::Subject;
use quartermaster_replica::{Page, Replica, Zone};
use serde_json::Value;

use super::journal::decode;
use super::{Call, Result};
use crate::api::error::BadRequest;
use crate::api::native::{as_of, journal_view, times};
use crate::api::refusal_messages;

/// Most words of a search that count.
const WORDS: usize = 10;

/// Which records a client requests.
pub(super) struct Filter {
    kind: Option<String>,
    actor: Option<String>,
    outcome: Option<String>,
    object: Option<Subject>,
    /// Words that all occur in a record's actor, its command or what it is about.
    words: Vec<Search>,
    times: RangeInclusive<Moment>,
    /// Whether only audit records can fit.
    pub(super) is_audit_only: bool,
    /// Whether large records may come without their events.
    pub(super) is_brief: bool,
    /// No record outside of these positions fits.
    pub(super) positions: Range<u64>,
    /// With `at`: the state of then. The journal ends there, and pools have their names from it.
    pub(super) then: Option<Arc<State>>,
}

impl Filter {
    /// Reads the query, and finds the positions of its times. Releases the call's view, because that waits.
    pub(super) async fn of(call: &mut Call) -> Result<Filter> {
        let param = |name| call.head.param(name).map(str::to_owned);
        let (kind, actor, outcome) = (param("kind"), param("actor"), param("outcome"));
        let is_audit_kind =
            kind.as_deref().is_some_and(|kind| CommandKind::BULK.iter().all(|bulk| bulk.name() != kind));
        // Demoted records have such kinds, too, but are only searched on request: that means reading all usage records.
        let is_audit_only = if call.head.param("audit").is_some() { call.head.flag("audit")? } else { is_audit_kind };
        let is_brief = call.head.flag("brief")?;
        let state = &call.view().state;
        let object = param("object").filter(|name| !name.trim().is_empty()).map(|name| Subject::new(state, &name));
        let (from, to) = (span(call, "from")?.map(|(first, _)| first), span(call, "to")?.map(|(_, last)| last));
        let times = from.unwrap_or_default()..=to.unwrap_or(NEVER);
        if times.is_empty() {
            return Err(BadRequest::BadQuery { name: "from", what: "it is later than `to`".to_owned() }.into());
        }
        let (end, times_set) = (state.heads.seq + 1, state.times_set);
        let then = as_of::is_asked(&call.head).then(|| Arc::clone(state));
        call.view = None;
        let mut positions = 1..u64::MAX;
        if from.or(to).is_some() {
            positions = positions_of(&call.cx.replica, &times, end, times_set).await?;
        }
        if then.is_some() {
            positions.end = positions.end.min(end);
        }
        let words =
            call.head.param("search").unwrap_or_default().split_whitespace().take(WORDS).map(Search::new).collect();
        Ok(Filter { kind, actor, outcome, object, words, times, is_audit_only, is_brief, positions, then })
    }

    pub(super) fn matches(&self, record: &Record, state: &State) -> bool {
        let about = LazyCell::new(|| about(record, state).unwrap_or_default());
        let occurs = |word: &Search| {
            let is_sign_in = || matches!(record.outcome.events().first(), Some(Event::TokenPut { token }) if token.kind == TokenKind::Session);
            word.is_in(&record.actor.user)
                || word.is_in(record.kind.name())
                || (record.kind == CommandKind::CreateToken && word.is_in("sign-in") && is_sign_in())
                || word.is_in(&about)
        };
        self.matches_but_for_object(record)
            && self.words.iter().all(occurs)
            && self.object.as_ref().is_none_or(|object| object.is_in(record) || is_in_refusal(object, record))
    }

    /// What can be told without the record's events.
    pub(super) fn matches_but_for_object(&self, record: &Record) -> bool {
        let is = |expected: &Option<String>, found: &str| expected.as_deref().is_none_or(|expected| expected == found);
        is(&self.kind, record.kind.name())
            && is(&self.actor, &record.actor.user)
            && is(&self.outcome, journal_view::outcome(&record.outcome).as_str())
            && self.times.contains(&record.at)
    }
}

/// Whether the reason for a refusal names the object, such as the type of a checkout that asked for any.
fn is_in_refusal(object: &Subject, record: &Record) -> bool {
    let Outcome::Refused(refusal) = &record.outcome else { return false };
    let Value::Object(numbers) = refusal_messages::refusal(refusal).numbers.numbers() else { return false };
    numbers.values().filter_map(Value::as_str).any(|text| object.is(text))
}

/// The first and the last moment of a parameter with a date or a time.
fn span(call: &Call, name: &'static str) -> Result<Option<(Moment, Moment)>> {
    let Some(text) = call.head.param(name).map(str::trim).filter(|text| !text.is_empty()) else { return Ok(None) };
    let bad = || BadRequest::BadQuery { name, what: "write a time such as 2026-11-30T23:59, or a date".to_owned() };
    Ok(Some(times::span(text, &Zone::named(&call.view().state.settings.zone)).ok_or_else(bad)?))
}

/// The positions between which all records of these times are. If time was set back, others may be among them.
async fn positions_of(
    replica: &Replica,
    times: &RangeInclusive<Moment>,
    end: u64,
    times_set: u32,
) -> Result<Range<u64>> {
    let mut positions = end..end;
    for run in replica.runs(end - 1, times_set).await? {
        let first = first_from(replica, *times.start(), run.clone()).await?;
        let beyond = first_from(replica, times.end().plus_ms(1), first..run.end).await?;
        // at the journal's end, more may come
        let beyond = if beyond == end { u64::MAX } else { beyond };
        if first < beyond {
            positions = positions.start.min(first)..beyond;
        }
    }
    Ok(positions)
}

/// The position from which on no record is earlier than `time`, by bisection. Time must not go back within the range.
async fn first_from(replica: &Replica, time: Moment, Range { mut start, mut end }: Range<u64>) -> Result<u64> {
    while start < end {
        let middle = start.midpoint(end);
        // where bulk records were dropped, this is a later one
        let next = replica.journal(Page { after: middle - 1, limit: 1 }, Duration::ZERO).await?;
        match next.first().filter(|stored| stored.seq < end) {
            Some(stored) if decode(stored)?.at < time => start = stored.seq + 1,
            Some(_) | None => end = middle,
        }
    }
    Ok(start)
}
