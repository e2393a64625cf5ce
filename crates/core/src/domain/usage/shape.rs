//! Validation and totals for a single report, which do not depend on the state.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use super::report::{ReportRef, RowRef, RowRefs};
use crate::codec::dictionary::CodedText;
use crate::domain::name::{MAX_NAME_CHARS, Name, Set, is_name};
use crate::domain::rules::Rules;
use crate::domain::slave::{
    MAX_LEVELS_PER_REPORT, MAX_ROW_BYTES, MAX_ROW_NAME_BYTES, MAX_ROWS_PER_REPORT, ReportRefusal,
};

/// Checks a report against the size limits. A known slave's name is skipped, because it was checked on first use.
pub(in crate::domain) fn check_shape(is_known: bool, report: &ReportRef<'_>) -> Result<(), ReportRefusal> {
    let is_short = |name: CodedText<'_>| name.len() <= MAX_ROW_NAME_BYTES;
    let is_short_label =
        |label: CodedText<'_>| label.len() <= MAX_NAME_CHARS || label.chars().count() <= MAX_NAME_CHARS;
    let has_short_names =
        |row: &RowRef<'_>| [row.sourcetype, row.host, row.source, row.index].into_iter().all(is_short);

    let is_valid = (is_known || is_name(report.slave))
        && report.rows.len() <= MAX_ROWS_PER_REPORT
        && report.levels.len() <= MAX_LEVELS_PER_REPORT
        && report.rows.iter().all(has_short_names)
        && report.levels.iter().all(|(name, _)| is_name(name))
        && [report.epoch, report.report_id, report.pool].into_iter().all(is_short_label);
    if !is_valid {
        return Err(ReportRefusal::Malformed);
    }
    if report.rows.iter().any(|row| row.bytes > MAX_ROW_BYTES) { Err(ReportRefusal::Overflow) } else { Ok(()) }
}

/// Truncates the names in a malformed report, so that oversized names are not written to the journal.
pub(in crate::domain) fn shorten(report: &mut ReportRef<'_>) {
    let ReportRef { slave, epoch, report_id, pool, .. } = report;
    *slave = shortened(slave);
    for name in [epoch, report_id, pool] {
        *name = shortened(name.text()).into();
    }
}

fn shortened(name: &str) -> &str {
    name.char_indices().nth(MAX_NAME_CHARS).map_or(name, |(end, _)| &name[..end])
}

pub(in crate::domain) fn sum(rows: &[RowRef<'_>]) -> Option<u64> {
    rows.iter().try_fold(0_u64, |sum, row| sum.checked_add(row.bytes))
}

/// Returns the number of bytes whose sourcetype is not allowed. If `allowed` is `None`, all sourcetypes are allowed.
pub(in crate::domain) fn disallowed(rules: Rules, allowed: Option<&Set<Name>>, rows: &[RowRef<'_>]) -> u64 {
    let Some(allowed) = allowed else { return 0 };

    let prefixes = LazyCell::new(|| Vec::from_iter(allowed.iter().filter_map(|name| name.strip_suffix('*'))));
    let is_allowed = |sourcetype: &str| {
        allowed.contains(sourcetype)
            || (rules.has_sourcetype_prefixes() && prefixes.iter().any(|prefix| sourcetype.starts_with(prefix)))
    };
    rows.iter().filter(|row| !is_allowed(row.sourcetype.text())).map(|row| row.bytes).sum()
}

/// If there are more distinct rows than `threshold`, removes the host and source from each row and merges the rows
/// that become equal.
pub(in crate::domain) fn squash<'a>(rows: &mut RowRefs<'a>, threshold: u32) {
    let threshold = usize::try_from(threshold).unwrap_or(usize::MAX);
    if rows.len() <= threshold {
        return;
    }

    let tuple = |row: &RowRef<'a>| [row.source, row.sourcetype, row.host, row.index].map(CodedText::text);
    let tuples: BTreeSet<_> = rows.iter().map(tuple).collect();
    if tuples.len() <= threshold {
        return;
    }

    let mut sums: BTreeMap<(&'a str, &'a str), u64> = BTreeMap::new();
    for row in rows.iter() {
        *sums.entry((row.sourcetype.text(), row.index.text())).or_default() += row.bytes;
    }
    let row = |((sourcetype, index), bytes): ((&'a str, &'a str), u64)| RowRef {
        bytes,
        sourcetype: sourcetype.into(),
        index: index.into(),
        ..RowRef::default()
    };
    *rows = sums.into_iter().map(row).collect();
}
