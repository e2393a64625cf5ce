//! The binary encoding of batches of usage reports. Reports are the most frequent writes, so they have a compact format
//! of their own instead of using serde.
//!
//! A [`ReportBatch`] holds the reports as slaves sent them. It is part of an intent. A [`CountedBatch`] adds the
//! *result* of each report: whether it was counted, and in which pool. It is part of the record that the journal stores
//! for the intent. Both follow a header that the intent or record writes itself.
//!
//! A report has these parts, of which those in brackets are present only if its flags say so:
//!
//! ```text
//! flags, slave, [sequence], [epoch, report id, pool], [time], [levels], [number of rows], rows
//! ```
//!
//! The sequence number, epoch and report id serve to detect duplicates. Names other than the slave's are *coded*: one
//! that has occurred earlier in the batch can be replaced by its index.
//!
//! A record stores the results in one of two ways:
//!
//! - In general, each report is followed by `[status], [pool], stack, bytes, [disallowed bytes]`, which share the
//!   report's flags. Bytes are *disallowed* if the stack's licenses do not cover their kind of data.
//! - If all reports were accepted unchanged into the same pool, the result is *uniform*. It is written once, followed
//!   by a copy of the intent's bytes, so that nothing has to be encoded again.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::report::{CountedReport, CountedReports, ReportRef, RowRef, RowRefs};
use super::shape::sum;
use crate::codec::dictionary::{Reader, Writer};
use crate::codec::{self, Malformed};
use crate::domain::engine::record::RECORD_FORMAT;
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::slave::table::Slot;
use crate::domain::slave::{MAX_REPORTS_PER_INTENT, Report, ReportStatus};
use crate::domain::time::Moment;

/// The format number of an intent or a record whose header is followed by a report batch.
pub const BATCH_FORMAT: u8 = 2;
/// The format number of a record that stores the intent's batch unchanged. It is used when all reports in the batch
/// have the same result.
pub const UNIFORM_FORMAT: u8 = 3;

/// Flags for the optional parts of a report. The slave and the rows are always present.
const SEQUENCE: u8 = 1;
/// Set if the report has an epoch, a report id or a requested pool.
const NAMES: u8 = 1 << 1;
const TIME: u8 = 1 << 2;
const LEVELS: u8 = 1 << 3;
/// Set if the report has exactly one row, as nearly all do. The row count is then omitted.
const LONE_ROW: u8 = 1 << 4;
/// Set if the report was counted on the current day. Any other status is written in full.
const ACCEPTED: u8 = 1 << 5;
const POOL: u8 = 1 << 6;
const DISALLOWED: u8 = 1 << 7;

/// Typical size of a report in bytes, used to preallocate memory.
const REPORT_BYTES: usize = 80;
/// Approximate number of names per report, used to size the dictionary's lookup table.
const NAMES_PER_REPORT: usize = 2;

fn has(flags: u8, flag: u8) -> bool {
    flags & flag != 0
}

fn flag(is_set: bool, flag: u8) -> u8 {
    if is_set { flag } else { 0 }
}

impl<'a> ReportRef<'a> {
    fn write<'w>(&self, result_flags: u8, to: &mut Writer<'w, '_>)
    where
        'a: 'w,
    {
        let names = [self.epoch, self.report_id, self.pool];
        let has_names = names.iter().any(|name| !name.is_empty());
        to.byte(
            result_flags
                | flag(self.sequence.is_some(), SEQUENCE)
                | flag(has_names, NAMES)
                | flag(self.time.is_some(), TIME)
                | flag(!self.levels.is_empty(), LEVELS)
                | flag(self.rows.len() == 1, LONE_ROW),
        );

        to.bytes(self.slave.as_bytes());
        if let Some(sequence) = self.sequence {
            to.number(sequence);
        }
        if has_names {
            names.into_iter().for_each(|name| to.coded(name));
        }
        if let Some(Moment(time)) = self.time {
            to.number(time);
        }
        if !self.levels.is_empty() {
            to.number(self.levels.len() as u64);
            for (name, value) in &self.levels {
                to.coded(*name);
                to.number(*value);
            }
        }

        if self.rows.len() != 1 {
            to.number(self.rows.len() as u64);
        }
        for row in self.rows.iter() {
            to.number(row.bytes);
            [row.sourcetype, row.host, row.source, row.index].into_iter().for_each(|name| to.coded(name));
        }
    }

