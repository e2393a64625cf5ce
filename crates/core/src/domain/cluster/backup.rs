//! Backups: how often nodes make them, whose turn it is, and what became of the last ones.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::settings::{self, ChangeSettings};
use crate::domain::event::Event;
use crate::domain::name::{Name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The shortest interval between two scheduled backups, in milliseconds.
const MIN_INTERVAL_MS: u64 = 60_000;
/// The longest one: a month.
const MAX_INTERVAL_MS: u64 = 31 * 24 * 3_600_000;
/// How many backups a node may keep.
const MAX_KEEP: u64 = 10_000;
/// How many good scheduled backups the cluster remembers, at most.
const MAX_REMEMBERED: u32 = 64;
/// How many backups a node keeps by default.
const DEFAULT_KEEP: u32 = 14;
/// The longest error that is recorded, in characters.
const MAX_ERROR_CHARS: usize = 300;
/// A backup that was begun longer ago than this has failed without a word: its node went down.
pub const MAX_BACKUP_MS: u64 = 6 * 3_600_000;

/// When scheduled backups are made, and what became of the last ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// The time between two scheduled backups, in milliseconds; 0: there are none.
    pub every_ms: u64,
    /// How many each node keeps.
    pub keep: u32,
    /// The node that makes one now, and since when.
    pub running: Option<(u64, Moment)>,
    /// The last one, good or not.
    pub last: Option<Backup>,
    /// The last one that was scheduled.
    pub last_scheduled: Option<Backup>,
    /// The one with the newest records that was read back without an error.
    pub good: Option<Backup>,
    /// The newest good scheduled backups, as many as are kept: the last record and the end of each, the oldest first.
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
    /// The last record that every kept backup has, so that it is in whichever is restored. `None` while fewer were made
    /// than are kept.
    #[must_use]
    pub fn covered(&self) -> Option<u64> {
        let full = self.kept.len() >= self.keep.min(MAX_REMEMBERED) as usize;
        self.kept.first().filter(|_| full).map(|(seq, _)| *seq)
    }

    /// When the last verified backup ended; with a schedule, the last scheduled one. A date after `now` is that of a wrong clock,
    /// and does not count.
    #[must_use]
    pub fn last_success(&self, now: Moment) -> Option<Moment> {
        if self.every_ms > 0 {
            self.kept.iter().map(|(_, ended)| *ended).rfind(|ended| *ended <= now)
        } else {
            self.good.as_ref().map(|good| good.ended).filter(|ended| *ended <= now)
        }
    }

    /// Puts other dates on all backups.
    pub(super) fn redate(&mut self, date: impl Fn(Moment) -> Moment) {
        for backup in [&mut self.last, &mut self.last_scheduled, &mut self.good].into_iter().flatten() {
            (backup.began, backup.ended) = (date(backup.began), date(backup.ended));
        }
        for (_, at) in self.kept.iter_mut().chain(&mut self.running) {
            *at = date(*at);
        }
    }

    /// The node that makes a backup now; `None` if it has taken too long.
    #[must_use]
    pub fn running(&self, now: Moment) -> Option<u64> {
        self.running.filter(|(_, began)| now < began.plus_ms(MAX_BACKUP_MS)).map(|(node, _)| node)
    }
}

/// A backup that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The node that it was made of.
    pub node: u64,
    /// When it began.
    pub began: Moment,
    /// When it ended.
    pub ended: Moment,
    /// Its last record.
    pub seq: u64,
    /// The size of its file in bytes.
    pub bytes: u64,
    /// What went wrong; empty if nothing did.
    pub error: Name,
    /// Whether it was scheduled.
    pub scheduled: bool,
}

/// A change of the schedule; absent fields stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSchedule {
    /// [`Backups::every_ms`]
    pub every_ms: Option<u64>,
    /// [`Backups::keep`]
    pub keep: Option<u32>,
}

/// Commands about backups. Grows only at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupCommand {
    /// A node begins a scheduled backup, unless another one is at it.
    Begin { node: u64 },
    /// A backup has ended, scheduled or not. [`Backup::ended`] is set here.
    End(Backup),
}

/// An event about backups. Grows only at the end.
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
    /// A backup ended, well or not.
    Ended(Box<Backup>),
}

/// Decides a command. A node that finds another one at work gets no event.
pub(in crate::domain) fn decide(state: &State, command: &BackupCommand) -> Result<Vec<Event>, Refusal> {
    match command {
        BackupCommand::Begin { .. } if state.backups.running(state.now).is_some() => Ok(vec![]),
        BackupCommand::Begin { node } => Ok(vec![Event::Backup(BackupEvent::Began { node: *node })]),
        BackupCommand::End(backup) => {
            check_range("record", backup.seq, 0, state.heads.seq)?;
            let error = backup.error.chars().take(MAX_ERROR_CHARS).collect::<String>().into();
            Ok(vec![Event::Backup(BackupEvent::Ended(Box::new(Backup { ended: state.now, error, ..backup.clone() })))])
        }
    }
}

/// Changes settings and the schedule together. Without a change there is no event.
///
/// # Errors
/// If a value is out of its range.
pub fn change(state: &State, change: &ChangeSettings, schedule: ChangeSchedule) -> Result<Vec<Event>, Refusal> {
    let mut events = settings::change(state, change)?;
    let Backups { every_ms, keep, .. } = *state.backups;
    let (new_every, new_keep) = (schedule.every_ms.unwrap_or(every_ms), schedule.keep.unwrap_or(keep));
    if new_every != 0 {
        check_range("backup_every_ms", new_every, MIN_INTERVAL_MS, MAX_INTERVAL_MS)?;
    }
    check_range("backup_keep", u64::from(new_keep), 1, MAX_KEEP)?;
    if (new_every, new_keep) != (every_ms, keep) {
        events.push(Event::Backup(BackupEvent::Scheduled { every_ms: new_every, keep: new_keep }));
    }
    Ok(events)
}

pub(in crate::domain) fn evolve(state: &mut State, event: &BackupEvent) {
    let now = state.now;
    let backups = Arc::make_mut(&mut state.backups);
    match event {
        BackupEvent::Scheduled { every_ms, keep } => (backups.every_ms, backups.keep) = (*every_ms, *keep),
        BackupEvent::Began { node } => backups.running = Some((*node, now)),
        BackupEvent::Ended(backup) => {
            if backup.scheduled {
                backups.running = backups.running.filter(|(node, _)| *node != backup.node);
                backups.last_scheduled = Some((**backup).clone());
                if backup.error.is_empty() {
                    backups.kept.push((backup.seq, backup.ended));
                    let most = backups.keep.min(MAX_REMEMBERED) as usize;
                    backups.kept.drain(..backups.kept.len().saturating_sub(most));
                }
            }
            if backup.error.is_empty() && backups.good.as_ref().is_none_or(|good| good.seq <= backup.seq) {
                backups.good = Some((**backup).clone());
            }
            backups.last = Some((**backup).clone());
        }
    }
}
