//! Handlers for [sources](quartermaster_core::domain::source).
//!
//! The cluster stores three parts of a reading: the description, the meters' current values, and the verdict. A failed
//! reading has a `problem` instead.

pub(super) mod attention;
pub(crate) mod feature;
mod mirror;
pub(super) mod survey;
pub(super) mod verdict;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use quartermaster_core::domain::account::scope::own_source;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::slave::pattern;
use quartermaster_core::domain::source::verdict::Verdict;
use quartermaster_core::domain::source::{Description, Meter, Reading, Source, SourceCommand, SourceLicense};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment, NEVER};
use quartermaster_core::projection::accounting::demand::Records;
use quartermaster_core::projection::accounting::features::FeatureDays;
use quartermaster_core::projection::select::fullness;
use quartermaster_core::projection::source::sharing::{LicenseCopy, copies};
use quartermaster_core::projection::source::{current, expiries, state_of};
use quartermaster_presentation::refusal_messages;
use quartermaster_presentation::refusal_messages::truncate;

use super::accounting::period;
use super::list::{self, Rows};
use super::{Call, Result, bad_body, done, missing};
use crate::native::schema;
use crate::native::schema::{SourceKind, SourceProblem};
use crate::native::views::source::{license, meter, source_verdict};
use crate::response::Response;

/// The default number of days of history.
const DEFAULT_DAYS: u32 = 30;
/// Maximum size of a reading. It must fit 5,000 features with their renewals and holders.
const MAX_READING_BYTES: usize = 16 << 20;

/// Stores an agent's reading of a source.
pub(in crate::native) async fn report(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, MAX_READING_BYTES).await?;
    let mut report: schema::SourceReading = schema::read(&body)?;
    if report.survey.is_some() && report.holders.is_none() {
        return Err(bad_body("a reading with `survey` must also contain `holders`"));
    }

    // A successful reading with `holders` is stored as a survey.
    let is_survey = report.holders.is_some() && report.problem.is_none();
    if !is_survey {
        report = report.without_survey();
    }

    if report.kind == SourceKind::Other {
        return Err(bad_body(format!("kind must be one of {}", SourceKind::WORDS.join(", "))));
    }
    if report.mirror.is_some() && (report.kind.has_features() || is_survey) {
        return Err(bad_body("only the kinds splunk, elastic and redis can have `mirror`"));
    }
    let description = match (&report.licenses, &report.meters, report.problem) {
        (Some(licenses), Some(meters), _) => Some(description(licenses, meters)),
        (None, None, Some(_)) => None,
        _ => return Err(bad_body("a reading must contain either `licenses` and `meters`, or `problem`")),
    };

    if let Some(refusal) = refuse_other_source(call) {
        return Ok(refusal);
    }

    let source = Name::from(call.path_param(0));
    let state = &call.view().state;
    let stored = state.sources.get(&source);
    let values = report.meters.iter().flatten().filter_map(|meter| Some((meter.name.as_str().into(), meter.used?)));
    let reading = Reading {
        kind: report.kind.as_str().into(),
        day: report.day.map(|day| Day(u32::try_from(day.0.to_epoch_days()).unwrap_or(0))),
        values: values.collect(),
        problem: report.problem.map_or("", SourceProblem::as_str).into(),
    };
    if is_survey {
        return survey::submit(call, report, &description.unwrap_or_default(), reading, &body).await;
    }

    // The description and the verdict enter the log only if they have changed.
    let description = description.filter(|new| stored.is_none_or(|stored| *stored.description != *new)).map(Arc::new);
    // If no verdict was sent, a successful reading clears the previous one, whereas a failed reading keeps it.
    let verdict = match report.verdict.take() {
        None if report.problem.is_none() => Some(Default::default()),
        sent => sent,
    };
    let previous = stored.map_or_default(|stored| Arc::clone(&stored.verdict));
    let mut verdict = verdict.map(verdict::stored);
    let mark = report.mirror.take().map(mirror::stored);
    if let (Some(mark), Some(verdict)) = (&mark, &mut verdict) {
        mirror::add_messages(state, &source, &reading.kind, mark, verdict);
    }
    let verdict = verdict.filter(|new| *new != *previous).map(Arc::new);

    let command = SourceCommand::Report { source: source.clone(), description, reading, verdict, holders: None };
    let marking = mirror::command(&call.submit(Command::Source(command), &body).await?.view.state, source, mark);
    if let Some(command) = marking {
        crate::submit(&call.cx, &call.head, &call.caller().actor, None, &command).await?;
    }
    Ok(done())
}

