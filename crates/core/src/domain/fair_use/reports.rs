//! Per-account limits on usage reports: bytes, report ids and new slaves.
//!
//! The cluster must remember report ids to detect duplicates. Reports arrive in batches, one for each intent.
//! `Admission` checks them while the intent is decided, and `count` updates the counters when it is applied.
//!
//! An account that is scoped to a slave is subject to the per-slave limits. It has its own counters, so no other
//! account can use up its allowance. An account with no scope, or with a pattern, has the same limits for each
//! slave, and higher limits for all of its slaves combined.

use std::collections::{BTreeMap, BTreeSet};

use super::Limit;
use crate::domain::engine::record::{Outcome, Record};
use crate::domain::name::{Map, Name, SlaveId};
use crate::domain::slave::{ReportRefusal, ReportStatus, Slave};
use crate::domain::state::State;
use crate::domain::usage::backlog::result_of;
use crate::domain::usage::report::{CountedReport, ReportRef};

/// Maximum number of bytes per slave and day (8 PiB). Clients that parse JSON numbers as doubles get exact values up to
/// this limit.
pub const MAX_BYTES_PER_SLAVE: u64 = 1 << 53;
/// Maximum number of bytes that an unscoped account reports in a day: 1 TiB for each of a million slaves. A day's usage
/// can be reported on that day and the next three, so one account can add at most 2^62 bytes to its 64-bit total.
pub const MAX_BYTES_PER_ACCOUNT: u64 = 1 << 60;
/// Maximum number of report ids of one slave in an hour: ten a second.
pub const MAX_IDS_PER_SLAVE: u32 = 36_000;
/// Maximum number of report ids of an unscoped account in an hour.
pub const MAX_IDS_PER_ACCOUNT: u32 = 1_000_000;
/// Maximum number of report ids in the cluster. An id is kept for two hours, which overlap at most three clock hours.
/// One account can therefore hold three times its hourly limit, which leaves room for the others.
pub const MAX_IDS: usize = 4 * MAX_IDS_PER_ACCOUNT as usize;
/// Number of slaves in the cluster below which accounts may add slaves without limit.
pub const MAX_SLAVES: u64 = 2_000_000;
/// Maximum number of slaves that an account may add per day once the cluster has reached [`MAX_SLAVES`].
pub const MAX_EXTRA_SLAVES: u64 = 10_000;

const HOUR_MS: u64 = 3_600_000;

/// Checks the reports of one intent against the account's limits. The state changes only after the last report, so this
/// tracks what the earlier ones consumed.
pub(in crate::domain) struct Admission<'s, 'a> {
    state: &'s State,
    user: Name,
    is_single_slave: bool,
    /// Number of reports in the intent.
    reports: usize,
    /// The account's remaining allowance before this intent.
    bytes_left: u64,
    /// The bytes of this intent that have been admitted so far.
    bytes: u64,
    /// The slave and bytes of each admitted report. They are summed into `by_slave` only when a slave may be near its
    /// limit, which does not happen in normal use.
    unsummed: Vec<(&'a str, u64)>,
    by_slave: BTreeMap<&'a str, u64>,
    /// Report ids by slave, with their total under an empty GUID.
    ids: BTreeMap<&'a str, u32>,
    slaves_left: usize,
    new_slaves: BTreeSet<&'a str>,
}

impl<'s, 'a> Admission<'s, 'a> {
    /// Returns `None` under rules without these limits.
    pub(in crate::domain) fn new(state: &'s State, user: &Name, is_single_slave: bool, reports: usize) -> Option<Self> {
        if !state.rules.has_account_limits() {
            return None;
        }

        let spent = state.fair_use.spent(user);
        let max_bytes = if is_single_slave { MAX_BYTES_PER_SLAVE } else { MAX_BYTES_PER_ACCOUNT };
        let slaves_left =
            MAX_SLAVES.saturating_sub(state.slaves.len() as u64) + MAX_EXTRA_SLAVES.saturating_sub(spent.extra_slaves);
        Some(Admission {
            state,
            user: user.clone(),
            is_single_slave,
            reports,
            bytes_left: max_bytes.saturating_sub(spent.usage_bytes),
            bytes: 0,
            unsummed: Vec::with_capacity(if reports > 1 { reports } else { 0 }),
            by_slave: BTreeMap::new(),
            ids: BTreeMap::new(),
            slaves_left: usize::try_from(slaves_left).unwrap_or(usize::MAX),
            new_slaves: BTreeSet::new(),
        })
    }

