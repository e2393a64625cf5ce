//! Slaves and their usage reports. See [`super::usage`] for how a report is counted.
//!
//! A slave's id is called its GUID. So that each report is counted once, a slave gives its reports increasing
//! *sequence* numbers within an *epoch*, and starts a new epoch if it loses track of them. Numbers that have not
//! arrived form *gaps*. To bound the state, the oldest gap or epoch is *closed* if there are too many, and its reports
//! are then refused. A report without a number needs a unique *report id* instead.
//!
//! A report has [`Row`]s and [`Level`]s. A row has a number of bytes, and can have a name in each of four *dimensions*:
//! the *sourcetype* (the kind of data, such as `nginx`), the host, the source (such as a file's path) and the *index*
//! (the destination of the data).
//!
//! A slave is *silent* if its last report is older than the configured limit, unless it is *transient*, which means
//! that it reports only while it has usage.

pub mod lookup_cache;
pub mod pattern;
pub(super) mod pending;
mod slot_array;
pub mod spelling;
pub mod table;
pub mod transient;
pub mod watch_hash;

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};
use smallvec::SmallVec;

use super::event::Event;
use super::license::stack::DayCounter;
use super::name::{MAX_NAME_CHARS, Name, SlaveId, check_text};
use super::pool::PoolUid;
use super::refusal::Refusal;
use super::state::State;
use super::time::{Day, Moment};
use crate::domain::stored::words::Word;

/// Maximum number of reports in one intent (write request), so that applying it takes well under 20 ms.
pub const MAX_REPORTS_PER_INTENT: usize = 2_500;
/// Maximum number of rows in one report.
pub const MAX_ROWS_PER_REPORT: usize = 10_000;
/// Maximum number of bytes in one row. Clients that parse JSON numbers as doubles get exact values up to this limit.
pub const MAX_ROW_BYTES: u64 = 1 << 53;
/// Maximum length of a sourcetype, host, source or index. It matches the usual limit for a file path.
pub const MAX_ROW_NAME_BYTES: usize = 4_096;
/// Maximum number of gauges in one report.
pub const MAX_LEVELS_PER_REPORT: usize = 64;
/// Maximum number of gaps per slave and epoch, beyond which the oldest is closed. The same number of closed gaps is
/// remembered.
pub const MAX_MISSING_RANGES: usize = 32;
/// Maximum number of open epochs per slave. Each agent that reports for the slave needs one.
pub const MAX_OPEN_EPOCHS: usize = 16;
/// Maximum number of closed epochs that are remembered per slave, to prevent them from reopening.
pub const MAX_CLOSED_EPOCHS: usize = 64;
/// Time for which a `report_id` is remembered.
pub const REPORT_ID_MEMORY_MS: u64 = 3_600_000;
/// Maximum time by which a report may be dated ahead. A script may stamp today with noon UTC in any time zone.
pub const MAX_TIME_LEAD_MS: u64 = 2 * 86_400_000;
/// Maximum number of report ids in the whole cluster before rules version 8.
pub const MAX_REPORT_IDS_BEFORE_RULES_8: usize = 1_000_000;

/// An amount of data that a slave indexed. Only `bytes` is required, and an empty name means that none was given.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    pub bytes: u64,
    #[serde(with = "crate::codec::intern")]
    pub sourcetype: Name,
    #[serde(with = "crate::codec::intern")]
    pub host: Name,
    #[serde(with = "crate::codec::intern")]
    pub source: Name,
    #[serde(with = "crate::codec::intern")]
    pub index: Name,
}

/// The rows of a report. Nearly every report has exactly one, which is stored inline.
pub type Rows = SmallVec<Row, 1>;

/// Reads rows as a plain list, so that a false count in hostile input cannot allocate too much memory.
pub(super) fn rows<'de, D: Deserializer<'de>>(from: D) -> Result<Rows, D::Error> {
    Vec::deserialize(from).map(Rows::from_vec)
}

/// A gauge that a slave reports, such as `ram_shards`: the last value counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Level {
    pub name: Name,
    pub value: u64,
}

/// One usage report, as its slave sent it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    #[serde(with = "crate::codec::intern")]
    pub slave: SlaveId,
    /// Counts up within the slave's epoch; the first may be any number.
    pub sequence: Option<u64>,
    /// The slave's epoch; empty if it gave none.
    #[serde(with = "crate::codec::intern")]
    pub epoch: Name,
    /// The slave's own name for the report; empty if it gave none.
    #[serde(with = "crate::codec::intern")]
    pub report_id: Name,
    /// The pool that the slave requests; empty if it gave none.
    #[serde(with = "crate::codec::intern")]
    pub pool: Name,
    /// Time at which the bytes were indexed. `None` means now.
    pub time: Option<Moment>,
    #[serde(deserialize_with = "rows")]
    pub rows: Rows,
    pub levels: Vec<Level>,
}

/// Describes why a report was not counted. Its sequence number can be used again. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportRefusal {
    /// The report's day closed too long ago.
    TooOld,
    /// The sequence is in a gap that has been closed.
    GapClosed,
    /// The report's epoch has been closed.
    EpochClosed,
    /// The report has no sequence, and its time is missing or too far from now for its id to be remembered.
    TimeRequired,
    /// The report has neither a sequence nor a report id.
    Unidentified,
    /// The report's bytes overflow 64 bits, or exceed the limit for a row or for a slave's day.
    Overflow,
    /// The reporter may not report for this slave.
    NotYourSlave,
    /// The slave, its account or the cluster has too many report ids. Send a sequence, or try again later.
    TooManyReportIds,
    /// The slave's GUID, a row or a level is malformed.
    Malformed,
    /// The slave or its account has reached its daily limit on reported bytes.
    TooManyBytes,
    /// The cluster has reached its slave limit, and the account has used up its daily allowance of additional slaves.
    TooManySlaves,
    /// The report's day no longer accepts ordinary reports, and the cluster has discarded the sequence numbers that
    /// would show whether it is a duplicate.
    Forgotten,
    /// A different report has been counted under this sequence number.
    Conflict,
    /// The report's time is more than [`MAX_TIME_LEAD_MS`] ahead.
    TooNew,
}

