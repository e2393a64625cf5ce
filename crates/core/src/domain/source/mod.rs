//! Sources, which are third-party license servers that an agent monitors. A source records what the server reported and
//! when. It grants nothing, unless a seat type is [bound](super::seat::binding) to one of its meters.
//!
//! A *meter* is something that the server counts, with an optional limit. On servers such as FlexNet, each meter is a
//! *feature*: a product for which the server has seats. Those servers are read with a *status program*, a vendor's tool
//! such as `lmstat`. An agent sends:
//!
//! - a *description*, which lists the server's licenses and meters;
//! - *readings*, each the result of one poll, with the current values of the meters;
//! - a *verdict*, which is what the server says about its own licensing, such as violations, warnings and messages;
//! - *surveys*, which come with the readings of a status program, and list the *holders*, who have checked out,
//!   reserved or queued for the seats.

pub mod amendment;
mod legacy;
pub mod mirror;
pub mod survey;
pub mod verdict;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use amendment::Amendment;
use mirror::{Mark, Mirror};
use serde::{Deserialize, Serialize};
use survey::{LastSurvey, Survey, SurveyChanges};
use verdict::Verdict;

use super::account::scope::{is_scoped, own_source};
use super::account::user::{Actor, Right};
use super::event::Event;
use super::limits::Limits;
use super::name::{MAX_NAME_CHARS, Name, check_name, check_new_name, check_range, check_text, shortened};
use super::refusal::Refusal;
use super::rules::Rules;
use super::seat::binding::{self, Holders};
use super::state::State;
use super::time::{Day, Moment};
use crate::domain::stored::source::StoredSourceCommand;
use crate::domain::stored::words::Word;

/// Maximum number of sources.
pub const MAX_SOURCES: usize = 2_000;
/// Maximum number of meters of one source.
pub const MAX_METERS_PER_SOURCE: usize = 5_000;
/// Maximum number of licenses of one source. A feature has one for each of its expiry dates.
pub const MAX_LICENSES_PER_SOURCE: usize = 20_000;
/// Maximum number of meters, former meters and licenses of all sources together.
pub const MAX_SOURCE_ITEMS: usize = 100_000;
/// Since rules version 8, scoped accounts may use up to this multiple of [`MAX_SOURCES`] and [`MAX_SOURCE_ITEMS`], so
/// that an unscoped account cannot take all of the capacity.
pub(super) const SCOPED_FACTOR: usize = 2;
/// Number of days for which a meter's values are kept.
pub const MAX_METER_DAYS: u32 = 400;
/// Maximum length of a meter's name or a license's text, in characters.
pub const MAX_TEXT_CHARS: usize = 2 * MAX_NAME_CHARS;
/// Maximum difference between a source's date and the cluster's. Time zones span 26 hours.
const MAX_ZONE_DAYS: u32 = 2;

/// A command about a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredSourceCommand", into = "StoredSourceCommand")]
pub enum SourceCommand {
    /// Reports an agent's attempt to read the source.
    Report {
        source: Name,
        /// The source's licenses and limits, if they have changed.
        description: Option<Arc<Description>>,
        reading: Reading,
        /// The source's verdict, if it has changed.
        verdict: Option<Arc<Verdict>>,
        /// The hosts that hold the features that seat types are bound to.
        holders: Option<Box<Holders>>,
    },
    /// Removes the source and its history.
    Forget { source: Name },
    /// Replaces the description, and records only the difference.
    Amend { source: Name, description: Arc<Description> },
    /// Reports a successful run of a status program.
    Survey { source: Name, reading: Reading, verdict: Option<Arc<Verdict>>, survey: Box<Survey> },
    /// Says whether the latest reading came from a mirror.
    Mark { source: Name, mark: Option<Mark> },
}

