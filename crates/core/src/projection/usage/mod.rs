//! Usage history: totals by day and by sourcetype, host, source or index. It is built from records after they are
//! applied, and the state machine never reads it.
//!
//! Updating the history's persistent maps for every row of every report would be slow. The rows of the records that are
//! applied together are therefore collected in [`Sums`] first, which is then added to the history.
//!
//! A journal record stores each name of a dimension once, in a dictionary, and its rows refer to the name by number.
//! Late reports can still add to closed days.
//!
//! For each record, a node calls [`UsageHistory::fold_record`] and then [`UsageHistory::read_counters`]. After the last
//! record of a batch, it calls [`UsageHistory::add`].

pub mod breakdown;
mod day_names;
pub mod hours;
pub mod pool_hours;
pub mod pool_usage;
pub mod slave_figures;
pub mod slave_usage;
pub mod top;
pub mod totals;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use self::day_names::{OpenNames, add};
use self::hours::Hours;
use self::pool_hours::PoolHours;
use self::pool_usage::PoolUsage;
use self::slave_usage::SlaveDays;
use crate::codec::dictionary::CodedText;
use crate::codec::intern::text_hash;
use crate::domain::accounting::MAX_DAYS;
use crate::domain::cluster::settings::Settings;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::{DayTotals, Event};
use crate::domain::name::{Map, Name};
use crate::domain::pool::PoolUid;
use crate::domain::slave::ReportStatus;
use crate::domain::state::State;
use crate::domain::time::{Day, WrongDays};
use crate::domain::usage::report::{CountedReport, RowRef};
use crate::domain::usage::{self, day};

/// Maximum number of names that one day keeps of one dimension. The rest is summed up as [`OTHER`].
pub const MAX_NAMES_PER_DAY: usize = 2_000;
/// Slots of the lookup cache for names within one batch of records.
const SLOTS: usize = 1_024;
/// With fewer names than this, there is no lookup cache.
const TABLE_THRESHOLD: usize = 4;
/// Number of recent pairs of pool and sourcetype that are searched for a row's pair.
const RECENT_PAIRS: usize = 16;
/// The name under which the rest is summed up.
pub const OTHER: &str = "(other)";

/// The property by which bytes are grouped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Dimension {
    Sourcetype,
    Host,
    Source,
    Index,
}

impl Dimension {
    /// All variants.
    pub const ALL: [Dimension; 4] = [Dimension::Sourcetype, Dimension::Host, Dimension::Source, Dimension::Index];

    /// Returns the name used in requests.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Dimension::Sourcetype => "sourcetype",
            Dimension::Host => "host",
            Dimension::Source => "source",
            Dimension::Index => "index",
        }
    }

    fn value<'a>(self, row: &RowRef<'a>) -> CodedText<'a> {
        match self {
            Dimension::Sourcetype => row.sourcetype,
            Dimension::Host => row.host,
            Dimension::Source => row.source,
            Dimension::Index => row.index,
        }
    }
}

/// Totals by day, dimension and name. Cloning is cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredHistory", into = "StoredHistory")]
pub struct UsageHistory {
    /// The current day.
    today: Day,
    /// Number of days that are kept.
    retention_days: u32,
    /// Bytes of other days by day and dimension, then by name.
    days: Map<(Day, Dimension), Map<Name, u64>>,
    /// Bytes of the current day by name, with a map for each of [`Dimension::ALL`]. They are kept apart from `days` to
    /// save a lookup, because nearly every report adds to them.
    open: [OpenNames; Dimension::ALL.len()],
    /// Bytes of closed days by slave. A checkpoint has them in chunks of their own.
    pub slaves: SlaveDays,
    /// Bytes of the last hours. Checkpointed in separate chunks.
    pub hours: Hours,
    /// Bytes of the last hours by pool.
    pub pool_hours: PoolHours,
    /// The largest sourcetypes and slaves of each pool. Checkpointed in separate chunks.
    pub pools: PoolUsage,
    /// Bytes by index of the days beyond the retention. `None` before rules version 9. Checkpointed in separate chunks.
    pub archived_indexes: Option<Map<Day, Map<Name, u64>>>,
}

