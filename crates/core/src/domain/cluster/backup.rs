//! The backup schedule, and the results of recent backups.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::settings::{self, ChangeSettings};
use crate::domain::event::Event;
use crate::domain::name::{Name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Minimum interval between scheduled backups.
const MIN_INTERVAL_MS: u64 = 60_000;
/// Maximum interval between scheduled backups.
const MAX_INTERVAL_MS: u64 = 31 * 24 * 3_600_000;
/// Maximum number of backups that a node can be configured to keep.
const MAX_KEEP: u64 = 10_000;
/// Maximum number of successful scheduled backups that the cluster remembers.
const MAX_REMEMBERED: u32 = 64;
const DEFAULT_KEEP: u32 = 14;
/// Maximum length of a recorded error.
const MAX_ERROR_CHARS: usize = 300;
/// A backup that has run for longer than this is considered failed, because its node has probably gone down.
pub const MAX_BACKUP_MS: u64 = 6 * 3_600_000;

/// The backup schedule, and the results of recent backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// Interval between scheduled backups, or 0 if none are scheduled.
    pub every_ms: u64,
    /// Number of backups that each node keeps.
    pub keep: u32,
    /// The node that is making a backup, and when it started.
    pub running: Option<(u64, Moment)>,
    /// The most recent backup, whether or not it succeeded.
    pub last: Option<Backup>,
    /// The most recent scheduled backup.
    pub last_scheduled: Option<Backup>,
    /// The successful backup that reaches furthest into the journal.
    pub good: Option<Backup>,
    /// The last record and end time of each successful scheduled backup that is still kept, oldest first.
    pub kept: Vec<(u64, Moment)>,
}

impl Default for Backups {
    fn default() -> Backups {
        Backups {
            every_ms: 0,
            keep: DEFAULT_KEEP,
            running: None,
            last: None,
            last_scheduled: None,
            good: None,
            kept: Vec::new(),
        }
    }
}

impl Backups {
    /// Returns the last record that is contained in every kept backup, or `None` until `keep` backups have been made.
    #[must_use]
    pub fn covered(&self) -> Option<u64> {
        if self.kept.len() < self.keep.min(MAX_REMEMBERED) as usize {
            return None;
        }
        self.kept.first().map(|(seq, _)| *seq)
    }

    /// Returns when the last successful backup ended. If there is a schedule, only scheduled backups count. Times after
    /// `now` come from a wrong clock and are ignored.
    #[must_use]
    pub fn last_success(&self, now: Moment) -> Option<Moment> {
        if self.every_ms > 0 {
            self.kept.iter().map(|(_, ended)| *ended).rfind(|ended| *ended <= now)
        } else {
            self.good.as_ref().map(|good| good.ended).filter(|ended| *ended <= now)
        }
    }

    /// Adjusts the times of all backups after cluster time was set back.
    pub(super) fn redate(&mut self, date: impl Fn(Moment) -> Moment) {
        for backup in [&mut self.last, &mut self.last_scheduled, &mut self.good].into_iter().flatten() {
            backup.began = date(backup.began);
            backup.ended = date(backup.ended);
        }
        for (_, at) in self.kept.iter_mut().chain(&mut self.running) {
            *at = date(*at);
        }
    }

    /// Returns the node that is making a backup, unless it has exceeded [`MAX_BACKUP_MS`].
    #[must_use]
    pub fn running(&self, now: Moment) -> Option<u64> {
        self.running.filter(|(_, began)| now < began.plus_ms(MAX_BACKUP_MS)).map(|(node, _)| node)
    }
}

/// A backup that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The node that was backed up.
    pub node: u64,
    /// The start time.
    pub began: Moment,
    /// The end time.
    pub ended: Moment,
    /// The position of the last record.
    pub seq: u64,
    /// The size of the backup file.
    pub bytes: u64,
    /// The error message, or empty on success.
    pub error: Name,
    /// True if it was scheduled.
    pub scheduled: bool,
}

/// A change of the schedule. Absent fields are left unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSchedule {
    /// [`Backups::every_ms`]
    pub every_ms: Option<u64>,
    /// [`Backups::keep`]
    pub keep: Option<u32>,
}

/// Commands about backups. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupCommand {
    /// Starts a scheduled backup, unless another node is already making one.
    Begin { node: u64 },
    /// A backup has ended, scheduled or not. The sender's [`Backup::ended`] is replaced with the cluster's time.
    End(Backup),
}

/// An event about backups. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    /// The schedule changed.
    Scheduled {
        /// [`Backups::every_ms`]
        every_ms: u64,
        /// [`Backups::keep`]
        keep: u32,
    },
    /// A node began a scheduled backup.
    Began { node: u64 },
    /// A backup succeeded or failed.
    Ended(Box<Backup>),
}

/// Decides a backup command. `Begin` produces no event while another backup is running.
pub(in crate::domain) fn decide(state: &State, command: &BackupCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        BackupCommand::Begin { .. } if state.backups.running(state.now).is_some() => Ok(vec![]),
        BackupCommand::Begin { node } => Ok(vec![Event::Backup(BackupEvent::Began { node: *node })]),
        BackupCommand::End(backup) => {
            check_range(Word::RECORD, backup.seq, 0, state.heads.seq)?;
            let error = backup.error.chars().take(MAX_ERROR_CHARS).collect::<String>().into();
            Ok(vec![Event::Backup(BackupEvent::Ended(Box::new(Backup { ended: state.now, error, ..backup.clone() })))])
        }
    }
}

/// Changes settings and the schedule together. Produces no event if nothing changes.
///
/// # Errors
/// Returns an error if a value is out of its range.
pub fn change(state: &State, change: &ChangeSettings, schedule: ChangeSchedule) -> Result<Vec<Event>, Refusal> {
    let mut events = settings::change(state, change)?;
    let Backups { every_ms, keep, .. } = *state.backups;
    let new_every = schedule.every_ms.unwrap_or(every_ms);
    let new_keep = schedule.keep.unwrap_or(keep);
    if new_every != 0 {
        check_range(Word::BACKUP_EVERY_MS, new_every, MIN_INTERVAL_MS, MAX_INTERVAL_MS)?;
    }
    check_range(Word::BACKUP_KEEP, u64::from(new_keep), 1, MAX_KEEP)?;

    if (new_every, new_keep) != (every_ms, keep) {
        events.push(Event::Backup(BackupEvent::Scheduled { every_ms: new_every, keep: new_keep }));
    }
    Ok(events)
}

pub(in crate::domain) fn evolve(state: &mut State, event: &BackupEvent) {
    let now = state.now;
    let backups = Arc::make_mut(&mut state.backups);
    match event {
        BackupEvent::Scheduled { every_ms, keep } => {
            backups.every_ms = *every_ms;
            backups.keep = *keep;
        }
        BackupEvent::Began { node } => backups.running = Some((*node, now)),
        BackupEvent::Ended(backup) => record_end(backups, backup),
    }
}

fn record_end(backups: &mut Backups, backup: &Backup) {
    let has_succeeded = backup.error.is_empty();
    if backup.scheduled {
        backups.running = backups.running.filter(|(node, _)| *node != backup.node);
        backups.last_scheduled = Some(backup.clone());
        if has_succeeded {
            backups.kept.push((backup.seq, backup.ended));
            let limit = backups.keep.min(MAX_REMEMBERED) as usize;
            backups.kept.drain(..backups.kept.len().saturating_sub(limit));
        }
    }

    if has_succeeded && backups.good.as_ref().is_none_or(|good| good.seq <= backup.seq) {
        backups.good = Some(backup.clone());
    }
    backups.last = Some(backup.clone());
}
