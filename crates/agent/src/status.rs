//! The summary that `agent status` shows.
//!
//! It is read from the files in the state directory, chiefly the spool.

use std::path::Path;

use quartermaster_types::api::{MissingReason, QuotaState, Timestamp};

use crate::budget::record::{GateState, Record};
use crate::counter::{self, CounterStatus};
use crate::error::AgentError;
use crate::machine::now_ms;
use crate::meter::backlog::Backlog;
use crate::meter::notices::Notices;
use crate::scan::missing::{IGNORED_PROBLEM, IGNORED_REMEDY, MissingData, MissingKind, MissingList};
use crate::spool;
use crate::spool::disk::Disk;
use crate::spool::kept::RetainedReports;
use crate::spool::state::total;

/// A summary of an agent's state directory.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct AgentStatus {
    /// The slave's id.
    pub slave: String,
    /// The slave's current epoch.
    pub epoch: String,
    /// The sequence of the next report.
    pub next_sequence: u64,
    /// How many files are tracked.
    pub files: usize,
    /// Reports that are not yet acknowledged.
    pub pending_reports: usize,
    /// Bytes that are measured but not yet acknowledged.
    pub pending_bytes: u64,
    /// Bytes that the cluster has counted since the spool was created.
    pub counted_bytes: u64,
    /// Bytes of reports that the cluster has refused for good.
    pub set_aside_bytes: u64,
    /// Bytes that were written before the agent began to watch their file, and were not counted because the cluster no
    /// longer accepted ordinary reports for their days.
    pub left_out_bytes: u64,
    /// Counted reports that are kept, because no backup of the cluster covers them yet.
    pub kept_reports: usize,
    /// The bytes in these reports.
    pub kept_bytes: u64,
    /// The time at which the cluster last provided the pools' usage.
    pub quotas_checked: Option<Timestamp>,
    /// What was wrong with the latest check of the quotas.
    pub quotas_problem: Option<String>,
    /// The pools of the agent's slaves. The list is empty if the last check was on an earlier license day.
    pub pools: Vec<PoolStatus>,
    /// The gate of each team.
    pub gates: Vec<GateStatus>,
    /// Why the gate's file is out of date, or why its command failed.
    pub gate_problem: Option<String>,
    /// The counters.
    pub counters: Vec<CounterStatus>,
    /// The watched paths whose usage is not counted.
    pub missing_data: Vec<MissingPath>,
    /// The growing files that are named like rotated logs, but are not counted.
    pub ignored_files: Vec<IgnoredFile>,
    /// The binary files that are skipped, because no watch names them.
    pub binary_files: Vec<String>,
    /// The watches that matched no file in the latest scan.
    pub unmatched_watches: Vec<String>,
}

/// A growing file that the agent has decided not to count.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct IgnoredFile {
    /// The file.
    pub path: String,
    /// The reason.
    pub problem: &'static str,
    /// What an operator can do.
    pub remedy: &'static str,
}

/// A watched path whose usage is not counted.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct MissingPath {
    /// The file or directory.
    pub path: String,
    /// Whether it is unreadable, or has a gap.
    pub reason: MissingReason,
    /// The earliest time at which the missing bytes were written.
    pub from: Timestamp,
    /// The latest such time that is known.
    pub to: Timestamp,
    /// The cause.
    pub problem: String,
    /// What an operator can do.
    pub remedy: &'static str,
}

impl MissingPath {
    fn new(data: MissingData) -> MissingPath {
        MissingPath {
            reason: if data.kind == MissingKind::Gap { MissingReason::Gap } else { MissingReason::Unreadable },
            from: Timestamp::from_millis(data.from_ms),
            to: Timestamp::from_millis(data.to_ms),
            remedy: data.remedy(),
            path: data.path,
            problem: data.reason,
        }
    }
}

