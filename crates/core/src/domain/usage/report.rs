//! Usage reports with borrowed strings, and their results. The rules operate on these types. Their owned counterparts
//! are [`Report`] and [`ReportCounted`].

use std::ops::Deref;

use smallvec::SmallVec;

use crate::codec::dictionary::CodedText;
use crate::codec::intern::interned;
use crate::domain::event::ReportCounted;
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::slave::table::Slot;
use crate::domain::slave::{Level, Report, ReportStatus, Row};
use crate::domain::time::Moment;

/// A [`Row`] with borrowed strings. Missing values are empty strings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RowRef<'a> {
    pub bytes: u64,
    pub sourcetype: CodedText<'a>,
    pub host: CodedText<'a>,
    pub source: CodedText<'a>,
    pub index: CodedText<'a>,
}

/// The rows of a report. Nearly every report has exactly one, which is stored inline.
#[derive(Debug, Clone)]
pub enum RowRefs<'a> {
    /// Exactly one row.
    One(RowRef<'a>),
    /// No rows, or more than one.
    Many(Vec<RowRef<'a>>),
}

impl Default for RowRefs<'_> {
    fn default() -> Self {
        RowRefs::Many(Vec::new())
    }
}

impl<'a> Deref for RowRefs<'a> {
    type Target = [RowRef<'a>];

    fn deref(&self) -> &[RowRef<'a>] {
        match self {
            RowRefs::One(row) => std::slice::from_ref(row),
            RowRefs::Many(rows) => rows,
        }
    }
}

impl PartialEq for RowRefs<'_> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for RowRefs<'_> {}

impl<'a> FromIterator<RowRef<'a>> for RowRefs<'a> {
    fn from_iter<I: IntoIterator<Item = RowRef<'a>>>(rows: I) -> Self {
        let mut rows = rows.into_iter();
        match (rows.next(), rows.next()) {
            (Some(row), None) => RowRefs::One(row),
            (first, second) => RowRefs::Many(first.into_iter().chain(second).chain(rows).collect()),
        }
    }
}

/// A [`Report`] with borrowed strings. Missing values are empty strings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportRef<'a> {
    pub slave: &'a str,
    /// The report's number within its epoch.
    pub sequence: Option<u64>,
    /// The name of the series in which the slave numbers its reports. Numbering starts again in each epoch.
    pub epoch: CodedText<'a>,
    /// The id that the slave gave the report.
    pub report_id: CodedText<'a>,
    /// The pool that the slave requests.
    pub pool: CodedText<'a>,
    /// The time at which the data was indexed. `None` when this is part of a report's result.
    pub time: Option<Moment>,
    /// The volume of indexed data. Empty in the result of a report that was not counted.
    pub rows: RowRefs<'a>,
    /// Current counts by name, such as a number of shards.
    pub levels: Vec<(CodedText<'a>, u64)>,
}

/// A usage report and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CountedReport<'a> {
    pub report: ReportRef<'a>,
    pub status: ReportStatus,
    /// The pool that the report was counted in; `None` if it was in no pool, or was not counted.
    pub pool: Option<PoolUid>,
    /// The stack of that pool.
    pub stack: Name,
    /// The number of bytes counted, which is the sum of the rows.
    pub bytes: u64,
    /// The part of `bytes` whose sourcetypes the stack does not allow.
    pub disallowed: u64,
    /// The slave's position in the slave table, if the slave was found.
    pub(in crate::domain) slot: Slot,
}

impl Default for CountedReport<'_> {
    fn default() -> Self {
        CountedReport {
            report: ReportRef::default(),
            // This is a placeholder until the report is counted or its result is decoded.
            status: ReportStatus::Duplicate,
            pool: None,
            stack: Name::default(),
            bytes: 0,
            disallowed: 0,
            slot: Slot::default(),
        }
    }
}

/// The reports in a write request or a journal record. There is often only one, which is stored inline.
pub type CountedReports<'a> = SmallVec<CountedReport<'a>, 1>;

impl<'a> From<&'a Row> for RowRef<'a> {
    fn from(row: &'a Row) -> RowRef<'a> {
        let coded = |name: &'a Name| CodedText::from(name.as_str());
        let Row { bytes, sourcetype, host, source, index } = row;
        RowRef {
            bytes: *bytes,
            sourcetype: coded(sourcetype),
            host: coded(host),
            source: coded(source),
            index: coded(index),
        }
    }
}

impl From<&RowRef<'_>> for Row {
    fn from(row: &RowRef<'_>) -> Row {
        let RowRef { bytes, sourcetype, host, source, index } = row;
        Row {
            bytes: *bytes,
            sourcetype: interned(sourcetype),
            host: interned(host),
            source: interned(source),
            index: interned(index),
        }
    }
}

fn levels(levels: &[Level]) -> Vec<(CodedText<'_>, u64)> {
    levels.iter().map(|level| (level.name.as_str().into(), level.value)).collect()
}

impl<'a> From<&'a Report> for ReportRef<'a> {
    fn from(report: &'a Report) -> ReportRef<'a> {
        ReportRef {
            slave: &report.slave,
            sequence: report.sequence,
            epoch: report.epoch.as_str().into(),
            report_id: report.report_id.as_str().into(),
            pool: report.pool.as_str().into(),
            time: report.time,
            rows: report.rows.iter().map(RowRef::from).collect(),
            levels: levels(&report.levels),
        }
    }
}

impl From<&ReportRef<'_>> for Report {
    fn from(report: &ReportRef<'_>) -> Report {
        Report {
            slave: report.slave.into(),
            sequence: report.sequence,
            epoch: interned(&report.epoch),
            report_id: interned(&report.report_id),
            pool: interned(&report.pool),
            time: report.time,
            rows: report.rows.iter().map(Row::from).collect(),
            levels: report.levels.iter().map(|(name, value)| Level { name: interned(name), value: *value }).collect(),
        }
    }
}

impl<'a> From<&'a ReportCounted> for CountedReport<'a> {
    fn from(counted: &'a ReportCounted) -> CountedReport<'a> {
        CountedReport {
            report: ReportRef {
                slave: &counted.slave,
                sequence: counted.sequence,
                epoch: counted.epoch.as_str().into(),
                report_id: counted.report_id.as_str().into(),
                pool: counted.requested_pool.as_str().into(),
                time: None,
                rows: counted.rows.iter().map(RowRef::from).collect(),
                levels: levels(&counted.levels),
            },
            status: counted.status.clone(),
            pool: counted.pool,
            stack: counted.stack.clone(),
            bytes: counted.bytes,
            disallowed: counted.disallowed,
            slot: Slot::default(),
        }
    }
}

impl From<&CountedReport<'_>> for ReportCounted {
    fn from(counted: &CountedReport<'_>) -> ReportCounted {
        let Report { slave, sequence, epoch, report_id, pool: requested_pool, time: _, rows, levels } =
            (&counted.report).into();
        let CountedReport { status, pool, stack, bytes, disallowed, .. } = counted.clone();
        ReportCounted {
            slave,
            sequence,
            epoch,
            report_id,
            status,
            pool,
            stack,
            requested_pool,
            bytes,
            disallowed,
            rows,
            levels,
        }
    }
}
