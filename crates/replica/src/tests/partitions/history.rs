//! Records the history that clients observed, and checks that it is linearizable.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

/// How many seats the license gives: fewer than there are clients.
pub(super) const SEATS: usize = 2;

/// What a read shows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Seen {
    /// The label that clients edit.
    pub label: u64,
    /// The sum of all reports.
    pub bytes: u64,
    /// The ids of the seats that are held.
    pub held: BTreeSet<u64>,
}

/// A request with its answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Operation {
    Read(Seen),
    Edit { label: u64 },
    Report { bytes: u64 },
    SeatGranted { id: u64 },
    NoSeatLeft,
    SeatReturned { id: u64 },
}

/// An operation, from its first attempt to its answer. Times count from the start of the run.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub begun: Duration,
    pub ended: Duration,
    /// The node that answered.
    pub node: u64,
    pub operation: Operation,
}

/// The single server.
struct Model;

impl Specification for Model {
    /// With the id of the last seat that was granted.
    type State = (Seen, u64);
    type Operation = Operation;

    fn init() -> Self::State {
        Default::default()
    }

    fn apply(operation: &Operation, before: &Self::State) -> (bool, Self::State) {
        let (mut state, mut last_seat) = before.clone();
        let is_possible = match *operation {
            Operation::Read(ref seen) => *seen == state,
            Operation::Edit { label } => {
                state.label = label;
                true
            }
            Operation::Report { bytes } => {
                state.bytes += bytes;
                true
            }
            Operation::SeatGranted { id } => {
                id > std::mem::replace(&mut last_seat, id) && state.held.insert(id) && state.held.len() <= SEATS
            }
            Operation::NoSeatLeft => state.held.len() == SEATS,
            Operation::SeatReturned { id } => state.held.remove(&id),
        };
        (is_possible, (state, last_seat))
    }
}

fn is_linearizable(calls: &[Call]) -> bool {
    let mut actions = Vec::new();
    for (process, call) in calls.iter().enumerate() {
        actions.push((call.begun, process, Action::Call(call.operation.clone())));
        actions.push((call.ended, process, Action::Response(call.operation.clone())));
    }
    actions.sort_by_key(|(at, _, action)| (*at, matches!(action, Action::Response(_))));
    let actions = actions.into_iter().map(|(_, process, action)| (process, action)).collect();
    WGLChecker::<Model>::is_linearizable(History::from_actions(actions))
}

/// Checks that the calls are linearizable. The error lists them.
pub(super) fn check(mut calls: Vec<Call>) -> Result<(), String> {
    if is_linearizable(&calls) {
        return Ok(());
    }
    calls.sort_by_key(|call| call.begun);
    let mut text = "the history is not linearizable:".to_owned();
    for Call { begun, ended, node, operation } in calls {
        write!(text, "\n  {begun:>8.3?} to {ended:>8.3?} at node {node}: {operation:?}").expect("it is a string");
    }
    Err(text)
}

#[cfg(test)]
mod tests {
    use super::Operation::{Edit, NoSeatLeft, Report, SeatGranted, SeatReturned};
    use super::*;

    fn passes<const CALLS: usize>(calls: [(u64, u64, Operation); CALLS]) -> bool {
        let time = Duration::from_secs;
        let call = |(begun, ended, operation)| Call { begun: time(begun), ended: time(ended), node: 1, operation };
        check(calls.map(call).into()).is_ok()
    }

    fn read(label: u64, bytes: u64) -> Operation {
        Operation::Read(Seen { label, bytes, held: BTreeSet::new() })
    }

    #[test]
    fn a_read_may_miss_only_a_write_that_overlaps_it() {
        assert!(passes([(0, 3, Edit { label: 7 }), (1, 2, read(0, 0)), (4, 5, read(7, 0))]));
        assert!(!passes([(0, 1, Edit { label: 7 }), (2, 3, read(0, 0))]));
        assert!(!passes([(0, 9, Edit { label: 7 }), (1, 2, read(7, 0)), (3, 4, read(0, 0))]));
    }

    #[test]
    fn a_report_counts_exactly_once() {
        let counts = |bytes| passes([(0, 1, Report { bytes: 5 }), (2, 3, read(0, bytes))]);
        assert_eq!([0, 5, 10].map(counts), [false, true, false]);
    }

    #[test]
    fn no_seat_is_granted_twice_and_none_is_refused_while_one_is_free() {
        let after_two = |third, fourth| {
            passes([(0, 1, SeatGranted { id: 1 }), (0, 1, SeatGranted { id: 2 }), (2, 3, third), (4, 5, fourth)])
        };
        assert!(after_two(SeatReturned { id: 1 }, SeatGranted { id: 3 }));
        assert!(!after_two(SeatReturned { id: 1 }, SeatGranted { id: 1 }));
        assert!(!after_two(SeatReturned { id: 1 }, NoSeatLeft));
        assert!(!after_two(NoSeatLeft, SeatGranted { id: 3 }));
    }
}