/// A pool's usage on the current license day.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct PoolStatus {
    /// The pool's name.
    pub name: String,
    /// How the usage compares with the quota.
    pub state: QuotaState,
    /// Bytes used by all slaves of the pool.
    pub used_bytes: u64,
    /// The quota in bytes per day.
    pub quota_bytes: u64,
    /// The end of the license day.
    pub resets: Timestamp,
}

/// A team's gate.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct GateStatus {
    /// The team, or the slave if it does not belong to a team.
    pub name: String,
    /// The pool that the state depends on.
    pub pool: String,
    /// The state.
    pub state: GateState,
    /// The time at which the gate opens at the latest; `None` if it is open.
    pub until: Option<Timestamp>,
}

/// Reads the summary of a state directory; works while an agent uses it.
///
/// # Errors
/// Fails if there is no spool, or it is damaged.
pub fn status(state_dir: &Path) -> Result<AgentStatus, AgentError> {
    let disk = Disk::new(state_dir);
    let state = spool::peek(&disk)?
        .ok_or_else(|| AgentError::new(format!("no agent spool found in {}", state_dir.display())))?;

    let record = Record::read(&disk);
    let now_ms = now_ms();
    let pools = record.pools(now_ms).into_iter().flatten().map(|(name, pool)| PoolStatus {
        name: name.clone(),
        state: pool.state,
        used_bytes: pool.used_bytes,
        quota_bytes: pool.quota_bytes,
        resets: record.day_ends,
    });
    let gates = record.entries(now_ms).into_iter().map(|(name, entry)| GateStatus {
        pool: record.teams.get(&name).cloned().unwrap_or_default(),
        name,
        state: entry.state,
        until: (entry.state != GateState::Open).then_some(record.day_ends),
    });

    let counters = disk.read(counter::STATUS_FILE).ok().flatten().unwrap_or_default();
    let left_out_bytes = Backlog::open(disk.clone()).left_out_bytes();
    let missing = MissingList::open(&disk);
    let ignored_files = missing.ignored().map(|path| IgnoredFile {
        path: path.to_string_lossy().into_owned(),
        problem: IGNORED_PROBLEM,
        remedy: IGNORED_REMEDY,
    });
    let binary = state.files.iter().filter(|(id, _)| missing.is_binary(**id));
    let mut binary_files: Vec<String> = binary.map(|(_, file)| file.path().to_string_lossy().into_owned()).collect();
    binary_files.sort();
    let missing_data = missing.all().into_iter().map(MissingPath::new).collect();
    let unmatched_watches = Notices::open(disk.clone()).unmatched_watches().to_vec();
    // The size limit and the resending position do not affect the totals, so both are 0.
    let (kept_reports, kept_bytes) = RetainedReports::open(disk, 0, 0).totals();

    Ok(AgentStatus {
        pools: pools.collect(),
        gates: gates.collect(),
        quotas_checked: record.checked_ms.map(Timestamp::from_millis),
        quotas_problem: record.check_problem.clone(),
        gate_problem: record.file_problem.clone().or_else(|| record.command_problem.clone()),
        counters: serde_json::from_slice(&counters).unwrap_or_default(),
        missing_data,
        ignored_files: ignored_files.collect(),
        binary_files,
        unmatched_watches,
        kept_reports,
        kept_bytes,
        next_sequence: state.next,
        files: state.files.iter().filter(|(id, tracked)| !id.is_content() && tracked.gone_ms.is_none()).count(),
        pending_reports: state.slaves().map(|(_, slave)| slave.sealed.len() + usize::from(slave.open.is_some())).sum(),
        pending_bytes: state.pending_bytes(),
        counted_bytes: total(state.slaves().map(|(_, slave)| slave.counted_bytes)),
        // The spool includes the left-out bytes in this total, but the status shows them separately.
        set_aside_bytes: total(state.slaves().map(|(_, slave)| slave.set_aside_bytes)).saturating_sub(left_out_bytes),
        left_out_bytes,
        slave: state.slave,
        epoch: state.epoch,
    })
}