    /// Decodes the next report into `self`, and returns its flags.
    fn read(&mut self, from: &mut Reader<'a>) -> Option<u8> {
        let flags = from.byte()?;
        self.slave = from.text()?;
        self.sequence = if has(flags, SEQUENCE) { Some(from.number()?) } else { None };
        (self.epoch, self.report_id, self.pool) =
            if has(flags, NAMES) { (from.coded()?, from.coded()?, from.coded()?) } else { Default::default() };
        self.time = if has(flags, TIME) { Some(Moment(from.number()?)) } else { None };

        self.levels.clear();
        if has(flags, LEVELS) {
            for _ in 0..from.number()? {
                self.levels.push((from.coded()?, from.number()?));
            }
        }

        self.rows = if has(flags, LONE_ROW) {
            RowRefs::One(read_row(from)?)
        } else {
            (0..from.number()?).map(|_| read_row(from)).collect::<Option<_>>()?
        };
        Some(flags)
    }
}

fn read_row<'a>(from: &mut Reader<'a>) -> Option<RowRef<'a>> {
    Some(RowRef {
        bytes: from.number()?,
        sourcetype: from.coded()?,
        host: from.coded()?,
        source: from.coded()?,
        index: from.coded()?,
    })
}

impl<'a> CountedReport<'a> {
    fn write<'w>(&'w self, to: &mut Writer<'w, '_>) {
        let accepted = self.status == ReportStatus::Accepted;
        let result_flags =
            flag(accepted, ACCEPTED) | flag(self.pool.is_some(), POOL) | flag(self.disallowed > 0, DISALLOWED);
        self.report.write(result_flags, to);

        if !accepted {
            codec::with_encoded(RECORD_FORMAT, &self.status, |status| to.bytes(status));
        }
        if let Some(pool) = self.pool {
            to.number(u64::from(pool));
        }
        to.coded(self.stack.as_str().into());
        to.number(self.bytes);
        if self.disallowed > 0 {
            to.number(self.disallowed);
        }
    }

    fn read(&mut self, from: &mut Reader<'a>) -> Option<()> {
        let flags = self.report.read(from)?;
        self.status = if has(flags, ACCEPTED) {
            ReportStatus::Accepted
        } else {
            codec::decode(RECORD_FORMAT, from.bytes()?).ok()?
        };
        self.pool = if has(flags, POOL) { Some(from.number()?.try_into().ok()?) } else { None };
        self.stack = from.coded()?.text().into();
        self.bytes = from.number()?;
        self.disallowed = if has(flags, DISALLOWED) { from.number()? } else { 0 };
        Some(())
    }
}

/// Encoded reports and their count.
#[derive(Clone, Default, PartialEq, Eq)]
struct EncodedReports {
    count: usize,
    bytes: Vec<u8>,
}

impl EncodedReports {
    /// Appends the count and the reports to `to`, which already contains the header.
    fn put(&self, to: &mut Vec<u8>) {
        Writer::new(to, 0).number(self.count as u64);
        to.extend_from_slice(&self.bytes);
    }

    /// Reads all reports in order.
    fn read<'a>(
        &'a self,
        mut read_report: impl FnMut(&mut CountedReport<'a>, &mut Reader<'a>) -> Option<()>,
    ) -> Option<CountedReports<'a>> {
        let mut from = Reader::new(&self.bytes);
        let mut reports: CountedReports<'_> = std::iter::repeat_with(CountedReport::default).take(self.count).collect();
        reports.iter_mut().try_for_each(|into| read_report(into, &mut from))?;
        from.rest().is_empty().then_some(reports)
    }

    /// Reads the output of `put`.
    fn take(bytes: &[u8]) -> Result<EncodedReports, Malformed> {
        let mut from = Reader::new(bytes);
        let reports = from.number().and_then(|reports| usize::try_from(reports).ok());
        Ok(EncodedReports { count: reports.ok_or_else(malformed)?, bytes: from.rest().to_vec() })
    }
}

/// The panic message for a batch that cannot be decoded. A panic message is stored in the journal, so this text must be
/// the same in all versions.
const DECODABLE: &str = "it was written line by line";

fn malformed() -> Malformed {
    Malformed::Value("invalid report batch".to_owned())
}

/// Usage reports as slaves sent them, in encoded form.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ReportBatch {
    written: EncodedReports,
    /// True if an agent has sent the reports (since rules version 17). The intent's format number stores this.
    pub is_from_agent: bool,
}

