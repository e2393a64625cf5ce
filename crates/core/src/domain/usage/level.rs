//! Decides which of a slave's levels count. A *level* is a current count, such as a number of shards.
//!
//! Reports can arrive in any order, and a slave can return after a long silence. Since rules version 13, neither brings
//! back an outdated level.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::is_silent;
use super::report::CountedReport;
use crate::codec::dictionary::CodedText;
use crate::domain::name::Name;
use crate::domain::slave::{Level, Slave};
use crate::domain::state::State;

/// What is known about the reports of a slave that has levels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelReporter {
    /// The highest sequence number that has carried levels, for each open epoch.
    sequences: Vec<(Name, u64)>,
    /// True if the slave has returned from silence, and has not sent new levels since.
    has_lapsed: bool,
    /// True if the slave may ever have sent bytes. Its own counter only covers the day of its last report.
    sends_bytes: bool,
}

/// Returns a slave's last levels, unless it has since returned from silence without them.
#[must_use]
pub fn of_slave<'a>(state: &State, slave: &'a Slave) -> &'a [Level] {
    if reporter(state, slave).is_some_and(|reporter| reporter.has_lapsed) { &[] } else { &slave.levels }
}

/// Returns true if a slave is known to have sent levels, but no bytes.
#[must_use]
pub fn sends_only_levels(state: &State, slave: &Slave) -> bool {
    reporter(state, slave).is_some_and(|reporter| !reporter.sends_bytes)
}

fn reporter<'a>(state: &'a State, slave: &Slave) -> Option<&'a LevelReporter> {
    if slave.levels.is_empty() { None } else { state.usage.level_reporters.get(&slave.id) }
}

/// Applies a report that has levels, or whose slave has. `before` is the slave before the report, unless it is new.
#[cold]
pub(super) fn reported(state: &mut State, before: Option<&Slave>, counted: &CountedReport<'_>) {
    let report = &counted.report;
    let has_new_levels =
        if state.rules.ignores_outdated_levels() { track(state, before, counted) } else { !report.levels.is_empty() };

    if has_new_levels && let Some(slave) = state.slaves.reporter_mut(counted) {
        let level = |(name, value): &(CodedText<'_>, u64)| Level { name: name.text().into(), value: *value };
        Arc::make_mut(slave).levels = report.levels.iter().map(level).collect();
        state.usage.slaves_with_gauges.insert(report.slave.into());
    }
}

/// Updates the slave's [`LevelReporter`]. Returns true if the report has levels that are not outdated.
fn track(state: &mut State, before: Option<&Slave>, counted: &CountedReport<'_>) -> bool {
    let report = &counted.report;
    let was_silent = before.is_some_and(|slave| is_silent(state, slave));
    let reporter = state.usage.level_reporters.entry(report.slave.into()).or_insert_with(|| LevelReporter {
        sequences: Vec::new(),
        has_lapsed: false,
        sends_bytes: before.is_some_and(|slave| slave.levels.is_empty() || slave.used.bytes > 0),
    });

    reporter.has_lapsed |= was_silent;
    reporter.sends_bytes |= counted.bytes > 0;
    if let Some(slave) = before {
        reporter.sequences.retain(|(name, _)| slave.epochs.iter().any(|epoch| epoch.is(name)));
    }
    if report.levels.is_empty() {
        return false;
    }

    // Reports with ids, and those of different epochs, have no order other than that of their arrival.
    if let Some(sequence) = report.sequence {
        let epoch = report.epoch.text();
        match reporter.sequences.iter_mut().find(|(name, _)| name.as_str() == epoch) {
            Some((_, highest)) if *highest > sequence => return false,
            Some((_, highest)) => *highest = sequence,
            None => reporter.sequences.push((epoch.into(), sequence)),
        }
    }
    reporter.has_lapsed = false;
    true
}
