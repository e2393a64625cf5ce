//! Invariants of jobs and account licenses.

use quartermaster_core::domain::account::license::takes_seat;
use quartermaster_core::domain::state::State;

/// The invariants of jobs and of account licenses.
pub(crate) fn check(state: &State) {
    let works = &*state.jobs;
    for work in works.jobs.values() {
        assert!(state.seats.sessions.contains_key(&work.session), "no job without its session");
        assert_eq!(works.by_key(&work.key).map(|found| found.id), Some(work.id));
        assert!(works.by_session.contains(&(work.session, work.id)));
    }
    assert_eq!((works.keys.len(), works.by_session.len()), (works.jobs.len(), works.jobs.len()));
    for (session, ignore_done) in &works.closing {
        let mut left = works.of_session(*session).filter(|work| work.is_open() || !ignore_done);
        let is_borrowed = state.rules.keeps_borrowed_seats() && state.seats.sessions[session].borrowed;
        assert!(
            left.next().is_some() || is_borrowed,
            "a session that is closing waits for a job or for its proof's end"
        );
    }
    for session in state.seats.sessions.values() {
        let running = works.running(session.id) as u64;
        assert!(running <= session.workers.max(1), "no more runs than there are workers");
        let waits = works.open_of(session.id).count() as u64 > running;
        assert!(!waits || running == session.workers.max(1), "nothing waits while a worker is free");
    }
    let taken = state.accounts.users.iter().filter(|(name, user)| takes_seat(state, name, user)).count();
    assert_eq!(state.accounts.seats_taken, taken as u64, "accounts are counted as they change");
    let numbers: Vec<u64> = state.accounts.licenses.by_id().values().map(|remembered| remembered.number).collect();
    let distinct: std::collections::BTreeSet<&u64> = numbers.iter().collect();
    assert_eq!(distinct.len(), numbers.len(), "each license has a number of its own");
    for (number, id) in state.accounts.licenses.installed() {
        assert!(state.licensing.licenses.contains_key(id), "license {number} is installed");
    }
}