/// Appends reports to a [`ReportBatch`].
pub struct BatchWriter<'a, 'b> {
    reports: &'b mut usize,
    to: Writer<'a, 'b>,
}

impl<'a> BatchWriter<'a, '_> {
    /// Appends a report.
    pub fn put(&mut self, report: &ReportRef<'a>) {
        *self.reports += 1;
        let no_result_flags = 0;
        report.write(no_result_flags, &mut self.to);
    }
}

impl ReportBatch {
    /// Returns a writer, and reserves memory for approximately `reports` reports.
    pub fn write<'a>(&mut self, reports: usize) -> BatchWriter<'a, '_> {
        self.written.bytes.reserve(reports * REPORT_BYTES);
        BatchWriter {
            reports: &mut self.written.count,
            to: Writer::new(&mut self.written.bytes, reports * NAMES_PER_REPORT),
        }
    }

    #[must_use]
    pub const fn len(&self) -> usize {
        self.written.count
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the reporting slave if the batch contains exactly one report.
    pub(in crate::domain) fn only_slave(&self) -> Option<&str> {
        if self.len() != 1 {
            return None;
        }

        let mut from = Reader::new(&self.written.bytes);
        let _flags = from.byte()?;
        from.text()
    }

    /// Decodes the reports, leaving their results at the default values.
    ///
    /// # Panics
    /// Panics if the batch is malformed, which cannot happen for a batch that this module encoded.
    #[must_use]
    pub fn reports(&self) -> CountedReports<'_> {
        self.written.read(|counted, from| counted.report.read(from).map(|_flags| ())).expect(DECODABLE)
    }

    /// Appends the part of an encoded intent that follows the header.
    pub(in crate::domain) fn put(&self, to: &mut Vec<u8>) {
        self.written.put(to);
    }

    /// Reads the output of `put`.
    pub(in crate::domain) fn take(bytes: &[u8], is_from_agent: bool) -> Result<ReportBatch, Malformed> {
        Ok(ReportBatch { written: EncodedReports::take(bytes)?, is_from_agent })
    }
}

impl<R: AsRef<[Report]>> From<R> for ReportBatch {
    fn from(reports: R) -> ReportBatch {
        let reports = reports.as_ref();
        let mut batch = ReportBatch::default();
        let mut writer = batch.write(reports.len());
        reports.iter().for_each(|report| writer.put(&report.into()));
        batch
    }
}

impl fmt::Debug for ReportBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.reports().iter().map(|counted| &counted.report)).finish()
    }
}

/// The error returned to serde. The enum of all commands derives serde's traits, so a batch must implement them. They
/// are not used, because an intent with reports has its own format, [`BATCH_FORMAT`].
const NOT_BY_SERDE: &str = "a batch of reports has its own format, and cannot be written by serde";

impl Serialize for ReportBatch {
    fn serialize<S: Serializer>(&self, _to: S) -> Result<S::Ok, S::Error> {
        Err(serde::ser::Error::custom(NOT_BY_SERDE))
    }
}

impl<'de> Deserialize<'de> for ReportBatch {
    fn deserialize<D: Deserializer<'de>>(_from: D) -> Result<ReportBatch, D::Error> {
        Err(serde::de::Error::custom(NOT_BY_SERDE))
    }
}

/// The result shared by all reports in a batch, if all were counted unchanged, on the current day and in the same pool.
#[derive(Debug, Clone, PartialEq, Eq)]
struct UniformResult {
    pool: Option<PoolUid>,
    /// The pool's stack.
    stack: Name,
}

impl UniformResult {
    fn from_reports(reports: &[CountedReport<'_>]) -> Option<UniformResult> {
        let first = reports.first()?;
        // Counting may merge the rows of a report, which then differs from the intent's bytes. That cannot happen to a
        // report with a single row.
        let is_uniform = |counted: &CountedReport<'_>| {
            counted.status == ReportStatus::Accepted
                && counted.pool == first.pool
                && counted.disallowed == 0
                && matches!(counted.report.rows, RowRefs::One(_))
        };
        reports.iter().all(is_uniform).then(|| UniformResult { pool: first.pool, stack: first.stack.clone() })
    }