/// An event about a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceEvent {
    /// The source's licenses or limits changed.
    Described { source: Name, description: Arc<Description> },
    /// An agent read the source, or failed to.
    Read { source: Name, reading: Reading },
    /// The source was removed.
    Forgotten { source: Name },
    /// The source's verdict changed.
    Assessed { source: Name, verdict: Arc<Verdict> },
    /// Like `Described`, with only the changes.
    Amended { source: Name, amendment: Box<Amendment> },
    /// Like `Read`, with only the changes.
    Surveyed { source: Name, changes: Box<SurveyChanges> },
    /// The source's mirrors changed.
    Marked { source: Name, mirror: Arc<Mirror> },
}

/// The licenses and limits of a source, which rarely change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    pub licenses: Vec<SourceLicense>,
    pub meters: Vec<Meter>,
}

/// A license that a source has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceLicense {
    /// The license's id, which is the same on every source that has the license.
    pub id: Name,
    pub label: Name,
    /// The license type, as the vendor names it.
    pub kind: Name,
    pub starts: Moment,
    pub expires: Moment,
    /// The meter whose limit this license contributes to. If the source has no such meter, the license is not in use
    /// there.
    pub meter: Name,
    /// The licensed amount in `unit`, or `None` if it is unlimited or unknown.
    pub amount: Option<u64>,
    pub unit: Name,
}

/// Something that a source counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meter {
    pub name: Name,
    pub unit: Name,
    /// True if the meter resets to 0 each day. Otherwise it is a gauge.
    pub daily: bool,
    pub limit: Option<u64>,
}

/// The result of one attempt to read a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The product.
    pub kind: Name,
    /// The source's license day; `None` for the cluster's.
    pub day: Option<Day>,
    /// The meters that were read, and their values.
    pub values: Vec<(Name, u64)>,
    /// An error code, or empty on success.
    pub problem: Name,
}

/// A source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The product.
    pub kind: Name,
    pub description: Arc<Description>,
    /// Time of an agent's last report.
    pub tried: Moment,
    /// The error code of that report, or empty on success.
    pub problem: Name,
    /// Time of the last successful reading.
    pub read: Option<Moment>,
    /// The values of its meters.
    pub series: BTreeMap<Name, Series>,
    /// The server's own assessment. Checkpoints store it in a separate chunk.
    #[serde(skip)]
    pub verdict: Arc<Verdict>,
    /// The agents that copy its licenses. Checkpoints store them in a separate chunk.
    #[serde(skip)]
    pub mirror: Arc<Mirror>,
    /// The last run of a status program. Checkpoints store it in a separate chunk.
    #[serde(skip)]
    pub survey: Arc<LastSurvey>,
}

/// The values of a meter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Series {
    /// The last value, and when it came.
    pub latest: u64,
    pub at: Moment,
    /// The days with a value, in order.
    pub days: Arc<Vec<MeterDay>>,
}

/// A meter's highest value of a day. Before rules version 8, it is the last value for a daily meter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeterDay {
    pub day: Day,
    pub used: u64,
    /// The day's last limit or, for a gauge since rules version 20, its highest.
    pub limit: Option<u64>,
}

impl SourceCommand {
    /// Returns the source's name.
    #[must_use]
    pub const fn source(&self) -> &Name {
        let (SourceCommand::Report { source, .. }
        | SourceCommand::Amend { source, .. }
        | SourceCommand::Survey { source, .. }
        | SourceCommand::Mark { source, .. }
        | SourceCommand::Forget { source }) = self;
        source
    }
}

impl SourceEvent {
    /// Returns the source's name.
    #[must_use]
    pub const fn source(&self) -> &Name {
        let (SourceEvent::Described { source, .. }
        | SourceEvent::Read { source, .. }
        | SourceEvent::Assessed { source, .. }
        | SourceEvent::Amended { source, .. }
        | SourceEvent::Surveyed { source, .. }
        | SourceEvent::Marked { source, .. }
        | SourceEvent::Forgotten { source }) = self;
        source
    }
}

