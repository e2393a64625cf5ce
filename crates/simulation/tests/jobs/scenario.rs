//! Runs a site with a plan that is written by hand.

use std::sync::Arc;

use fastrand::Rng;
use quartermaster_core::domain::seat::history::SeatDay;
use quartermaster_core::domain::state::{NEWEST_RULES, State};

use crate::plan::{Capacity, Entrance, JobPlan, LONG_WAIT, Plan};
use crate::site::Site;

pub(crate) struct Outcome {
    /// The time at which each job has first started, if it has.
    pub(crate) starts: Vec<Option<u64>>,
    /// For each job, true if its program has done all of its work.
    pub(crate) has_finished: Vec<bool>,
    state: Arc<State>,
}

impl Outcome {
    pub(crate) fn day(&self, seat_type: &str) -> SeatDay {
        let key = (self.state.calendar.today, seat_type.into());
        self.state.seats.days[&key]
    }
}

pub(crate) fn job(user: &'static str, types: &'static [&'static str], submitted: u64) -> JobPlan {
    JobPlan {
        user,
        submitted,
        types,
        wait: Some(LONG_WAIT),
        grace: 0,
        on_loss: None,
        entrance: Entrance::AllNodes,
        preparation: 1,
        duration: 15,
        hides_exit_code: false,
        ignores_sigterm: false,
    }
}

/// Returns a plan without faults. The common types have this many seats, and `solver` has one.
pub(crate) fn plan(common: u64, jobs: Vec<JobPlan>) -> Plan {
    let capacity = Capacity { issued: common, spare: 0, mesh: common, solver: 1 };
    Plan { capacity, fault_percent: 0, jobs, episodes: Vec::new() }
}

pub(crate) fn run(plan: Plan) -> Outcome {
    let count = plan.jobs.len();
    let site = Site::new(NEWEST_RULES, plan, &mut Rng::with_seed(0));
    let cluster = site.cluster();
    let trace = site.run();

    let start_of = |index| {
        let suffix = format!(" node{index} starts its program");
        trace.iter().find_map(|line| line.strip_suffix(&suffix)?.parse().ok())
    };
    let has_finished = |index| trace.iter().any(|line| line.ends_with(&format!(" node{index} has done its work")));
    Outcome {
        has_finished: (0..count).map(has_finished).collect(),
        starts: (0..count).map(start_of).collect(),
        state: cluster.state(),
    }
}