    /// Reads a report as it was sent, and gives it the result that all reports in the batch share.
    fn read<'a>(&self, counted: &mut CountedReport<'a>, from: &mut Reader<'a>) -> Option<()> {
        counted.report.read(from)?;
        // The copied bytes still have the report's time. Counting clears it once the day is known, so do the same here.
        counted.report.time = None;
        counted.status = ReportStatus::Accepted;
        counted.pool = self.pool;
        counted.stack = self.stack.clone();
        counted.bytes = sum(&counted.report.rows)?;
        Some(())
    }

    fn put(&self, to: &mut Vec<u8>) {
        let mut to = Writer::new(to, 0);
        // The pool's number is stored plus one, so that 0 can stand for no pool.
        to.number(self.pool.map_or(0, |pool| u64::from(pool) + 1));
        to.bytes(self.stack.as_bytes());
    }

    /// Reads the output of `put`, and also returns the remaining bytes.
    fn take(bytes: &[u8]) -> Option<(UniformResult, &[u8])> {
        let mut from = Reader::new(bytes);
        let pool = from.number()?.checked_sub(1).map(PoolUid::try_from).transpose().ok()?;
        Some((UniformResult { pool, stack: from.text()?.into() }, from.rest()))
    }
}

/// The reports of an intent and their results, encoded as in the journal.
#[derive(Clone, Default)]
pub struct CountedBatch {
    /// The encoded reports. If the result is uniform, they are copied unchanged from the intent. Otherwise, each report
    /// is followed by its result.
    written: EncodedReports,
    uniform: Option<UniformResult>,
    /// The position of each report's slave in the slave table, which saves a second lookup. This is only a hint, so it
    /// is neither stored nor compared, and is empty after decoding.
    slots: Vec<Slot>,
}

impl CountedBatch {
    /// Encodes the results of `reports`.
    #[must_use]
    pub fn new(reports: &ReportBatch, counted: &[CountedReport<'_>]) -> CountedBatch {
        let uniform = UniformResult::from_reports(counted);
        let written = if uniform.is_some() { reports.written.clone() } else { encode_each(counted) };
        CountedBatch { written, uniform, slots: counted.iter().map(|counted| counted.slot).collect() }
    }

    /// Returns the reports and their results, in order.
    ///
    /// # Panics
    /// Does not panic in practice, because the reports were encoded by this module or have been decoded before.
    #[must_use]
    pub fn reports(&self) -> CountedReports<'_> {
        let mut reports = self.read().expect(DECODABLE);
        reports.iter_mut().zip(&self.slots).for_each(|(counted, slot)| counted.slot = *slot);
        reports
    }

    fn read(&self) -> Option<CountedReports<'_>> {
        match &self.uniform {
            Some(uniform) => self.written.read(|counted, from| uniform.read(counted, from)),
            None => self.written.read(CountedReport::read),
        }
    }

    /// Returns the format number of a record that holds this batch.
    pub(in crate::domain) const fn format(&self) -> u8 {
        if self.uniform.is_some() { UNIFORM_FORMAT } else { BATCH_FORMAT }
    }

    /// Appends the part of an encoded record that follows the header.
    pub(in crate::domain) fn put(&self, to: &mut Vec<u8>) {
        if let Some(uniform) = &self.uniform {
            uniform.put(to);
        }
        self.written.put(to);
    }

    /// Reads the output of `put`, which follows the header in a record of the given format.
    pub(in crate::domain) fn take(format: u8, bytes: &[u8]) -> Result<CountedBatch, Malformed> {
        let (uniform, rest) = if format == UNIFORM_FORMAT {
            UniformResult::take(bytes).map(|(uniform, rest)| (Some(uniform), rest)).ok_or_else(malformed)?
        } else {
            (None, bytes)
        };

        let batch = CountedBatch { written: EncodedReports::take(rest)?, uniform, slots: Vec::new() };
        // No valid intent exceeds this limit. Without the check, a corrupt count could cause a huge allocation.
        let is_valid = batch.written.count <= MAX_REPORTS_PER_INTENT && batch.read().is_some();
        if is_valid { Ok(batch) } else { Err(malformed()) }
    }
}

fn encode_each(counted: &[CountedReport<'_>]) -> EncodedReports {
    let write = |to: &mut Vec<u8>| {
        let mut to = Writer::new(to, counted.len() * NAMES_PER_REPORT);
        counted.iter().for_each(|counted| counted.write(&mut to));
    };
    EncodedReports { count: counted.len(), bytes: codec::with_written(write, <[u8]>::to_vec) }
}

impl PartialEq for CountedBatch {
    fn eq(&self, other: &CountedBatch) -> bool {
        self.written == other.written && self.uniform == other.uniform
    }
}

impl Eq for CountedBatch {}

impl fmt::Debug for CountedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.reports()).finish()
    }
}