pub(super) fn decide(state: &State, actor: &Actor, command: &SourceCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        SourceCommand::Report { source, description, reading, verdict, holders } => {
            let max_items = admit(state, actor, source)?;
            check_reading(state, reading)?;

            let mut events = Vec::new();
            if let Some(description) = description.clone() {
                check_description(state, source, &description, max_items)?;
                events.push(Event::Source(SourceEvent::Described { source: source.clone(), description }));
            }
            events.extend(assess(state, source, verdict.as_ref())?);
            events.push(Event::Source(SourceEvent::Read { source: source.clone(), reading: reading.clone() }));

            if let Some(holders) = holders
                && state.rules.has_seat_bindings()
                && let Some(description) =
                    description.as_ref().or(state.sources.get(source).map(|stored| &stored.description))
            {
                holders.check()?;
                events.extend(binding::counts(state, source, description, reading, holders));
            }
            Ok(events)
        }
        SourceCommand::Survey { source, reading, verdict, survey } => {
            admit(state, actor, source)?;
            legacy::check_has_surveys(state.rules)?;
            check_reading(state, reading)?;
            let assessed = assess(state, source, verdict.as_ref())?;
            survey.check()?;

            if survey.is_outdated(state, source) {
                return Ok(Vec::new());
            }
            Ok(assessed.into_iter().chain(survey::decide(state, source, reading, survey)).collect())
        }
        SourceCommand::Amend { source, description } => {
            let max_items = admit(state, actor, source)?;
            legacy::check_has_surveys(state.rules)?;
            amend(state, source.clone(), description, max_items)
        }
        SourceCommand::Mark { source, mark } => {
            admit(state, actor, source)?;
            mirror::decide(state, source, mark.as_ref())
        }
        SourceCommand::Forget { source } => {
            if !state.sources.contains_key(source) {
                return Err(Refusal::NoSuchSource { source: shortened(source) });
            }
            Ok(vec![Event::Source(SourceEvent::Forgotten { source: source.clone() })])
        }
    }
}

/// Checks that the actor may report on a source. Returns the limit on the items of all sources that applies to the actor.
fn admit(state: &State, actor: &Actor, source: &Name) -> Result<usize, Refusal> {
    if own_source(state, &actor.user).is_some_and(|own| own != source) {
        return Err(Refusal::NotAllowed { needs: Right::ReportUsage });
    }
    check_new_name(state.rules, Word::SOURCE, source)?;

    let limits = Limits::of(state.rules);
    let factor = if is_scoped(state, &actor.user) { limits.scoped_source_factor } else { 1 };
    if !state.sources.contains_key(source) {
        check_count(Word::SOURCES, state.sources.len() + 1, factor * MAX_SOURCES)?;
    }
    Ok(factor * limits.source_items)
}

/// Returns the event for a changed verdict.
fn assess(state: &State, source: &Name, verdict: Option<&Arc<Verdict>>) -> Result<Option<Event>, Refusal> {
    let Some(verdict) = verdict else { return Ok(None) };
    if !state.rules.has_source_verdicts() {
        return Ok(None);
    }

    verdict.check()?;
    Ok(Some(Event::Source(SourceEvent::Assessed { source: source.clone(), verdict: Arc::clone(verdict) })))
}

fn amend(state: &State, source: Name, description: &Arc<Description>, max_items: usize) -> Result<Vec<Event>, Refusal> {
    check_description(state, &source, description, max_items)?;
    let event = match state.sources.get(&source) {
        None => SourceEvent::Described { source, description: Arc::clone(description) },
        Some(stored) => {
            SourceEvent::Amended { source, amendment: Box::new(Amendment::between(&stored.description, description)) }
        }
    };
    Ok(vec![Event::Source(event)])
}

pub(super) fn check_count(what: Word, count: usize, limit: usize) -> Result<(), Refusal> {
    if count <= limit { Ok(()) } else { Err(Refusal::TooMany { what, limit: limit as u64 }) }
}

