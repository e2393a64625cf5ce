//! The state of all jobs, with its indexes.

use std::sync::Arc;

use super::limits::SeatLimits;
use super::{Job, Stage};
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::{Day, Moment};

/// All jobs, and the limits that licenses set for them. Empty before the first one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Jobs {
    /// The last id given to a job.
    pub last: u64,
    /// Running and queued jobs, and finished jobs whose result is still kept.
    pub jobs: Map<u64, Arc<Job>>,
    /// Sessions that end when their jobs do, and whether ended jobs are ignored.
    pub closing: Map<u64, bool>,
    /// By seat type: bytes that audited jobs have read on a license day.
    pub audited: Map<Name, (Day, u64)>,
    /// License limits other than seats and workers, by seat type.
    pub limits: Map<Name, SeatLimits>,

    /// Jobs by key. This field and those below are derived from the ones above.
    pub keys: Map<Name, u64>,
    /// Jobs by session.
    pub by_session: Set<(u64, u64)>,
    /// The times at which running jobs end and the results of finished jobs expire.
    pub deadlines: Set<(Moment, u64)>,
    /// Number of running or queued legal holds, by seat type.
    pub holds: Map<Name, u64>,
    /// Number of jobs per user, including finished jobs whose result is still kept.
    pub per_user: Map<Name, u64>,
}

impl Jobs {
    /// Returns true if there were never any jobs or limits, in which case checkpoints omit the chunk.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.last == 0 && self.limits.is_empty()
    }

    /// Returns a job by its key.
    #[must_use]
    pub fn by_key(&self, key: &str) -> Option<&Job> {
        self.jobs.get(self.keys.get(key)?).map(AsRef::as_ref)
    }

    /// Returns a session's jobs in the order in which they were submitted, including ended ones that are still kept.
    pub fn of_session(&self, session: u64) -> impl Iterator<Item = &Job> {
        let ids = self.by_session.range((session, 0)..=(session, u64::MAX));
        ids.filter_map(|(_, id)| self.jobs.get(id)).map(AsRef::as_ref)
    }

    /// Returns a session's running and queued jobs.
    pub fn open_of(&self, session: u64) -> impl Iterator<Item = &Job> {
        self.of_session(session).filter(|job| job.is_open())
    }

    /// Returns the number of running jobs in a session.
    #[must_use]
    pub fn running(&self, session: u64) -> usize {
        self.of_session(session).filter(|job| job.stage == Stage::Running).count()
    }
}