/// Returns an error response if the account may only report on another source, and `None` if it may proceed. This is
/// checked before submitting, because a misconfigured agent would otherwise add a refusal to the journal every minute.
fn refuse_other_source(call: &Call) -> Option<Response> {
    let requested = Name::from(call.path_param(0));
    let own = own_source(&call.view().state, &call.caller().actor.user);
    let scope = pattern::written(own.filter(|scope| **scope != requested)?);

    // The error has the code that the cluster would return if the reading were submitted.
    let numbers = refusal_messages::refusal(&Refusal::NotAllowed { needs: Right::ReportUsage }).numbers;
    let error = schema::ErrorDetail {
        code: numbers.code().into(),
        message: format!(
            "this user is restricted to {} and cannot report on source {}",
            truncate(&scope),
            truncate(&requested)
        ),
        numbers: numbers.numbers(),
        hint: "restrict the user to this source: `quartermaster user edit USER --source NAME`".to_owned(),
        done: schema::Done::No,
    };
    call.cx.rejected_writes.forbidden(&call.head, &call.caller().actor.user, &error.message);
    Some(Response::json(StatusCode::FORBIDDEN, &schema::ErrorResponse { error }))
}

pub(in crate::native) async fn forget(call: &mut Call) -> Result {
    call.no_body().await?;
    call.submit(Command::Source(SourceCommand::Forget { source: call.path_param(0).into() }), b"").await.map(|_| done())
}

fn description(licenses: &[schema::SourceLicense], meters: &[schema::SourceMeter]) -> Description {
    let license = |one: &schema::SourceLicense| SourceLicense {
        id: one.id.as_str().into(),
        label: one.label.as_str().into(),
        kind: one.kind.as_str().into(),
        starts: one.starts.map_or(Moment(0), |time| Moment(time.millis())),
        expires: one.expires.map_or(NEVER, |time| Moment(time.millis())),
        meter: one.meter.as_str().into(),
        amount: one.amount,
        unit: one.unit.as_str().into(),
    };
    let meter = |one: &schema::SourceMeter| Meter {
        name: one.name.as_str().into(),
        unit: one.unit.as_str().into(),
        daily: one.daily,
        limit: one.limit,
    };

    let mut all =
        Description { licenses: licenses.iter().map(license).collect(), meters: meters.iter().map(meter).collect() };
    // Sort, so that a different order does not count as a change.
    all.licenses.sort_by(|one, other| one.id.cmp(&other.id));
    all.meters.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

pub(in crate::native) fn list(call: &Call) -> Result {
    let search = list::search(call);
    let convert = if call.head.flag("fullest_meter")? { with_fullest_meter } else { source };
    let total = search.is_empty().then(|| call.view().state.sources.len());
    list::response(call, total, move |view, after, limit| {
        let later = view.state.sources.iter().filter(|(name, _)| after.is_none_or(|after| name.as_str() > after));
        Rows::collect(
            later.map(|(name, one)| (name, search.is_in(name).then(|| convert(name, one, &view.state)))),
            limit,
        )
    })
}

pub(in crate::native) fn get(call: &Call) -> Result {
    Ok(Response::ok(&source(call.path_param(0), source_in_path(call)?, &call.view().state)))
}

fn source_in_path(call: &Call) -> Result<&Source> {
    call.view()
        .state
        .sources
        .get(call.path_param(0))
        .map(Arc::as_ref)
        .ok_or_else(|| missing("source", call.path_param(0)))
}

pub(in crate::native) fn days(call: &Call) -> Result {
    let source = source_in_path(call)?;
    let state = &call.view().state;
    let (from, to) = period::bounds(call)?;
    let from = from.unwrap_or(state.calendar.today.back(DEFAULT_DAYS - 1));
    let to = to.unwrap_or(Day(u32::MAX));
    let wanted = from..=to;
    let records = Records::new(state, Days { from, to });
    let features = FeatureDays::new(state, Days { from, to }, Some(call.path_param(0)));

    let mut rows = Vec::new();
    for (name, series) in &source.series {
        if call.head.param("meter").is_some_and(|meter| !meter.is_empty() && meter != name) {
            continue;
        }
        let unit = source.description.meter(name).map_or("", |meter| &meter.unit);
        let history = features.of(call.path_param(0), name);
        rows.extend(series.days.iter().filter(|one| wanted.contains(&one.day)).map(|one| schema::SourceDay {
            day: one.day.into(),
            meter: name.to_string(),
            unit: unit.to_owned(),
            // The day's state is unknown unless the source was read throughout that day.
            state: Some(records.state(state, one.day, |record| record.watched.contains(call.path_param(0)))),
            used: one.used,
            limit: one.limit,
            demand: history.highest_demand(one.day).map(|demand| demand.max(one.used)),
            estimated: source.verdict.estimated.contains(name),
        }));
    }
    let total = rows.len();
    Ok(list::top(rows.into_iter(), total))
}

/// Lists the licenses of all sources. A license that several sources share is listed once.
pub(in crate::native) fn licenses(call: &Call) -> Result {
    let total = watched(&call.view().state).len();
    list::response(call, Some(total), |view, after, limit| {
        let later = watched(&view.state).into_iter().filter(|(key, _)| after.is_none_or(|after| key.as_str() > after));
        Rows::collect(later.map(|(key, copies)| (key, Some(watched_license(&copies, view.state.now)))), limit)
    })
}

/// Groups the licenses of all sources, so that the copies of one license are together.
///
/// The key serves as the cursor of the list, and is normally the license's id. If a different license already has that
/// key, the name of the first source is appended.
pub(super) fn watched(state: &State) -> BTreeMap<String, Vec<LicenseCopy<'_>>> {
    let mut all = BTreeMap::new();
    for copies in copies(state) {
        let (name, _, SourceLicense { id, .. }) = copies[0];
        // No id has this control character, so the keys are unique.
        let key = if all.contains_key(id.as_str()) { format!("{id}\u{1}{name}") } else { id.to_string() };
        all.insert(key, copies);
    }
    all
}

