//! Parses the filters of a journal query, and narrows the range of positions that can match.
//!
//! Audit records can be read on their own, which is much faster.

use std::cell::LazyCell;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::domain::account::user::TokenKind;
use quartermaster_core::domain::command::{Class, CommandKind};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::projection::journal::about::{license_ids, subject_name};
use quartermaster_core::projection::journal::subject::Subject;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::select::Search;
use quartermaster_presentation::refusal_messages;
use quartermaster_replica::{Page, Replica};
use quartermaster_system::zone::Zone;
use serde_json::Value;

use super::decode;
use crate::error::BadRequest;
use crate::native::handlers::{Call, Result};
use crate::native::{as_of, journal_view, times};

/// Maximum number of search words. Further ones are ignored.
const MAX_WORDS: usize = 10;

/// The filter of a journal query.
pub(in crate::native) struct Filter {
    kind: Option<String>,
    actor: Option<String>,
    outcome: Option<String>,
    object: Option<Subject>,
    /// Words that must all occur in a record's actor, command or subject.
    words: Vec<Search>,
    times: RangeInclusive<Moment>,
    /// True if only audit records can match.
    pub(in crate::native) is_audit_only: bool,
    /// True if large records may be returned without their events.
    pub(in crate::native) is_brief: bool,
    /// The range of positions that can match.
    pub(in crate::native) positions: Range<u64>,
    /// The earlier state that `?at=` selects, if any. It determines the end of the journal and the names of pools.
    pub(in crate::native) past_state: Option<Arc<State>>,
}

impl Filter {
    /// Parses the query and resolves its times to positions. This waits for the journal, so it releases the call's view.
    pub(in crate::native) async fn parse(call: &mut Call) -> Result<Filter> {
        let param = |name| call.head.param(name).map(str::to_owned);
        let kind = param("kind");
        let actor = param("actor");
        let outcome = param("outcome");

        let is_audit_kind = kind.as_deref().is_some_and(|kind| {
            !CommandKind::ALL.iter().any(|known| known.name() == kind && known.class() == Class::Bulk)
        });
        // If `kind` names a command that produces audit records, only those are read by default. However, when there
        // are too many refusals, further ones are stored as bulk records. `audit=false` finds those too, at the cost of
        // reading all usage reports.
        let is_audit_only = if call.head.param("audit").is_some() { call.head.flag("audit")? } else { is_audit_kind };
        let is_brief = call.head.flag("brief")?;

        let state = &call.view().state;
        let object = param("object").filter(|name| !name.trim().is_empty()).map(|name| Subject::new(state, &name));
        let from = span(call, "from")?.map(|(first, _)| first);
        let to = span(call, "to")?.map(|(_, last)| last);
        let times = from.unwrap_or_default()..=to.unwrap_or(NEVER);
        if times.is_empty() {
            return Err(BadRequest::BadQuery { name: "from", what: "must not be later than `to`".to_owned() }.into());
        }

        let end = state.heads.seq + 1;
        let times_set = state.times_set;
        let past_state = as_of::is_requested(&call.head).then(|| Arc::clone(state));
        call.view = None;

        let mut positions = 1..u64::MAX;
        if from.or(to).is_some() {
            positions = positions_of(&call.cx.replica, &times, end, times_set).await?;
        }
        if past_state.is_some() {
            positions.end = positions.end.min(end);
        }

        let words =
            call.head.param("search").unwrap_or_default().split_whitespace().take(MAX_WORDS).map(Search::new).collect();
        Ok(Filter { kind, actor, outcome, object, words, times, is_audit_only, is_brief, positions, past_state })
    }

