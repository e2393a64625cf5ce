//! Applies counted reports to the state: to their slaves, the day, the pools, and the related indexes.
//!
//! The result of each report has already been decided. Duplicates are recognized by a report's sequence number within
//! its epoch or, if it has none, by its id.

use std::sync::Arc;

use super::day::PoolUsage;
use super::report::{CountedReport, ReportRef};
use super::{id_hash, late, level, placement, sequence};
use crate::domain::accounting::correction::estimate;
use crate::domain::accounting::{earlier_day_reported, forgotten};
use crate::domain::license::stack::DayCounter;
use crate::domain::name::{Name, SlaveId, is_name};
use crate::domain::pool::PoolUid;
use crate::domain::rules::Rules;
use crate::domain::slave::spelling::is_uuid;
use crate::domain::slave::{Epochs, PoolBytes, REPORT_ID_MEMORY_MS, Range, ReportStatus, Slave};
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// The effects of a counted report on state other than the slave's own entry.
#[derive(Default)]
struct SlaveChange {
    /// Pools that the slave used on an earlier day, and whose indexes must no longer list it.
    left_pools: Vec<Option<PoolUid>>,
    /// True if this is the slave's first usage in this pool today.
    is_new_in_pool: bool,
    /// The id of the slave's placement history before the report, or `None` for a new slave.
    placement: Option<u64>,
    /// True if the slave changed pools or was placed in a pool for the first time.
    changed_pool: bool,
    /// True if this is the slave's first usage today.
    is_first_today: bool,
}

/// Applies counted reports to the state.
pub(in crate::domain) fn apply_reports(state: &mut State, reports: &[CountedReport<'_>]) {
    let mut usage = PoolUsage::default();
    for counted in reports {
        apply_report(state, counted, &mut usage);
    }
    usage.flush(state);

    let today = state.calendar.today;
    if estimate::exist_on(state, today) {
        for counted in reports.iter().filter(|counted| counted.status == ReportStatus::Accepted) {
            estimate::reported(state, today, counted.report.slave, counted.pool, counted.bytes);
        }
    }
}

/// Applies the result of one report, except for the totals that are accumulated in `usage`. Takes O(log n) time for n
/// slaves.
fn apply_report<'a>(state: &mut State, counted: &'a CountedReport<'_>, usage: &mut PoolUsage<'a>) {
    let (day, is_today) = match counted.status {
        ReportStatus::Accepted => (state.calendar.today, true),
        ReportStatus::Late(day) => (day, false),
        ReportStatus::Duplicate => return touch(state, counted),
        ReportStatus::Refused(_) => return,
    };

    update_slave(state, counted, day, is_today);
    if is_today {
        usage.add(state, counted);
    } else {
        late::count(state, day, counted.pool, &counted.stack, counted.bytes);
        earlier_day_reported(state, day, counted.report.slave, counted.pool, counted.bytes);
    }
}

/// Applies a counted report to its slave, which is created if it is new.
#[inline]
pub(super) fn update_slave(state: &mut State, counted: &CountedReport<'_>, day: Day, is_today: bool) {
    let report = &counted.report;
    let now = state.now;
    if report.sequence.is_none() {
        remember_id(state, report);
    }

    let rules = state.rules;
    let mut has_levels = !report.levels.is_empty();
    let mut before = None;
    let change = if let Some(slave) = state.slaves.reporter_mut(counted) {
        has_levels |= !slave.levels.is_empty();
        if has_levels {
            before = Some(Arc::clone(slave));
        }

        let slave = Arc::make_mut(slave);
        let change = SlaveChange { placement: Some(slave.placement), ..SlaveChange::default() };
        slave.add_report(counted, rules, now, day, is_today, change)
    } else {
        let id = SlaveId::from(report.slave);
        let mut slave = Slave::new(&id, now);
        let change = SlaveChange { changed_pool: true, ..SlaveChange::default() };
        let change = slave.add_report(counted, rules, now, day, is_today, change);
        state.slaves.add(id, Arc::new(slave));
        change
    };

    if change.is_first_today && state.rules.labels_slaves_by_host() {
        label_by_host(state, report);
    }
    if has_levels {
        level::reported(state, before.as_deref(), counted);
    }
    update_pool(state, report.slave, counted.pool, day, &change);
    if !is_today && state.rules.places_slaves_by_late_reports() {
        place_today(state, report.slave);
    }
}

