//! Explains a journal record: the rule that decided it, the relevant state at that time, what would have made it
//! succeed, and what has happened since.
//!
//! The rule and the [`Subject`]s come from the record alone. The historical state then provides a table for each subject.
//!
//! For example, the subject of a refused checkout is its seat type, and the tables show who held the seats and who
//! waited. The state before the record is rebuilt from the journal, and the record is applied to a copy to get the
//! state after it.

mod refusals;
mod rules;
mod since;
mod successes;
mod tables;

use std::sync::Arc;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::refusal_messages;
use quartermaster_replica::as_of::{AsOfError, Query, Scope, When};
use quartermaster_replica::{Unavailable, View};
use quartermaster_system::zone::Zone;
use quartermaster_types::quantity::volume;

use super::schema::Explanation;
use super::views::PLAIN;
use crate::Call;
use crate::router::Result;

/// Maximum number of rows in a table.
const MAX_ROWS: usize = 50;

/// Formats a time for use in a sentence.
type TimeFormat<'a> = dyn Fn(Moment) -> String + Sync + 'a;

/// An object or collection that a record concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Subject {
    /// A seat type and a selection of its holders.
    Seats(Name, HolderFilter),
    SeatTypes,
    /// A session or a place in a queue.
    Seat(u64),
    /// The open jobs on seats of a type.
    Jobs(Name),
    Stack(Name),
    Stacks,
    /// A pool with the other pools of its stack, or all pools if none has that name.
    Pool(Name),
    Slave(Name),
    /// The slaves that report a gauge, or the use of a feature.
    Gauge(Name),
    Licenses,
    Keys,
    User(Name),
    /// The roles that give a right.
    Right(Right),
    /// A role and its users.
    Role(Name),
    Roles,
    UserGroups,
    /// The accounts that take a licensed seat.
    Accounts,
    Nodes,
}

/// Selects the relevant holders of a seat type.
#[derive(Debug, Clone, PartialEq, Eq)]
enum HolderFilter {
    All,
    User(Name),
    Address(Name),
    Borrowers,
}

impl Subject {
    /// Returns true if the subject's tables show slaves or used bytes.
    const fn shows_usage(&self) -> bool {
        matches!(self, Subject::Stack(_) | Subject::Stacks | Subject::Pool(_) | Subject::Slave(_) | Subject::Gauge(_))
    }
}

/// Fills an explanation.
trait ExplanationExt {
    fn number(&mut self, name: &str, value: u64);

    /// Adds rows to a table, and counts those that do not fit. A table without rows is left out.
    fn table<T>(&mut self, name: &str, items: impl IntoIterator<Item = T>, row: impl Fn(T) -> serde_json::Value);
}

impl ExplanationExt for Explanation {
    fn number(&mut self, name: &str, value: u64) {
        self.numbers.insert(name.to_owned(), value);
    }

    fn table<T>(&mut self, name: &str, items: impl IntoIterator<Item = T>, row: impl Fn(T) -> serde_json::Value) {
        let mut items = items.into_iter();
        // The field `then` holds the tables, which show the state at the time of the record.
        let room = MAX_ROWS - self.then.get(name).map_or(0, Vec::len);
        for item in items.by_ref().take(room) {
            self.then.entry(name.to_owned()).or_default().push(row(item));
        }

        if let rest @ 1.. = items.count() as u64 {
            *self.numbers.entry(format!("{name}_not_shown")).or_default() += rest;
        }
    }
}

/// Explains a record. Later records are searched up to the last one in the call's snapshot (`call.view`). That snapshot
/// is replaced with an empty one, so the caller must not read the state afterwards.
pub(super) async fn explain(call: &mut Call, stored: &StoredRecord, record: &Record) -> Result<Explanation> {
    // With the `PLAIN` parameter, times are shown to the minute in the cluster's time zone.
    let zone = call.head.flag(PLAIN)?.then(|| Zone::named(&call.view().state.settings.zone));
    let time = |at: Moment| zone.as_ref().map_or_else(|| at.to_string(), |zone| zone.format(at.into(), "%F %R"));
    let (mut explanation, subjects) = of_record(record, &time);

    // Rebuild the state before the record. This is much faster without the usage reports.
    let needs_usage = subjects.iter().any(Subject::shows_usage)
        || matches!(
            record.kind,
            CommandKind::ReportUsage | CommandKind::ReportLateUsage | CommandKind::CloseDay | CommandKind::SetTime
        );
    let scope = if needs_usage { Scope::Everything } else { Scope::WithoutUsage };
    let current = &call.view().state;
    let query = Query::new(current, When::Record(record.seq - 1), scope);
    let last_seq = current.heads.seq;
    // Holding the state would force the state machine to copy whatever it modifies. The response only needs its age.
    call.view = Some(View { state: Arc::default(), usage: Arc::default(), age: call.view().age });
    let before = match record.seq {
        // The first record starts from the empty state.
        1 => Ok(Arc::default()),
        _ => call.cx.replica.as_of(query).await.map(|view| view.state),
    };

    let search = match before {
        Ok(before) => {
            let mut after = Ledger { state: State::clone(&before) };
            after.replay(stored.bytes.clone()).map_err(|error| Unavailable::Internal(error.to_string()))?;
            let subjects = tables::resolve(subjects, &before, &after.state);
            successes::changes(&mut explanation, record, &before, &after.state);
            tables::add(&mut explanation, &subjects, &after.state);
            since::LaterSearch::new(record, subjects, &after.state)
        }
        Err(AsOfError::Forgotten { kept_from } | AsOfError::Lost { kept_from, .. }) => {
            let seq = kept_from.seq;
            let time = time(kept_from.time);
            explanation.note = Some(format!(
                "The state at that time is unavailable; history is retained only after record {seq} ({time})."
            ));
            successes::warnings(&mut explanation, record, &State::default());
            since::LaterSearch::new(record, subjects, &State::default())
        }
        Err(AsOfError::Unavailable(unavailable)) => return Err(unavailable.into()),
    };

    explanation.since = search.run(&call.cx.replica, last_seq, &time).await?;
    Ok(explanation)
}

/// Returns the part of an explanation that needs no historical state.
fn of_record(record: &Record, time: &TimeFormat<'_>) -> (Explanation, Vec<Subject>) {
    let mut explanation = Explanation::default();
    let subjects = match &record.outcome {
        Outcome::Refused(refusal) => {
            let refusals::Reason { rule, would_pass_if, subjects } = refusals::reason(refusal, record, time);
            rule.clone_into(&mut explanation.rule);
            explanation.would_pass_if = would_pass_if;

            let numbers = refusal_messages::refusal(refusal).numbers.numbers();
            let unit = refusals::unit(refusal);
            for (name, value) in numbers.as_object().into_iter().flatten() {
                if let Some(number) = value.as_u64() {
                    explanation.numbers.insert(format!("{name}{unit}"), number);
                }
            }
            subjects
        }
        Outcome::Repeated { seq } => {
            explanation.rule =
                format!("A repeated request is applied only once. The original result is in record {seq}.");
            explanation.number("repeats", *seq);
            Vec::new()
        }
        Outcome::Done(events) if events.is_empty() => {
            "The request was allowed, but there was nothing to change.".clone_into(&mut explanation.rule);
            Vec::new()
        }
        Outcome::Done(_) | Outcome::Counted(_) => {
            record.kind.rule().clone_into(&mut explanation.rule);
            successes::subjects(&mut explanation, record)
        }
    };
    (explanation, subjects)
}