/// A history as stored in checkpoints: the current day is stored like all others.
#[derive(Serialize, Deserialize)]
struct StoredHistory {
    /// The current day.
    today: Day,
    /// Number of days that are kept.
    retention_days: u32,
    /// Bytes by day and dimension, then by name.
    days: Map<(Day, Dimension), Map<Name, u64>>,
}

impl From<UsageHistory> for StoredHistory {
    fn from(mut history: UsageHistory) -> StoredHistory {
        history.store_open_day();
        StoredHistory { today: history.today, retention_days: history.retention_days, days: history.days }
    }
}

impl From<StoredHistory> for UsageHistory {
    fn from(stored: StoredHistory) -> UsageHistory {
        let StoredHistory { today, retention_days, mut days } = stored;
        let open = Dimension::ALL.map(|dimension| days.remove(&(today, dimension)).map_or_default(OpenNames::new));
        UsageHistory { today, retention_days, days, open, ..UsageHistory::default() }
    }
}

impl UsageHistory {
    /// Adds records, in order.
    pub fn fold<'a>(&mut self, records: impl IntoIterator<Item = &'a Record>) {
        let mut sums = Sums::default();
        for record in records {
            self.fold_record(record, &[], &mut sums);
        }
        self.add(&mut sums);
    }

    /// Adds a record, except for bytes of the current day. These go to `sums`, because most reports of one batch share
    /// their names, and must be [added](UsageHistory::add) after the last record. `decoded` has the record's
    /// [reports](Outcome::reports) if they are decoded already; if it is empty, they are read from the record.
    pub fn fold_record(&mut self, record: &Record, decoded: &[CountedReport<'_>], sums: &mut Sums) {
        // Each record has its own dictionary, so the numbers of the previous one are no longer valid.
        sums.dimensions.iter_mut().for_each(|sums| sums.numbers.clear());
        if decoded.is_empty() {
            record.outcome.reports().iter().for_each(|report| self.count(report, sums));
        } else {
            decoded.iter().for_each(|report| self.count(report, sums));
        }

        let Outcome::Done(events) = &record.outcome else { return };
        for event in events {
            match event {
                Event::DayClosed(closed) => {
                    self.add(sums);
                    self.open_day(closed.calendar.today);
                }
                Event::ClusterInitialized { settings, calendar, .. } => {
                    self.set_retention(settings);
                    self.open_day(calendar.today);
                }
                Event::SettingsChanged { settings } => self.set_retention(settings),
                Event::TimeSet { wrong: Some(wrong), .. } => self.redate(*wrong),
                _other => {}
            }
        }
    }

    /// Returns a day's bytes by name. The result is empty if there was no usage.
    #[must_use]
    pub fn on(&self, day: Day, dimension: Dimension) -> Map<Name, u64> {
        self.names(day, dimension).cloned().unwrap_or_default()
    }

    /// Returns a day's bytes by name, or `None` if a closed day had none or is not kept.
    pub(super) fn names(&self, day: Day, dimension: Dimension) -> Option<&Map<Name, u64>> {
        if day == self.today {
            return Some(self.open[dimension as usize].bytes());
        }
        match self.days.get(&(day, dimension)) {
            None if dimension == Dimension::Index => self.archived_indexes.as_ref()?.get(&day),
            retained => retained,
        }
    }

    /// Samples the state's own counters if this record ends an hour or a day. `state` is the state after the record.
    pub fn read_counters(&mut self, record: &Record, state: &State) {
        self.hours.follow(record, state);
        self.pool_hours.follow(record, state);

        let Outcome::Done(events) = &record.outcome else { return };
        self.pools.follow(events, state);
        if state.rules.records_demand() {
            // Creating the empty archive turns archiving on.
            self.archived_indexes.get_or_insert_default();
        }

        if let [Event::DayClosed(closed)] | [Event::DayClosed(closed), Event::DaySettled { .. }, ..] = &events[..] {
            // Since rules version 7, `keep_days_of` below drops the old days, so `close` gets no limit of its own.
            let max_days =
                if state.rules.keeps_slave_usage_with_totals() { usize::MAX } else { self.retention_days as usize };
            self.slaves.close(closed.day, state, max_days);
        }
        if state.rules.keeps_slave_usage_with_totals()
            && matches!(events[..], [Event::DayClosed(_) | Event::RulesAdopted { .. }, ..])
        {
            self.slaves.keep_days_of(state);
        }
    }

    fn set_retention(&mut self, settings: &Settings) {
        self.retention_days = settings.retention_days;
    }

    /// Moves the current day to the other days.
    fn store_open_day(&mut self) {
        for (dimension, names) in Dimension::ALL.into_iter().zip(std::mem::take(&mut self.open)) {
            if !names.bytes().is_empty() {
                self.days.insert((self.today, dimension), names.bytes().clone());
            }
        }
    }

    /// Corrects the dates of days that were closed under a wrong clock.
    fn redate(&mut self, wrong: WrongDays) {
        // Usage that was stored under today's date came from the wrong clock too, so it must move with the rest.
        self.store_open_day();
        if let Some(archive) = &mut self.archived_indexes {
            // The loop below only works on `self.days`, so the affected days are first taken back out of the archive.
            for (day, names) in archive.clone().range(wrong.right_date(wrong.from)..) {
                self.days.insert((*day, Dimension::Index), names.clone());
                archive.remove(day);
            }
        }

        let keys: Vec<(Day, Dimension)> = self.days.keys().filter(|(day, _)| *day >= wrong.from).copied().collect();
        for (day, dimension) in keys {
            let names = self.days.remove(&(day, dimension)).unwrap_or_default();
            let sums = self.days.entry((wrong.right_date(day), dimension)).or_default();
            add(sums, names.iter().map(|(name, bytes)| (name, *bytes)));
        }
        self.slaves.forget_from(wrong.right_date(wrong.from));
    }

    /// Begins a new day, and drops or archives the days beyond the retention period.
    fn open_day(&mut self, today: Day) {
        self.store_open_day();
        self.today = today;
        self.open =
            Dimension::ALL.map(|dimension| self.days.remove(&(today, dimension)).map_or_default(OpenNames::new));

        let oldest = today.back(self.retention_days);
        // Drop an old day only while more than `retention_days` days are stored, so that a clock that jumps ahead
        // cannot delete the history. A day has a key for each dimension, so counting one dimension counts the days.
        let kept = self.days.keys().filter(|(_, dimension)| *dimension == Dimension::Sourcetype).count();
        let surplus = kept.saturating_sub(self.retention_days as usize);
        let keys = self.days.keys().copied().take_while(|(day, _)| *day < oldest).take(surplus * Dimension::ALL.len());
        for (day, dimension) in keys.collect::<Vec<_>>() {
            let names = self.days.remove(&(day, dimension)).unwrap_or_default();
            if dimension == Dimension::Index {
                self.archive_indexes(day, names);
            }
        }
    }

    fn archive_indexes(&mut self, day: Day, names: Map<Name, u64>) {
        let Some(archive) = &mut self.archived_indexes else { return };
        archive.insert(day, names);
        if archive.len() > MAX_DAYS as usize {
            *archive = archive.without_min().1;
        }
    }

    fn count(&mut self, counted_report: &CountedReport<'_>, sums: &mut Sums) {
        let rows = counted_report.report.rows.iter().filter(|row| row.bytes > 0);
        match counted_report.status {
            ReportStatus::Accepted => {
                let pool = if self.pools.is_counted() { counted_report.pool } else { None };
                rows.for_each(|row| sums.add(row, pool));
            }
            ReportStatus::Late(day) => {
                self.slaves.add_late(day, counted_report.report.slave, counted_report.bytes);
                for row in rows {
                    if let Some(pool) = counted_report.pool {
                        self.pools.add_late(day, pool, counted_report.report.slave, &row.sourcetype, row.bytes);
                    }
                    for dimension in Dimension::ALL {
                        add(self.days.entry((day, dimension)).or_default(), [(dimension.value(row).text(), row.bytes)]);
                    }
                }
            }
            ReportStatus::Duplicate | ReportStatus::Refused(_) => {}
        }
    }

    /// Adds the sums of the current day's reports.
    pub fn add(&mut self, sums: &mut Sums) {
        let sourcetypes = &sums.dimensions[Dimension::Sourcetype as usize].names;
        for sum in sums.pools.drain(..) {
            let (sourcetype, _) = &sourcetypes[sum.sourcetype];
            self.pools.add(sum.pool, sourcetype, sum.bytes);
        }

        for (names, sums) in self.open.iter_mut().zip(&mut sums.dimensions) {
            names.add(sums.names.drain(..));
        }
    }
}

