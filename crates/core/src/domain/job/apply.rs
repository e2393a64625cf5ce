//! Applies job events to the state. This cannot fail, because all checks were made before the event was written.
//!
//! Two totals are maintained for the limits in licenses: the bytes that jobs of an audited seat type have read today,
//! and the number of unfinished legal holds.

use std::sync::Arc;

use super::state::Jobs;
use super::{Job, JobEvent, Kind, RESULT_MS, Stage, limits};
use crate::domain::name::{Map, Name};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Applies a job event.
pub(in crate::domain) fn evolve(state: &mut State, event: &JobEvent) {
    let now = state.now;
    if let JobEvent::Asked { job } = event
        && job.kind == Kind::Processing
        && state.seats.types.get(&job.seat_type).is_some_and(|seat_type| seat_type.audited)
    {
        let today = state.calendar.today;
        let read = limits::audited(state, &job.seat_type);
        let read = read.saturating_add(job.bytes);
        Arc::make_mut(&mut state.jobs).audited.insert(job.seat_type.clone(), (today, read));
    }

    let jobs = Arc::make_mut(&mut state.jobs);
    match event {
        JobEvent::Asked { job } => {
            jobs.last = jobs.last.max(job.id);
            put(jobs, (**job).clone());
        }
        JobEvent::Begun { id, ends } => {
            change(jobs, *id, |job| Job { begun: Some(now), ends: Some(*ends), stage: Stage::Running, ..job })
        }
        JobEvent::Ended { id, cancelled } => {
            let stage = if *cancelled { Stage::Cancelled } else { Stage::Done };
            change(jobs, *id, |job| Job { ends: Some(now), stage, ..job });
        }
        JobEvent::Forgotten { ids } => ids.iter().for_each(|id| drop(take(jobs, *id))),
        JobEvent::Closing { session, ignore_done } => {
            jobs.closing.insert(*session, *ignore_done);
        }
    }
}

/// Removes the jobs of sessions that ended. Called before the sessions themselves are removed.
pub(in crate::domain) fn sessions_gone(state: &mut State, sessions: &[u64]) {
    if state.jobs.by_session.is_empty() && state.jobs.closing.is_empty() {
        return;
    }

    let jobs = Arc::make_mut(&mut state.jobs);
    for session in sessions {
        let ids: Vec<u64> = jobs.of_session(*session).map(|job| job.id).collect();
        for id in ids {
            take(jobs, id);
        }
        jobs.closing.remove(session);
    }
}

/// Adjusts the times of jobs after cluster time was set back. `date` corrects a past time, and `end` corrects the end
/// of something that began at a given time.
pub(in crate::domain) fn time_back(
    state: &mut State,
    date: impl Fn(Moment) -> Moment,
    end: impl Fn(Moment, Moment) -> Moment,
) {
    let jobs = Arc::make_mut(&mut state.jobs);
    for id in jobs.jobs.keys().copied().collect::<Vec<_>>() {
        change(jobs, id, |job| {
            let ends = match (job.stage, job.begun, job.ends) {
                (Stage::Running, Some(begun), Some(ends)) => Some(end(begun, ends)),
                (_, _, ends) => ends.map(&date),
            };
            Job { asked: date(job.asked), begun: job.begun.map(&date), ends, ..job }
        });
    }
}

fn add(counts: &mut Map<Name, u64>, name: &Name, step: i64) {
    let count = counts.get(name).copied().unwrap_or(0).saturating_add_signed(step);
    if count == 0 {
        counts.remove(name);
    } else {
        counts.insert(name.clone(), count);
    }
}

/// Returns when a running job ends, or when a finished job's result expires. A queued job has no deadline.
fn deadline(job: &Job) -> Option<Moment> {
    match job.stage {
        Stage::Queued => None,
        Stage::Running => job.ends,
        Stage::Done | Stage::Cancelled => job.ends.map(|ended| ended.plus_ms(RESULT_MS)),
    }
}

fn is_hold(job: &Job) -> bool {
    job.kind == Kind::LegalHold && job.is_open()
}

/// Stores a job and updates the indexes. Also used when a checkpoint is loaded.
pub(in crate::domain) fn put(jobs: &mut Jobs, job: Job) {
    jobs.keys.insert(job.key.clone(), job.id);
    jobs.by_session.insert((job.session, job.id));
    jobs.deadlines.extend(deadline(&job).map(|at| (at, job.id)));
    add(&mut jobs.holds, &job.seat_type, i64::from(is_hold(&job)));
    add(&mut jobs.per_user, &job.user, 1);
    jobs.jobs.insert(job.id, Arc::new(job));
}

/// Removes a job from the table and from all indexes.
fn take(jobs: &mut Jobs, id: u64) -> Option<Job> {
    let job = (*jobs.jobs.remove(&id)?).clone();
    jobs.keys.remove(&job.key);
    jobs.by_session.remove(&(job.session, id));
    if let Some(at) = deadline(&job) {
        jobs.deadlines.remove(&(at, id));
    }
    add(&mut jobs.holds, &job.seat_type, -i64::from(is_hold(&job)));
    add(&mut jobs.per_user, &job.user, -1);
    Some(job)
}

fn change(jobs: &mut Jobs, id: u64, update: impl FnOnce(Job) -> Job) {
    if let Some(job) = take(jobs, id) {
        put(jobs, update(job));
    }
}