fn check_reading(state: &State, reading: &Reading) -> Result<(), Refusal> {
    check_name(Word::KIND, &reading.kind)?;
    check_text(Word::PROBLEM, &reading.problem, MAX_NAME_CHARS)?;
    check_count(Word::METERS, reading.values.len(), Limits::of(state.rules).meters_per_source)?;
    reading.values.iter().try_for_each(|(meter, _)| check_text(Word::METER, meter, MAX_TEXT_CHARS))?;
    let days_apart = reading.day.map_or(0, |day| day.0.abs_diff(state.calendar.today.0));
    check_range(Word::DAYS_APART, days_apart.into(), 0, MAX_ZONE_DAYS.into())
}

fn check_description(state: &State, name: &Name, description: &Description, max_items: usize) -> Result<(), Refusal> {
    let Description { licenses, meters } = description;
    let limits = Limits::of(state.rules);
    check_count(Word::METERS, meters.len(), limits.meters_per_source)?;
    check_count(Word::LICENSES, licenses.len(), limits.licenses_per_source)?;
    check_total_items(state, name, description, max_items)?;

    // Readings and amendments refer to meters and licenses by name, so each name must be unique.
    let mut seen = BTreeSet::new();
    let names =
        meters.iter().map(|one| (Word::METER, &one.name)).chain(licenses.iter().map(|one| (Word::LICENSE, &one.id)));
    for (what, name) in names {
        if name.is_empty() || !seen.insert((what.clone(), name)) {
            return Err(Refusal::BadName { what, name: shortened(name) });
        }
    }

    let texts = licenses.iter().flat_map(|one| [&one.id, &one.label, &one.kind, &one.meter, &one.unit]);
    let mut texts = texts.chain(meters.iter().flat_map(|one| [&one.name, &one.unit]));
    texts.try_for_each(|text| check_text(Word::TEXT_OF_SOURCE, text, MAX_TEXT_CHARS))
}

/// Checks that all sources together stay within `max_items` if the source `name` gets this description.
fn check_total_items(state: &State, name: &Name, description: &Description, max_items: usize) -> Result<(), Refusal> {
    // Since rules version 9, meters that are no longer described but still have a history count too. Older rules limit
    // those separately.
    let size = |description: &Description, meters_with_history: usize| {
        let meters = description.meters.len();
        description.licenses.len() + if state.rules.has_surveys() { meters.max(meters_with_history) } else { meters }
    };
    let size_of = |source: &Source| size(&source.description, source.series.len());

    // The history of a meter outlasts its removal from the description.
    let stored = state.sources.get(name);
    let kept = stored.iter().flat_map(|stored| &stored.series).filter(|(_, series)| series.is_kept(state.now));
    let described = description.meters.iter().map(|meter| &meter.name);
    let series: BTreeSet<&Name> = kept.map(|(name, _)| name).chain(described).collect();
    let own = size(description, series.len());

    // A description that does not grow is always accepted. Scoped accounts have a higher limit, so the total may
    // already exceed this actor's `max_items`, which must not keep a renewed license from being recorded.
    if state.rules.has_account_limits() && stored.is_some_and(|stored| own <= size_of(stored)) {
        return Ok(());
    }

    let others: usize = state.sources.iter().filter(|(other, _)| *other != name).map(|(_, other)| size_of(other)).sum();
    check_count(Word::METERS_AND_LICENSES_OF_SOURCES, others + own, max_items)
}

