//! Handling of alternative spellings of a GUID: in upper case, without hyphens, or in braces. Since rules version 6,
//! all spellings refer to the same slave, which keeps the spelling that was seen first.

use std::collections::BTreeMap;

use super::Report;
use crate::domain::name::{SlaveId, is_name};
use crate::domain::state::State;
use crate::domain::usage::batch::ReportBatch;
use crate::domain::usage::report::CountedReport;

/// Hex digits of a UUID.
const DIGITS: usize = 32;
/// The positions of a UUID's hyphens, counted in hex digits.
const HYPHENS: [usize; 4] = [8, 12, 16, 20];

/// Returns a UUID in lower case with hyphens, or `None` if `id` is not a UUID.
fn uuid(id: &str) -> Option<String> {
    let id = id.trim();
    let bare = id.strip_circumfix('{', '}').unwrap_or(id);
    let bare = bare.trim_prefix("urn:uuid:");

    let digits: String =
        bare.chars().filter(|letter| *letter != '-').map(|letter| letter.to_ascii_lowercase()).collect();
    if digits.len() != DIGITS || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }

    let mut text = String::with_capacity(DIGITS + HYPHENS.len());
    for (at, digit) in digits.chars().enumerate() {
        if HYPHENS.contains(&at) {
            text.push('-');
        }
        text.push(digit);
    }

    // The id must have either no hyphens, or all of them in the right places.
    (bare.len() == DIGITS || bare.eq_ignore_ascii_case(&text)).then_some(text)
}

/// Returns true if a slave's id is a UUID rather than a human-readable name.
#[must_use]
pub fn is_uuid(id: &str) -> bool {
    uuid(id).is_some()
}

/// Returns a canonical spelling of a GUID, for comparisons.
#[must_use]
pub fn canonical(id: &str) -> String {
    uuid(id).unwrap_or_else(|| id.trim().to_owned())
}

/// Returns true if two GUIDs mean the same slave.
pub fn is_same(one: &str, other: &str) -> bool {
    one == other || uuid(one).is_some_and(|one| uuid(other) == Some(one))
}

/// Returns the spelling under which a GUID is known, either as a slave or as a pool member. An unknown GUID keeps its
/// spelling if that is a conventional one.
#[must_use]
pub fn known_as(state: &State, id: &str) -> SlaveId {
    if !state.rules.normalizes_guids() || state.slaves.contains_key(id) {
        return id.into();
    }
    let Some(lower) = uuid(id) else {
        let trimmed = id.trim();
        return if state.pools.by_slave.contains_key(id) { id.into() } else { trimmed.into() };
    };

    let upper = lower.to_uppercase();
    let usual = [upper.as_str(), lower.as_str()];
    let as_slave = usual.into_iter().find(|id| state.slaves.contains_key(id));
    let as_member = || std::iter::once(id).chain(usual).find(|id| state.pools.by_slave.contains_key(*id));
    let as_usual = || usual.into_iter().find(|usual| *usual == id);
    as_slave.or_else(as_member).or_else(as_usual).unwrap_or(&lower).into()
}

/// Returns a batch's reports with each GUID in its known spelling, or `None` if nothing needs to change. Only slaves
/// that were not found are checked.
pub(in crate::domain) fn respelled(
    state: &State,
    reports: &ReportBatch,
    counted: &[CountedReport<'_>],
) -> Option<ReportBatch> {
    if !state.rules.normalizes_guids() {
        return None;
    }

    // The first report of a new slave determines the spelling for the others.
    let mut spellings: BTreeMap<String, SlaveId> = BTreeMap::new();
    let mut corrections: Vec<(usize, SlaveId)> = Vec::new();
    for (at, counted) in counted.iter().enumerate().filter(|(_, counted)| counted.slot.number().is_none()) {
        let slave = counted.report.slave;
        let spelling =
            spellings.entry(uuid(slave).unwrap_or_else(|| slave.to_owned())).or_insert_with(|| known_as(state, slave));
        if *spelling != slave && is_name(slave) {
            corrections.push((at, spelling.clone()));
        }
    }
    if corrections.is_empty() {
        return None;
    }

    let mut all: Vec<Report> = reports.reports().iter().map(|sent| Report::from(&sent.report)).collect();
    for (at, name) in corrections {
        all[at].slave = name;
    }
    let mut batch = ReportBatch::from(all);
    batch.is_from_agent = reports.is_from_agent;
    Some(batch)
}