/// Bytes by dimension and name, in the order in which the names came.
#[derive(Default)]
pub struct Sums {
    dimensions: [NameSums; Dimension::ALL.len()],
    /// Bytes by pool and sourcetype. A pair may occur more than once.
    pools: SmallVec<SourcetypeSum, 4>,
}

/// The bytes of one sourcetype in one pool.
struct SourcetypeSum {
    pool: PoolUid,
    /// An index into the names of the sourcetype dimension.
    sourcetype: usize,
    bytes: u64,
}

/// Bytes by name.
///
/// The list is never searched. A name is found by its number in the record's dictionary, or else by the hash of its
/// text. If both caches miss, it is appended, so a name may have several entries that must be summed.
#[derive(Default)]
struct NameSums {
    names: Vec<(Name, u64)>,
    /// The lookup cache. For each hash: the index of the last name that had it.
    slots: Vec<u16>,
    /// For each number in this record's dictionary, the name's index in `names` plus one, or 0 if it is not cached.
    numbers: Vec<u16>,
}

impl Sums {
    fn add(&mut self, row: &RowRef<'_>, pool: Option<PoolUid>) {
        let [sourcetypes, hosts, sources, indexes] = &mut self.dimensions;
        let sourcetype = sourcetypes.add(row.sourcetype, row.bytes);
        hosts.add(row.host, row.bytes);
        sources.add(row.source, row.bytes);
        indexes.add(row.index, row.bytes);

        let Some(pool) = pool else { return };
        let mut recent = self.pools.iter_mut().rev().take(RECENT_PAIRS);
        match recent.find(|sum| sum.pool == pool && sum.sourcetype == sourcetype) {
            Some(sum) => sum.bytes = sum.bytes.saturating_add(row.bytes),
            None => self.pools.push(SourcetypeSum { pool, sourcetype, bytes: row.bytes }),
        }
    }
}