/// Records the pool that a slave is in today. One that only reports earlier days would otherwise stay in the pool of its
/// first report. A backlog may request an outdated pool, so the slave's stored request counts.
#[cold]
fn place_today(state: &mut State, id: &str) {
    let Some(slave) = state.slaves.get(id) else { return };
    let pool = placement::pool_of(state, id, &slave.requested_pool).map(|pool| pool.uid);
    let placement = Some(slave.placement);
    if slave.pool == pool && !placement::is_outdated(state, placement, pool) {
        return;
    }

    if let Some(slave) = state.slaves.get_mut(id) {
        Arc::make_mut(slave).pool = pool;
    }
    let change = SlaveChange { placement, changed_pool: true, ..SlaveChange::default() };
    update_pool(state, id, pool, state.calendar.today, &change);
}

impl Slave {
    /// Creates a slave whose first report arrives at `now`.
    pub fn new(id: &SlaveId, now: Moment) -> Slave {
        Slave {
            id: id.clone(),
            label: id.clone(),
            first_report: now,
            last_report: now,
            used: DayCounter::default(),
            by_pool: PoolBytes::new(),
            disallowed: DayCounter::default(),
            pool: None,
            requested_pool: Name::default(),
            placement: 0,
            epochs: Epochs::new(),
            closed_epochs: Vec::new(),
            levels: Vec::new(),
        }
    }

    /// Returns true if this is the epoch of the slave's last report.
    pub(in crate::domain) fn is_latest(&self, epoch: &str) -> bool {
        self.epochs.last().is_some_and(|latest| latest.is(epoch))
    }

    /// Adds a counted report to the slave.
    fn add_report(
        &mut self,
        counted: &CountedReport<'_>,
        rules: Rules,
        now: Moment,
        day: Day,
        is_today: bool,
        mut change: SlaveChange,
    ) -> SlaveChange {
        let ReportRef { sequence, epoch, pool: requested, .. } = &counted.report;
        self.last_report = now;
        if let Some(sequence) = *sequence {
            sequence::mark_counted(&mut self.epochs, epoch, sequence, now);
            if rules.refuses_doubtful_reports()
                && let Some(latest) = self.epochs.last_mut()
                && latest.highest == sequence
            {
                latest.highest_bytes = Some(counted.bytes);
            }
        }
        if is_today {
            self.add_usage(counted, day, &mut change);
        }

        // A late report describes an earlier day, so its pool is only the current one for a new slave.
        let is_new_slave = change.placement.is_none();
        if is_today || is_new_slave {
            change.changed_pool |= self.pool != counted.pool;
            self.pool = counted.pool;
            // Most slaves do not request a pool. Skip the comparison in that case, because comparing empty strings is
            // slow on some CPUs: their pointers are dangling.
            let are_both_empty = requested.is_empty() && self.requested_pool.is_empty();
            if !are_both_empty && *self.requested_pool != **requested {
                self.requested_pool = requested.text().into();
            }
        }
        change
    }

    /// Adds a report to the slave's usage for today, first clearing any per-pool usage left over from an earlier day.
    fn add_usage(&mut self, counted: &CountedReport<'_>, today: Day, change: &mut SlaveChange) {
        if self.used.day != today {
            let before = std::mem::take(&mut self.by_pool);
            change.left_pools = before.into_iter().map(|(pool, _)| pool).filter(|pool| *pool != counted.pool).collect();
        }

        change.is_first_today = self.used.on(today) == 0;
        self.used.add(today, counted.bytes);
        if counted.disallowed > 0 {
            self.disallowed.add(today, counted.disallowed);
        }

        if let Some((_, bytes)) = self.by_pool.iter_mut().find(|(pool, _)| *pool == counted.pool) {
            *bytes += counted.bytes;
        } else {
            self.by_pool.push((counted.pool, counted.bytes));
            change.is_new_in_pool = true;
        }
    }
}