pub(super) fn evolve(state: &mut State, event: &SourceEvent) {
    super::accounting::demand::check_source(state, event.source());
    super::accounting::features::measure(state, event);
    let now = state.now;
    let today = state.calendar.today;
    let source = Arc::make_mut(state.sources.entry(event.source().clone()).or_default());

    match event {
        SourceEvent::Described { description, .. } => source.described(Arc::clone(description), state.rules, now),
        SourceEvent::Amended { amendment, .. } => {
            source.described(Arc::new(amendment.applied_to(&source.description)), state.rules, now)
        }
        SourceEvent::Surveyed { changes, .. } => {
            let reading = source.survey.apply(changes);
            source.was_read(&reading, now, today, state.rules);
        }
        SourceEvent::Read { reading, .. } => source.was_read(reading, now, today, state.rules),
        SourceEvent::Assessed { verdict, .. } => source.verdict = Arc::clone(verdict),
        SourceEvent::Marked { mirror, .. } => source.mirror = Arc::clone(mirror),
        SourceEvent::Forgotten { source } => drop(state.sources.remove(source)),
    }
}

impl Series {
    fn is_kept(&self, now: Moment) -> bool {
        self.at.plus_ms(u64::from(MAX_METER_DAYS) * 24 * 3_600_000) > now
    }
}

impl Source {
    fn described(&mut self, description: Arc<Description>, rules: Rules, now: Moment) {
        self.description = description;
        if rules.has_surveys() {
            self.series.retain(|_, series| series.is_kept(now));
        } else {
            legacy::trim_former_meters(self);
        }
    }

    /// Stores a reading. Meters that are missing from it keep their last value instead of dropping to zero.
    fn was_read(&mut self, reading: &Reading, now: Moment, today: Day, rules: Rules) {
        let keeps_peaks = rules.keeps_source_counter_peaks();
        self.kind = reading.kind.clone();
        self.problem = reading.problem.clone();
        self.tried = now;
        if reading.problem.is_empty() {
            self.read = Some(now);
        }

        let day = reading.day.unwrap_or(today);
        let values: BTreeMap<&Name, u64> = reading.values.iter().map(|(name, value)| (name, *value)).collect();
        for meter in &self.description.meters {
            let Some(&used) = values.get(&meter.name) else { continue };
            let series = self.series.entry(meter.name.clone()).or_default();
            series.latest = used;
            series.at = now;

            // The day's peak may predate a reduction of the limit, and would then look like overuse.
            let mut limit = meter.limit;
            if rules.keeps_highest_limits()
                && !meter.daily
                && let Some(earlier) =
                    series.days.iter().rev().take_while(|one| one.day >= day).find(|one| one.day == day)
            {
                limit = limit.zip(earlier.limit).map(|(new, old)| new.max(old));
            }

            // Skip the update if the day's entry would not change and no day is old enough to drop. This is the usual
            // case, and avoids copying the histories of thousands of meters.
            let is_up_to_date = |last: &MeterDay| last.day == day && last.used >= used && last.limit == limit;
            if keeps_peaks
                && series.days.last().is_some_and(is_up_to_date)
                && series.days[0].day > today.back(MAX_METER_DAYS)
            {
                continue;
            }

            let days = Arc::make_mut(&mut series.days);
            let new = MeterDay { day, used, limit };
            match days.binary_search_by_key(&day, |one| one.day) {
                Ok(at) if meter.daily && !keeps_peaks => days[at] = new,
                Ok(at) => days[at] = MeterDay { used: used.max(days[at].used), ..new },
                Err(at) => days.insert(at, new),
            }
            days.drain(..days.partition_point(|one| one.day <= today.back(MAX_METER_DAYS)));
        }
    }
}

/// Corrects timestamps after cluster time was set back, and drops the values of days that are now in the future.
pub(super) fn time_back(state: &mut State, correct: impl Fn(Moment) -> Moment) {
    let last = Day(state.calendar.today.0 + MAX_ZONE_DAYS);
    for (name, mut shared) in state.sources.clone() {
        let source = Arc::make_mut(&mut shared);
        source.tried = correct(source.tried);
        source.read = source.read.map(&correct);
        Arc::make_mut(&mut source.survey).began = correct(source.survey.began);
        for series in source.series.values_mut() {
            series.at = correct(series.at);
            Arc::make_mut(&mut series.days).retain(|one| one.day <= last);
        }
        state.sources.insert(name, shared);
    }
}