/// The status of one report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportStatus {
    /// Counted, on the current day.
    Accepted,
    /// Counted before; nothing changed.
    Duplicate,
    /// Counted, on a day that has already ended.
    Late(Day),
    /// Not counted.
    Refused(ReportRefusal),
}

/// A range of sequences, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    pub first: u64,
    pub last: u64,
}

/// The counted sequences of one epoch: all up to `highest`, except those in `missing`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    /// The epoch's name.
    #[serde(with = "crate::codec::intern")]
    pub name: Name,
    /// The highest sequence counted.
    pub highest: u64,
    /// Ranges below `highest` that were not counted, oldest first.
    pub missing: Vec<Range>,
    /// Missing ranges that were closed, oldest first: refused as [`ReportRefusal::GapClosed`].
    pub closed: Vec<Range>,
    /// Up to this sequence, it is no longer known what was counted, so anything that is not in `missing` is refused as
    /// if it were in a closed range. `None` if nothing has been forgotten.
    pub closed_to: Option<u64>,
    /// Time of the epoch's last report.
    pub last: Moment,
    /// The bytes of the report with the highest sequence. `None` if it was counted before rules version 17.
    #[serde(skip)]
    pub highest_bytes: Option<u64>,
}

/// Epochs of a slave. Nearly every slave has exactly one, and each report copies it, so it is stored inline.
pub type Epochs = SmallVec<Epoch, 1>;
/// Bytes by pool; nearly every slave is in one.
pub type PoolBytes = SmallVec<(Option<PoolUid>, u64), 1>;

/// A slave: an instance that has reported, whether it is in a pool or not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slave {
    pub id: SlaveId,
    /// The display name. It is the GUID until the slave is labeled with its host name or an operator changes it.
    pub label: Name,
    pub first_report: Moment,
    pub last_report: Moment,
    /// Bytes today, in all pools and in none.
    pub used: DayCounter,
    /// Bytes by pool on `used.day`; `None` is no pool.
    pub by_pool: PoolBytes,
    /// Bytes today of sourcetypes that its stack does not allow; also in `used`.
    pub disallowed: DayCounter,
    /// The pool that the slave's last report was counted in.
    pub pool: Option<PoolUid>,
    /// The pool that the slave last requested; empty if none.
    #[serde(with = "crate::codec::intern")]
    pub requested_pool: Name,
    /// The id of the `Placement` that lists the pools that the slave has been in. Slaves with the same history share
    /// it.
    pub placement: u64,
    /// The open epochs, most recent last.
    pub epochs: Epochs,
    /// Hashes of the slave's closed epochs.
    pub closed_epochs: Vec<u64>,
    /// The last reported levels, even if they have lapsed. Read them with `usage::level::of_slave`.
    pub levels: Vec<Level>,
}

/// The pools that a slave has been in, with the first day in each; shared by all slaves with the same history,
/// so that warnings are computed once per history instead of once per slave.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// Each pool and the first day in it, oldest first.
    pub steps: Vec<(Day, Option<PoolUid>)>,
    /// Number of slaves that share this history.
    pub slaves: u64,
}

/// A change to a slave. Absent fields are left unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditSlave {
    pub slave: SlaveId,
    /// The display name.
    pub label: Option<Name>,
}

/// Edits a slave's label.
pub(super) fn edit(state: &State, edit: &EditSlave) -> Result<Vec<Event>, Refusal> {
    let slave = find_slave(state, &edit.slave)?;
    let Some(label) = edit.label.clone().filter(|label| *label != slave.label) else { return Ok(vec![]) };
    check_text(Word::LABEL, &label, MAX_NAME_CHARS)?;
    Ok(vec![Event::SlaveEdited { slave: slave.id.clone(), label }])
}

pub(super) fn edited(state: &mut State, id: &SlaveId, label: &Name) {
    let slave = state.slaves.get_mut(id).expect("an edited slave reported before");
    Arc::make_mut(slave).label = label.clone();
}

/// Removes a slave. Refused if the slave has usage today, because a pool's usage must equal the sum of its slaves'
/// usage.
pub(super) fn forget(state: &State, id: &Name) -> Result<Vec<Event>, Refusal> {
    let slave = find_slave(state, id)?;
    if slave.used.on(state.calendar.today) > 0 {
        return Err(Refusal::SlaveReportedToday { slave: slave.id.clone() });
    }
    Ok(vec![Event::SlaveForgotten { slave: slave.id.clone() }])
}

pub(super) fn forgotten(state: &mut State, id: &SlaveId) {
    super::accounting::correction::estimate::slave_removed(state, id);
    let slave = state.slaves.remove(id).expect("a forgotten slave reported before");
    for (pool, _) in &slave.by_pool {
        state.placements.pool_users.remove(&(*pool, id.clone().into()));
    }
    state.placements.orphans.remove(id);
    state.usage.slaves_with_gauges.remove(id);
    state.usage.level_reporters.remove(id);
    state.placements.histories.release(slave.placement);
    super::accounting::forgotten::slave_removed(state, &slave);
}

fn find_slave<'a>(state: &'a State, id: &Name) -> Result<&'a Arc<Slave>, Refusal> {
    state.slaves.get(&spelling::known_as(state, id)).ok_or_else(|| Refusal::NoSuchSlave { slave: id.clone() })
}