/// If a slave is known only by a UUID and its report names exactly one host, uses that host as the slave's label.
#[cold]
fn label_by_host(state: &mut State, report: &ReportRef<'_>) {
    // A report with this many rows may be squashed, which merges its rows and drops their hosts. Skip it, because the
    // hosts may be missing now but present when the record is replayed, and both cases must give the same result.
    if report.rows.len() > state.settings.squash_threshold as usize {
        return;
    }

    let Some(host) = report.rows.first().map(|row| row.host.text()) else { return };
    if is_name(host)
        && report.rows.iter().all(|row| row.host.text() == host)
        && let Some(slave) = state.slaves.get_mut(report.slave)
        && slave.label == slave.id
        && is_uuid(&slave.id)
    {
        Arc::make_mut(slave).label = host.into();
    }
}

/// Updates the indexes from pools to slaves, and the slave's placement history.
fn update_pool(state: &mut State, slave: &str, pool: Option<PoolUid>, day: Day, change: &SlaveChange) {
    for pool in &change.left_pools {
        state.placements.pool_users.remove(&(*pool, SlaveId::from(slave).into()));
    }
    if change.is_new_in_pool {
        state.placements.pool_users.insert((pool, SlaveId::from(slave).into()));
    }
    // Editing a pool's members can leave the placement history ending in another pool than the one that the slave
    // reports to. For speed, only the slave's first report of the day in each pool checks for that.
    let has_moved =
        change.changed_pool || (change.is_new_in_pool && placement::is_outdated(state, change.placement, pool));
    if !has_moved {
        return;
    }

    if pool.is_none() {
        state.placements.orphans.insert(slave.into());
    } else {
        state.placements.orphans.remove(slave);
    }

    let number = state.placements.histories.continue_with(change.placement, day, pool);
    if let Some(slave) = state.slaves.get_mut(slave)
        && (slave.placement != number || change.placement.is_none())
    {
        Arc::make_mut(slave).placement = number;
    }
}

/// Updates the time of the slave's last report, if a duplicate counts as a sign of life.
fn touch(state: &mut State, counted: &CountedReport<'_>) {
    // A script whose numbering has restarted is billed nothing, so it must fall silent. However, a script may repeat one
    // report to keep its levels from lapsing.
    let slave = state.slaves.find(counted.slot, counted.report.slave).slave;
    if state.rules.needs_new_reports() && slave.is_none_or(|slave| level::of_slave(state, slave).is_empty()) {
        return;
    }

    let now = state.now;
    if let Some(slave) = state.slaves.reporter_mut(counted)
        && slave.last_report != now
    {
        let before = (!slave.levels.is_empty()).then(|| Arc::clone(slave));
        Arc::make_mut(slave).last_report = now;
        if before.is_some() {
            level::reported(state, before.as_deref(), counted);
        }
    }
}

fn remember_id(state: &mut State, report: &ReportRef<'_>) {
    // Removing up to two expired ids for each new one lets the table shrink, without a long pause.
    state.report_ids.forget_stale(state.now, 2);
    let id = id_hash(report.slave, &report.report_id);
    // The id must be remembered for an hour after the report's timestamp, which may be up to an hour in the future. The
    // table keeps an id for an hour after the time given here, so pass the latest possible timestamp.
    state.report_ids.insert(id, state.now.plus_ms(REPORT_ID_MEMORY_MS));
    debug_assert!(state.report_ids.is_consistent(), "each report id has one time");
}

pub(in crate::domain) fn gap_closed(state: &mut State, slave: &SlaveId, epoch: &Name, range: Range) {
    let slave = state.slaves.get_mut(slave).expect("a gap closes in a slave that reported");
    sequence::close_gap(&mut Arc::make_mut(slave).epochs, epoch, range);
}

pub(in crate::domain) fn epoch_closed(state: &mut State, slave: &SlaveId, epoch: &Name) {
    forgotten::epoch_closing(state, slave);
    let slave = Arc::make_mut(state.slaves.get_mut(slave).expect("an epoch closes in a slave that reported"));
    sequence::close_epoch(&mut slave.epochs, &mut slave.closed_epochs, epoch);
}