    /// Returns true if a record matches. It can be found under each of its `licenses`, such as both of a replacement.
    pub(in crate::native) fn matches(&self, record: &Record, licenses: &[Arc<License>], state: &State) -> bool {
        let names = || licenses.iter().flat_map(|license| [license.label.to_string(), display_name(license)]);
        let subject = LazyCell::new(|| subject_name(record, state).unwrap_or_default());
        let occurs = |word: &Search| {
            word.is_in(&record.actor.user)
                || word.is_in(record.kind.name())
                || (record.kind == CommandKind::CreateToken && word.is_in("sign-in") && is_sign_in(record))
                || (record.kind == CommandKind::SignIn && word.is_in("sign-in"))
                || word.is_in(&subject)
                || names().any(|name| word.is_in(&name))
                || license_ids(record).iter().any(|id| word.is_in(&hex::encode(&id[..6])))
        };

        self.matches_header(record)
            && self.words.iter().all(occurs)
            && self.object.as_ref().is_none_or(|object| {
                object.is_in(record) || is_in_refusal(object, record) || names().any(|name| object.is(&name))
            })
    }

    /// Checks the parts of the filter that do not need the record's events.
    pub(in crate::native) fn matches_header(&self, record: &Record) -> bool {
        let accepts =
            |expected: &Option<String>, actual: &str| expected.as_deref().is_none_or(|expected| expected == actual);
        accepts(&self.kind, record.kind.name())
            && accepts(&self.actor, &record.actor.user)
            && accepts(&self.outcome, journal_view::outcome(&record.outcome).as_str())
            && self.times.contains(&record.at)
    }
}

/// Returns true if the record creates a login token.
fn is_sign_in(record: &Record) -> bool {
    matches!(record.outcome.events().first(), Some(Event::TokenPut { token }) if token.kind == TokenKind::Session)
}

/// Returns true if a refusal names the object, such as the seat type of a checkout that accepted any type.
fn is_in_refusal(object: &Subject, record: &Record) -> bool {
    let Outcome::Refused(refusal) = &record.outcome else { return false };
    let Value::Object(details) = refusal_messages::refusal(refusal).numbers.numbers() else { return false };
    details.values().filter_map(Value::as_str).any(|text| object.is(text))
}

/// Parses a parameter with a date or a time into its first and last moment.
fn span(call: &Call, name: &'static str) -> Result<Option<(Moment, Moment)>> {
    let Some(text) = call.head.param(name).map(str::trim).filter(|text| !text.is_empty()) else { return Ok(None) };
    let bad = || BadRequest::BadQuery { name, what: "expected a time such as 2026-11-30T23:59, or a date".to_owned() };
    Ok(Some(times::span(text, &Zone::named(&call.view().state.settings.zone)).ok_or_else(bad)?))
}

/// Returns a range of positions that contains all records of a period. If time was set back, it may contain others too.
///
/// The journal consists of runs in which time never decreases. Each run is bisected, and the result reaches from the
/// first match to the last. For example, matches at `10..20` and `50..60` give `10..60`. `end` is the position after
/// the last record, and `times_set` counts how often cluster time was set.
async fn positions_of(
    replica: &Replica,
    times: &RangeInclusive<Moment>,
    end: u64,
    times_set: u32,
) -> Result<Range<u64>> {
    let mut positions = end..end;
    for run in replica.runs(end - 1, times_set).await? {
        let first = first_position_from(replica, *times.start(), run.clone()).await?;
        let beyond = first_position_from(replica, times.end().plus_ms(1), first..run.end).await?;
        // If the period reaches the end of the journal, leave the range open, because new records may match too.
        let beyond = if beyond == end { u64::MAX } else { beyond };
        if first < beyond {
            positions = positions.start.min(first)..beyond;
        }
    }
    Ok(positions)
}

/// Bisects for the first position whose record is not earlier than `time`. Time must be monotonic within the range.
async fn first_position_from(replica: &Replica, time: Moment, Range { mut start, mut end }: Range<u64>) -> Result<u64> {
    while start < end {
        let middle = start.midpoint(end);
        // If bulk records were dropped here, this returns a later record.
        let next = replica.journal(Page { after: middle - 1, limit: 1 }, Duration::ZERO).await?;
        match next.first().filter(|stored| stored.seq < end) {
            Some(stored) if decode(stored)?.at < time => start = stored.seq + 1,
            Some(_) | None => end = middle,
        }
    }
    Ok(start)
}