impl NameSums {
    /// Adds to a name. Returns its index.
    fn add(&mut self, name: CodedText<'_>, bytes: u64) -> usize {
        let Some(number) = name.number() else { return self.add_by_text(&name, bytes) };
        if let Some(index) = self.numbers.get(number).and_then(|index| usize::from(*index).checked_sub(1)) {
            let sum = &mut self.names[index].1;
            *sum = sum.saturating_add(bytes);
            return index;
        }

        let index = self.add_by_text(&name, bytes);
        if number >= self.numbers.len() {
            self.numbers.resize(number + 1, 0);
        }
        self.numbers[number] = u16::try_from(index + 1).unwrap_or_default();
        index
    }

    /// Adds to a name that is found by its text. Returns its index.
    fn add_by_text(&mut self, name: &str, bytes: u64) -> usize {
        if self.slots.is_empty() && self.names.len() >= TABLE_THRESHOLD {
            self.slots = vec![0; SLOTS];
        }
        let slot = if self.slots.is_empty() {
            None
        } else {
            self.slots.get_mut((text_hash(name) >> (u64::BITS - SLOTS.ilog2())) as usize)
        };

        // The slot may be stale or belong to another name. Without a cache, only the first name is tried.
        let index = usize::from(slot.as_deref().copied().unwrap_or_default());
        if let Some((candidate, sum)) = self.names.get_mut(index)
            && **candidate == *name
        {
            *sum = sum.saturating_add(bytes);
            return index;
        }

        let index = self.names.len();
        if let (Some(slot), Ok(index)) = (slot, u16::try_from(index)) {
            *slot = index;
        }
        self.names.push((name.into(), bytes));
        index
    }
}

/// Returns the usage of a closed or current day by pool and stack, or `None` if the day is not kept.
#[must_use]
pub fn totals_on(state: &State, date: Day) -> Option<DayTotals> {
    if date == state.calendar.today { Some(day::totals(state)) } else { state.usage.days.get(&date).cloned() }
}

/// Returns the levels (current counts, such as shards) of all slaves that are still reporting, summed by name.
#[must_use]
pub fn levels(state: &State) -> Vec<(Name, u64)> {
    usage::levels(state).into_iter().map(|(name, value)| (name.into(), value)).collect()
}