    /// Admits an otherwise valid report of `bytes` bytes. `slave` is `None` for a new slave.
    pub(in crate::domain) fn admit(
        &mut self,
        slave: Option<&Slave>,
        report: &ReportRef<'a>,
        bytes: u64,
    ) -> Result<(), ReportRefusal> {
        // This report could never be admitted, so it must not be refused with a reason that suggests retrying.
        if bytes > MAX_BYTES_PER_SLAVE {
            return Err(ReportRefusal::Overflow);
        }
        if self.bytes + bytes > self.bytes_left || !self.fits_slave(slave, report.slave, bytes) {
            return Err(ReportRefusal::TooManyBytes);
        }

        // New slaves are only tracked if this intent has enough reports to reach the limit.
        let adds_slave = slave.is_none() && self.slaves_left < self.reports && !self.new_slaves.contains(report.slave);
        if adds_slave && self.new_slaves.len() >= self.slaves_left {
            return Err(ReportRefusal::TooManySlaves);
        }
        if report.sequence.is_none() {
            self.admit_id(report.slave)?;
        }

        if adds_slave {
            self.new_slaves.insert(report.slave);
        }
        self.bytes += bytes;
        if self.reports > 1 {
            self.unsummed.push((report.slave, bytes));
        }
        Ok(())
    }

    /// Returns true if the slave stays within its daily limit. Usually that is so even if all bytes of the intent were
    /// its own, and they need not be summed by slave.
    fn fits_slave(&mut self, slave: Option<&Slave>, id: &str, bytes: u64) -> bool {
        // For an account with a single slave, `bytes_left` already enforces this limit. The slave's own total is
        // ignored, because other accounts can add to it.
        let used = match slave {
            Some(slave) if !self.is_single_slave => slave.used.on(self.state.calendar.today),
            Some(_) | None => 0,
        };
        let left = MAX_BYTES_PER_SLAVE.saturating_sub(used);
        if self.bytes + bytes <= left {
            return true;
        }

        for (id, bytes) in self.unsummed.drain(..) {
            *self.by_slave.entry(id).or_default() += bytes;
        }
        self.by_slave.get(id).copied().unwrap_or(0) + bytes <= left
    }

    fn admit_id(&mut self, slave: &'a str) -> Result<(), ReportRefusal> {
        let counts = &self.state.fair_use;
        let stored = |slave: &str| {
            // The counts of another hour stay in the state until they are next updated.
            if counts.hour != self.state.now.0 / HOUR_MS {
                return 0;
            }
            counts.ids.get(&(self.user.clone(), SlaveId::from(slave))).copied().unwrap_or(0)
        };

        let total = *self.ids.entry("").or_insert_with(|| stored(""));
        let own = self.ids.entry(slave).or_insert_with(|| stored(slave));
        if total >= MAX_IDS_PER_ACCOUNT || *own >= MAX_IDS_PER_SLAVE {
            return Err(ReportRefusal::TooManyReportIds);
        }
        *own += 1;
        self.ids.insert("", total + 1);
        Ok(())
    }
}

/// The amounts that a record's reports add to their account's counters.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::domain) struct ReportTotals {
    pub(super) bytes: u64,
    pub(super) extra_slaves: u64,
    pub(super) reached: Option<Limit>,
}

/// Adds up the reports of a record that was just applied, and counts their ids. `decoded` has the reports of
/// [`Outcome::Counted`]; `slaves_before` is the number of slaves before the record.
pub(in crate::domain) fn count(
    state: &mut State,
    record: &Record,
    decoded: &[CountedReport<'_>],
    slaves_before: usize,
) -> ReportTotals {
    let mut sum = ReportTotals::default();
    if !state.rules.has_account_limits() {
        return sum;
    }

    sum.extra_slaves = (state.slaves.len() as u64).saturating_sub(MAX_SLAVES.max(slaves_before as u64));
    let mut ids = 0;
    let mut add = |counted: &CountedReport<'_>| match &counted.status {
        ReportStatus::Accepted | ReportStatus::Late(_) => {
            sum.bytes = sum.bytes.saturating_add(counted.bytes);
            if counted.report.sequence.is_none() {
                count_ids(state, &record.actor.user, counted.report.slave, 1);
                ids += 1;
            }
        }
        ReportStatus::Refused(ReportRefusal::TooManyBytes) => sum.reached = Some(Limit::UsageBytes),
        ReportStatus::Refused(ReportRefusal::TooManyReportIds) => sum.reached = Some(Limit::ReportIds),
        ReportStatus::Refused(ReportRefusal::TooManySlaves) => sum.reached = Some(Limit::NewSlaves),
        ReportStatus::Refused(_) | ReportStatus::Duplicate => {}
    };

    if matches!(record.outcome, Outcome::Counted(_)) {
        decoded.iter().for_each(&mut add);
    } else {
        for report in record.outcome.events().iter().filter_map(result_of) {
            add(&CountedReport::from(report));
        }
    }

    if ids > 0 {
        count_ids(state, &record.actor.user, "", ids);
    }
    sum
}

fn count_ids(state: &mut State, user: &Name, slave: &str, ids: u32) {
    let counts = &mut state.fair_use;
    let hour = state.now.0 / HOUR_MS;
    if counts.hour != hour {
        counts.hour = hour;
        counts.ids = Map::new();
    }
    *counts.ids.entry((user.clone(), slave.into())).or_default() += ids;
}