/// Sums the use of a license over its sources. The sum is unknown if the use on any of them is.
fn watched_license(copies: &[LicenseCopy<'_>], now: Moment) -> schema::WatchedLicense {
    let mut total = schema::WatchedLicense {
        license: license(copies[0].2),
        sources: Vec::new(),
        used: Some(0),
        limit: None,
        estimated: false,
    };

    for (name, source, copy) in copies {
        let is_valid = (copy.starts..copy.expires).contains(&now);
        let meter = if is_valid { source.description.meter(&copy.meter) } else { None };
        let used = meter.and_then(|meter| current(source, meter, now));
        total.sources.push(name.to_string());
        total.used = total.used.zip(used).map(|(sum, used)| sum.saturating_add(used));
        total.estimated |= source.verdict.estimated.contains(&copy.meter);
        total.limit = total.limit.max(meter.and_then(|meter| meter.limit));
    }
    total
}

fn source(name: &str, source: &Source, state: &State) -> schema::Source {
    let with_value = |one: &Meter| {
        let series = source.series.get(&one.name);
        schema::SourceMeter {
            used: series.map(|series| series.latest),
            read_at: series.map(|series| series.at.into()),
            ..meter(one)
        }
    };
    schema::Source {
        licenses: source.description.licenses.iter().map(license).collect(),
        meters: source.description.meters.iter().map(with_value).collect(),
        ..without_lists(name, source, state)
    }
}

/// Describes a source for an overview, which has no use for what may be thousands of features.
fn with_fullest_meter(name: &str, source: &Source, state: &State) -> schema::Source {
    let now = state.now;
    // Among equally full meters, the largest is most likely the whole, such as a stack rather than one of its pools.
    let fullest = source.description.meters.iter().min_by_key(|one| {
        let share = current(source, one, now).map(|used| one.limit.map(|limit| fullness(used, limit)));
        Reverse((share, one.limit))
    });
    let fullest = fullest.map(|one| schema::SourceMeter {
        used: current(source, one, now),
        read_at: source.series.get(&one.name).map(|series| series.at.into()),
        ..meter(one)
    });
    schema::Source { meters: Vec::from_iter(fullest), ..without_lists(name, source, state) }
}

fn without_lists(name: &str, source: &Source, state: &State) -> schema::Source {
    let now = state.now;
    schema::Source {
        name: name.to_owned(),
        kind: source.kind.as_str().into(),
        state: state_of(source, now),
        problem: problem(&source.problem),
        tried_at: source.tried.into(),
        read_at: source.read.map(Into::into),
        next_expiry: expiries(source, now).map(|license| license.expires).min().map(Into::into),
        licenses: Vec::new(),
        meters: Vec::new(),
        verdict: (*source.verdict != Verdict::default()).then(|| source_verdict(&source.verdict)),
        mirror_key: mirror::key_of(state, name, source),
    }
}

fn problem(word: &str) -> Option<SourceProblem> {
    (!word.is_empty()).then(|| word.into())
}
